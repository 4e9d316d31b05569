# Three pods of an application that share a cache in their own memory (bcache): examples/bcache/kubernetes/server.mjs. Build an
# image of your application with Node.js and the package dcache, name it below, and create the key:
#
#   kubectl create secret generic shop --from-literal=cache-key="$(head -c 32 /dev/urandom | base64)"
apiVersion: v1
kind: Service
metadata:
  name: shop-cache
  labels: { app: shop }
spec:
  # A headless service: its name resolves to the addresses of all pods. By it they find each other.
  clusterIP: None
  # Pods must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: shop }
  ports:
    - { name: gossip, port: 12345 }
    - { name: gossip-udp, port: 12345, protocol: UDP }
    - { name: streams, port: 12346 }
---
apiVersion: v1
kind: Service
metadata:
  name: shop
  labels: { app: shop }
spec:
  selector: { app: shop }
  ports:
    - { name: http, port: 80, targetPort: http }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
  labels: { app: shop }
spec:
  replicas: 3
  strategy:
    # A new pod takes the data of the old ones before one of them ends.
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: { app: shop }
  template:
    metadata:
      labels: { app: shop }
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: shop
          image: shop:1.0.0
          command: [node, server.mjs]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: POD_IP
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            - { name: CACHE_PEERS, value: 'shop-cache:12345' }
            - name: CACHE_KEY
              valueFrom:
                secretKeyRef: { name: shop, key: cache-key }
            - { name: PORT, value: '3000' }
          ports:
            - { name: http, containerPort: 3000 }
            - { name: gossip, containerPort: 12345 }
            - { name: gossip-udp, containerPort: 12345, protocol: UDP }
            - { name: streams, containerPort: 12346 }
          readinessProbe:
            httpGet: { path: /ready, port: http }
            periodSeconds: 2
          lifecycle:
            # Requests still arrive until the endpoints are updated everywhere.
            preStop:
              exec: { command: [sleep, '5'] }
          resources:
            # The cache with its limit of 256 MB, and the application.
            requests: { cpu: 250m, memory: 768Mi }
            limits: { memory: 768Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
