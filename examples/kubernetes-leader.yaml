apiVersion: apps/v1
kind: Deployment
metadata:
  name: scheduler
spec:
  replicas: 3
  selector:
    matchLabels: { app: scheduler }
  template:
    metadata:
      labels: { app: scheduler }
    spec:
      terminationGracePeriodSeconds: 30
      containers:
        - name: scheduler
          image: registry.example/scheduler:1
          command: [node, kubernetes-leader.mjs]
          env:
            - name: QUORUM_LOCK_BACKENDS
              value: redis://redis-a,redis://redis-b,redis://redis-c
