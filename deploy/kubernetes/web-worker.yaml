# An application as three web pods that hold the data, and workers that are plain clients: docs/embedded.md#dcache-run. Build an image with
# examples/production/Dockerfile, name it below, and create the secret:
#
#   kubectl create secret generic web --from-literal=secret="$(openssl rand -hex 24)" --from-literal=other=
#
# Workers use `secret`, so it must hold one value. To rotate it, do a rolling restart after each of these steps: put the
# new value into `other`; swap the two values; empty `other`.
apiVersion: v1
kind: Service
metadata: { name: web-peers }
spec:
  # The pods find each other by this name, before they are ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: web }
  ports:
    - { name: gossip, port: 7946 }
    - { name: gossip-udp, port: 7946, protocol: UDP }
    - { name: replication, port: 7947 }
---
# For the workers. Its name is in the certificate: see --tls-names.
apiVersion: v1
kind: Service
metadata: { name: web-redis }
spec:
  selector: { app: web }
  ports: [{ name: redis, port: 6379 }]
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec:
  selector: { app: web }
  ports: [{ name: http, port: 80, targetPort: 3000 }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: web }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: web } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: web }
spec:
  serviceName: web-peers
  replicas: 3
  # The first pod is ready only when it has met the others.
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      terminationGracePeriodSeconds: 60
      securityContext: { runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000 }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: web } }
      containers:
        - name: web
          image: shop:1.0.0
          command:
            - node_modules/.bin/dcache
            - run
            - --data-dir=/data
            - --eviction=none
            - --host=0.0.0.0
            - --port=6379
            - --tls-names=web-redis
            - --tls-only
            - --listen=0.0.0.0:7946
            - --stream-port=7947
            - --peers=web-peers
            - --expect=3
            - --
            - node
            - server.js
          env:
            - name: SECRET
              valueFrom: { secretKeyRef: { name: web, key: secret } }
            - name: OTHER_SECRET
              valueFrom: { secretKeyRef: { name: web, key: other } }
            # The image expects a backup, and these pods find each other by DNS.
            - { name: DCACHE_DISCOVERY, value: '' }
            - { name: DCACHE_SECRET, value: '$(SECRET) $(OTHER_SECRET)' }
          # The application starts when its node serves. Workers reach Redis only through ready pods, so do not
          # let this probe depend on a database or another service.
          readinessProbe:
            tcpSocket: { port: 3000 }
            periodSeconds: 2
          lifecycle:
            # Connections still arrive until the endpoints are updated everywhere.
            preStop: { exec: { command: [sleep, '5'] } }
          resources:
            # The keys get a quarter of the limit.
            requests: { cpu: 500m, memory: 2Gi }
            limits: { memory: 2Gi }
          volumeMounts: [{ name: data, mountPath: /data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 2Gi } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: worker }
spec:
  replicas: 2
  selector: { matchLabels: { app: worker } }
  template:
    metadata: { labels: { app: worker } }
    spec:
      securityContext: { runAsNonRoot: true, runAsUser: 1000 }
      containers:
        - name: worker
          image: shop:1.0.0
          command:
            - sh
            - -c
            - node_modules/.bin/dcache certificate --tls-names=web-redis > /tmp/ca.pem && NODE_EXTRA_CA_CERTS=/tmp/ca.pem exec node worker.js
          env:
            - name: SECRET
              valueFrom: { secretKeyRef: { name: web, key: secret } }
            - name: OTHER_SECRET
              valueFrom: { secretKeyRef: { name: web, key: other } }
            - { name: DCACHE_SECRET, value: '$(SECRET) $(OTHER_SECRET)' }
            - { name: REDIS_URL, value: 'rediss://:$(SECRET)@web-redis:6379' }
