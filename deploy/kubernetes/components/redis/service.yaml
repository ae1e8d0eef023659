# For Redis clients: any pod that is ready.
apiVersion: v1
kind: Service
metadata:
  name: quorate-redis
  labels:
    app.kubernetes.io/name: quorate
spec:
  # On the strong port, a SCAN cursor is valid only on the node that returned it.
  sessionAffinity: ClientIP
  selector:
    app.kubernetes.io/name: quorate
  ports:
    - name: redis
      port: 6379
      targetPort: redis
    - name: redis-eventual
      port: 6380
      targetPort: redis-eventual
