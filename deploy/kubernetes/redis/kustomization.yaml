# kubectl apply -k deploy/kubernetes/redis
# Adds both Redis ports.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../base
components:
  - ../components/redis
