# Three members, for NATS servers that are reached as the service `nats`.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: orders
spec:
  serviceName: orders
  # Scale down by one at a time, after `perdure drain` of the last member. Two that stop together may have the only copies of a history.
  replicas: 3
  # Members start together. An update still replaces one at a time, and waits until it is ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: orders }
  template:
    metadata:
      labels: { app: orders }
    spec:
      # The grace period of the service, and 15 s for the rest of its stop.
      terminationGracePeriodSeconds: 35
      securityContext:
        { runAsUser: 1000, runAsNonRoot: true, fsGroup: 1000, fsGroupChangePolicy: OnRootMismatch }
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
            # Each pod returns with its volume, so the others wait for it instead of copying its histories.
            - { name: RESTART_WAIT_SECONDS, value: "120" }
            # Each pod has its own host name, so only this keeps a shard's two copies on different nodes.
            - { name: ZONE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
          ports:
            - { name: probes, containerPort: 9464 }
          # No CPU limit: a throttled member misses its heartbeats and loses its shards.
          resources:
            requests: { cpu: "1", memory: 1Gi }
            limits: { memory: 2Gi }
          # A member with an empty disk first loads its shards.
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
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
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
