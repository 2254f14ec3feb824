apiVersion: apps/v1
kind: Deployment
metadata:
  name: invoices
spec:
  selector:
    matchLabels: { app: invoices }
  template:
    metadata:
      labels: { app: invoices }
    spec:
      # The securityContext entries satisfy the "restricted" Pod Security profile.
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        # With this policy, it starts before your application and stops after it. Needs Kubernetes 1.29.
        - name: locks
          restartPolicy: Always
          image: registry.example/quorum-lock:1
          args: [serve, --listen, "0.0.0.0:7460"]
          env:
            - name: QUORUM_LOCK_BACKENDS
              value: redis://redis-a,redis://redis-b,redis://redis-c
          securityContext:
            runAsUser: 1000 # "node" in the official image
            runAsGroup: 1000
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          # Not /health: it fails while the backends are unreachable, which would keep your application from starting.
          startupProbe:
            tcpSocket: { port: 7460 }
            periodSeconds: 1
            failureThreshold: 60
      containers:
        - name: invoices
          image: registry.example/invoices:1
          command: [python3, invoices.py]
          securityContext:
            runAsUser: 1000 # or the user of your image
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
