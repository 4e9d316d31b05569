# Three durable nodes. Before it, build the image where the cluster finds it, and create the secret:
#
#   docker build -t dcache:0.15.0 .
#   kubectl create secret generic dcache \
#     --from-literal=serf-key="$(head -c 32 /dev/urandom | base64)" \
#     --from-literal=tokens="$(openssl rand -hex 24)"
#
# Clients reach any node with a token: at dcache:6379 for Redis, and at dcache:9200. The nodes find each other through the headless
# service, whose name resolves to every pod. Sizing, upgrades and what to do when it fails: docs/operations.md.
#
# `npm run manifests` writes this file from the chart in deploy/helm.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dcache
  labels:
    app: dcache
spec:
  # One at a time: two of three are the quorum.
  maxUnavailable: 1
  selector:
    matchLabels:
      app: dcache
---
apiVersion: v1
kind: Service
metadata:
  name: dcache-peers
  labels:
    app: dcache
spec:
  clusterIP: None
  # Nodes must find each other before they are ready: they become ready by that.
  publishNotReadyAddresses: true
  selector:
    app: dcache
  ports:
    - { name: rpc, port: 9200 }
    - { name: serf, port: 9000 }
    - { name: serf-udp, port: 9000, protocol: UDP }
---
apiVersion: v1
kind: Service
metadata:
  name: dcache
  labels:
    app: dcache
spec:
  # Every ready node takes reads and writes, so clients need not find the leader.
  selector:
    app: dcache
  ports:
    - { name: redis, port: 6379, targetPort: redis }
    - { name: rpc, port: 9200, targetPort: rpc }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dcache
  labels:
    app: dcache
spec:
  serviceName: dcache-peers
  replicas: 3
  # All at once: after all pods went, none is ready until a majority is back, and `OrderedReady` would start the second
  # only when the first is ready. An update goes from pod to pod as they are ready, but does not wait for one with a lower
  # number: --stop-wait does. Scale by one pod at a time, and down with `dcache-client leave` of the one that went.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: dcache
  template:
    metadata:
      labels:
        app: dcache
      annotations:
        prometheus.io/scrape: 'true'
        prometheus.io/port: '9200'
        # With tokens, Prometheus needs one with read access (`authorization` in its scrape configuration).
        prometheus.io/path: /-/metrics
    spec:
      # Kubernetes would set DCACHE_PORT and the like for the service, and dcache refuses variables that it does not know.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # A node that stops serves on for --drain and --stop-wait, then hands leadership over and ends its requests in fifteen seconds.
      terminationGracePeriodSeconds: 3640
      securityContext:
        fsGroup: 1000
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: dcache
      containers:
        - name: dcache
          image: dcache:0.15.0
          # `kubectl describe pod` shows why a node ended: the end of its log says it.
          terminationMessagePolicy: FallbackToLogsOnError
          command: [/bin/sh, -c]
          args:
            - |
              # No cluster is bootstrapped before enough pods with empty disks have met, however late the name resolves.
              # --bootstrap-expect must not be above the replicas of the first start.
              # In a cluster with IPv6 the pod binds to all addresses of both kinds.
              case "$POD_IP" in *:*) any='[::]' ;; *) any=0.0.0.0 ;; esac
              # Until the endpoints are updated everywhere, clients still come: --drain.
              # A pod with a disk stays a voter while it is down, so that --stop-wait waits for it.
              exec dcache --id "$POD_NAME" --serf-addr "$any:9000" --advertise "$POD_IP" --rpc-port 9200 --drain 10s \
                --http --grpc --resp --redis-port 6379 --join dcache-peers:9000 --bootstrap-expect 3 \
                --in-memory=false --data-dir /data --max-connections 10000 \
                --stop-wait 3600s --remove-failed-after 720h \
                --max-bytes 1gb --eviction none --auth-token-file /etc/dcache/tokens
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: POD_IP
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            - name: DCACHE_ENCRYPT
              valueFrom:
                secretKeyRef: { name: dcache, key: serf-key }
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: rpc, containerPort: 9200 }
            - { name: serf, containerPort: 9000 }
            - { name: serf-udp, containerPort: 9000, protocol: UDP }
          # Probes need no token. With TLS on the port, add `scheme: HTTPS`; with `--server-tls-ca-file` they would need a
          # certificate, and are others: docs/security.md, TLS.
          startupProbe:
            httpGet: { path: /-/live, port: rpc }
            periodSeconds: 2
            failureThreshold: 60
            terminationGracePeriodSeconds: 40
          livenessProbe:
            httpGet: { path: /-/live, port: rpc }
            periodSeconds: 10
            timeoutSeconds: 3
            # A node that hangs is not given the time of --stop-wait.
            terminationGracePeriodSeconds: 40
          readinessProbe:
            httpGet: { path: /-/ready, port: rpc }
            periodSeconds: 3
            timeoutSeconds: 2
          resources:
            limits:
              memory: 4Gi
            requests:
              cpu: 500m
              memory: 3Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /etc/dcache, readOnly: true }
      volumes:
        - name: secret
          secret:
            secretName: dcache
            items: [{ key: tokens, path: tokens }]
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
