apiVersion: v1
kind: Service
metadata:
  name: {{ include "dcache.fullname" . }}-peers
  labels:
    {{- include "dcache.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other before they are ready: they become ready by that.
  publishNotReadyAddresses: true
  selector:
    {{- include "dcache.selector" . | nindent 4 }}
  ports:
    - { name: rpc, port: 9200 }
    - { name: serf, port: 9000 }
    - { name: serf-udp, port: 9000, protocol: UDP }
---
apiVersion: v1
kind: Service
metadata:
  {{- include "dcache.metadata" . | nindent 2 }}
spec:
  # Every ready node takes reads and writes, so clients need not find the leader.
  selector:
    {{- include "dcache.selector" . | nindent 4 }}
  ports:
    - { name: redis, port: 6379, targetPort: redis }
    - { name: rpc, port: 9200, targetPort: rpc }
