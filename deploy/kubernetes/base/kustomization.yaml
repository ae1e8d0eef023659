apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - services.yaml
  - stateful-set.yaml
  - disruption-budget.yaml
images:
  - name: quorate
    newName: quorate
    newTag: 0.3.0
