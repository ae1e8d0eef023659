apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: quorate-backups
spec:
  # Choose a storage class that does not share the failures of the nodes' volumes.
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 50Gi
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: quorate-backup
spec:
  replicas: 1
  # Only one process may use the directory.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate-backup
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quorate-backup
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: backup
          image: quorate
          args: [backup, /backups, --every, 1h, --keep, "24"]
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: QUORATE_ENDPOINT
              value: quorate.$(POD_NAMESPACE).svc:8080
            - name: QUORATE_TOKEN
              valueFrom:
                secretKeyRef:
                  name: quorate
                  key: token
          resources:
            requests:
              cpu: 100m
              memory: 64Mi
            limits:
              memory: 512Mi
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: backups
              mountPath: /backups
            - name: tmp
              mountPath: /tmp
        # Serves quorate-backup.prom to Prometheus, for the alert QuorateBackupTooOld.
        - name: metrics
          image: quay.io/prometheus/node-exporter:v1.8.2
          args: [--collector.disable-defaults, --collector.textfile, --collector.textfile.directory=/backups]
          ports:
            - name: metrics
              containerPort: 9100
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
            limits:
              memory: 64Mi
          securityContext: *restricted
          volumeMounts:
            - name: backups
              mountPath: /backups
              readOnly: true
      volumes:
        - name: tmp
          emptyDir: {}
        - name: backups
          persistentVolumeClaim:
            claimName: quorate-backups
