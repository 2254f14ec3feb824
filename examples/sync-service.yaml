apiVersion: apps/v1
kind: Deployment
metadata:
  name: plans
spec:
  replicas: 3
  selector:
    matchLabels: { app: plans }
  template:
    metadata:
      labels: { app: plans }
    spec:
      # preStop 5 s, requests 25 s, drainMs 10 s, and 5 s to spare
      terminationGracePeriodSeconds: 45
      containers:
        - name: plans
          image: registry.example/plans:1
          command: [node, sync-service.mjs]
          env:
            - name: QUORUM_LOCK_BACKENDS
              value: redis://redis,etcd://etcd,memcached://memcached
            - name: HOST
              value: 0.0.0.0
          envFrom:
            - secretRef: { name: plans } # DATABASE_URL, BILLING_URL and DASHBOARD_PASSWORD
          readinessProbe:
            httpGet: { path: /readyz, port: 3000 }
            timeoutSeconds: 6
          lifecycle:
            # New requests keep arriving briefly, until every proxy knows that the pod is terminating.
            preStop:
              exec:
                command: ["sleep", "5"]
