apiVersion: apps/v1
kind: Deployment
metadata:
  name: quorate-backup
spec:
  template:
    spec:
      containers:
        - name: backup
          env:
            - name: QUORATE_TLS_CA
              value: /etc/quorate/tls/ca.crt
          volumeMounts:
            - name: tls
              mountPath: /etc/quorate/tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: quorate-tls
            # Without the key, with which this pod could pass as a node.
            items:
              - key: ca.crt
                path: ca.crt
