# kubectl apply -k deploy/kubernetes/backup
# Adds hourly backups to a cluster that is already deployed. See docs/backups.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - backup.yaml
images:
  - name: quorate
    newName: quorate
    newTag: 0.3.0
