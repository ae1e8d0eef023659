# The image of the nodes and of the backups. Change it here: the next `kubectl apply` would undo a `kubectl set image`.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
images:
  - name: quorate
    newName: quorate
    newTag: 0.4.0
