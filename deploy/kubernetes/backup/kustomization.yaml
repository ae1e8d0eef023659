# kubectl apply -k deploy/kubernetes/backup
# Adds hourly backups to a cluster that is already deployed; with TLS, apply backup-tls instead. See docs/backups.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - backup.yaml
components:
  - ../components/image
