# kubectl apply -k deploy/kubernetes/tls-redis
# Adds TLS and both Redis ports.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../tls
components:
  - ../components/redis
