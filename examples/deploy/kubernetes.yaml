# Three members without volumes, for NATS servers that are reached as the service `nats`. README.md says how to create
# the cluster at the first start.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders
spec:
  replicas: 3
  # A new member loads its shards before an old one stops.
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: { app: orders }
  template:
    metadata:
      labels: { app: orders }
    spec:
      # The grace period of the service, and 15 s for the rest of its stop.
      terminationGracePeriodSeconds: 35
      securityContext: { runAsUser: 1000, runAsNonRoot: true }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: orders }
      containers:
        - name: orders
          image: orders:1
          env:
            - { name: NATS_URL, value: "nats://nats:4222" }
            - { name: REPLICAS, value: "3" }
            # In the container's own layer, so the member knows that its directory will vanish.
            - { name: PERDURE_PATH, value: /home/node/orders }
            # Each pod has its own host name, so only this keeps a shard's two copies on different nodes.
            - { name: ZONE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
          ports:
            - { name: probes, containerPort: 9464 }
          # No CPU limit: a throttled member misses its heartbeats and loses its shards.
          resources:
            requests: { cpu: "1", memory: 1Gi, ephemeral-storage: 20Gi }
            limits: { memory: 2Gi }
          # A new member first loads its shards.
          startupProbe:
            httpGet: { path: /healthz, port: probes }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /healthz, port: probes }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: probes }
            periodSeconds: 2
---
apiVersion: v1
kind: Service
metadata:
  name: orders
spec:
  clusterIP: None
  selector: { app: orders }
  ports:
    - { name: probes, port: 9464 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orders
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: orders }
