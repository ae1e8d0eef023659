apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
spec:
  template:
    spec:
      containers:
        - name: quorate
          ports:
            - name: redis
              containerPort: 6379
            - name: redis-eventual
              containerPort: 6380
          env:
            - name: QUORATE_REDIS_PORT
              value: "6379"
            - name: QUORATE_REDIS_EVENTUAL_PORT
              value: "6380"
