apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
  labels:
    app.kubernetes.io/name: quorate
spec:
  serviceName: quorate-peers
  # Scale here: the next `kubectl apply` would undo a `kubectl scale`. Lower it only after `quorate leave`.
  replicas: 3
  # After a full outage, no node becomes ready until another one is running.
  podManagementPolicy: Parallel
  # Pods are replaced one at a time, each after the previous one is ready.
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 5
  # The volume of a pod that was removed without `quorate leave` holds replicas that are still needed.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quorate
    spec:
      # A node shuts down within 10 s, after the 5 s of preStop.
      terminationGracePeriodSeconds: 30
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
      # Spread the nodes over hosts and zones where possible.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: quorate
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: quorate
      containers:
        - name: quorate
          image: quorate
          args: [serve]
          ports:
            - name: http
              containerPort: 8080
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: QUORATE_NODE_ID
              value: $(POD_NAME)
            - name: QUORATE_ADVERTISE
              value: $(POD_NAME).quorate-peers.$(POD_NAMESPACE).svc:8080
            - name: QUORATE_DISCOVERY_SERVICE
              value: dns://quorate-peers.$(POD_NAMESPACE).svc:8080
            # These pods bootstrap the cluster, once. Do not change the list when scaling up.
            - name: QUORATE_INITIAL_NODES
              value: quorate-0,quorate-1,quorate-2
            # Kubernetes restarts a container that exits, so after `quorate leave` the node would rejoin.
            - name: QUORATE_STAY_WHEN_LEFT
              value: "true"
            - name: QUORATE_TOKENS_FILE
              value: /etc/quorate/secrets/tokens
            - name: QUORATE_PEER_SECRET_FILE
              value: /etc/quorate/secrets/peer-secret
            - name: QUORATE_LOG_FORMAT
              value: json
            # For commands in the pod: kubectl exec quorate-0 -- quorate status
            - name: QUORATE_ENDPOINT
              value: $(POD_NAME).quorate-peers.$(POD_NAMESPACE).svc:8080
            - name: QUORATE_TOKEN
              valueFrom:
                secretKeyRef:
                  name: quorate
                  key: token
          resources:
            requests:
              cpu: 500m
              memory: 256Mi
            limits:
              # Covers the default --client-memory (640 MiB) plus the node itself. Change both together.
              memory: 1Gi
          # Salvaging a corrupt store copies it, and starts over if it is interrupted.
          startupProbe:
            httpGet:
              path: /health
              port: http
            periodSeconds: 2
            failureThreshold: 1800
          livenessProbe:
            httpGet:
              path: /health
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /ready
              port: http
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            # Lets the service remove the pod before the node starts rejecting requests.
            preStop:
              sleep:
                seconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: secrets
              mountPath: /etc/quorate/secrets
              readOnly: true
            # For CPU profiles and `quorate backup`.
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir: {}
        - name: secrets
          secret:
            secretName: quorate
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          app.kubernetes.io/name: quorate
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
