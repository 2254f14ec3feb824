apiVersion: apps/v1
kind: Deployment
metadata:
  name: payments
spec:
  replicas: 3
  selector:
    matchLabels: { app: payments }
  template:
    metadata:
      labels: { app: payments }
    spec:
      # preStop 5 s, requests 25 s, drainMs 10 s, and 5 s to spare
      terminationGracePeriodSeconds: 45
      containers:
        - name: payments
          image: registry.example/payments:1
          command: [node, payment-service.mjs]
          env:
            - name: QUORUM_LOCK_BACKENDS
              value: redis://redis,etcd://etcd,memcached://memcached
            - name: HOST
              value: 0.0.0.0
          envFrom:
            - secretRef: { name: payments } # DATABASE_URL and DASHBOARD_PASSWORD
          readinessProbe:
            httpGet: { path: /readyz, port: 3000 }
            timeoutSeconds: 6
          lifecycle:
            # New requests keep arriving briefly, until every proxy knows that the pod is terminating.
            preStop:
              exec:
                command: ["sleep", "5"]
