# kubectl apply -k deploy/kubernetes/backup-tls
# Adds hourly backups to a cluster that is deployed with TLS.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../backup
patches:
  - path: deployment.yaml
