# The manual of these values is docs/helm.md.

# The name of the Service and of the other objects. Default: RELEASE-dcache.
fullnameOverride: ''

image:
  # Build it from the Dockerfile, and put it where the cluster finds it.
  repository: dcache
  # Default: the version of the chart.
  tag: ''
  pullSecrets: []

# Three nodes survive the loss of one.
replicas: 3

# --max-bytes. Change `resources` with it.
maxBytes: 1gb
# --eviction. `volatile` evicts only keys with a TTL, so it never drops a queue. Empty: the default of the server.
eviction: volatile
# More flags, such as [--max-value-bytes, 16mb].
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

auth:
  # Without it, everyone who reaches a pod may read and write.
  enabled: true
  # At least 16 characters. Default: a random one, which stays when the release is upgraded.
  password: ''
  # More lines for the file of tokens, such as the old password while clients get a new one.
  extraTokens: []
  # A secret of your own with the keys `serf-key` and `tokens`, and `metrics-token` for the PodMonitor.
  existingSecret: ''

persistence:
  # Without disks, the data is lost if a majority of the pods ends at once.
  enabled: true
  size: 10Gi
  # Default: that of the cluster.
  storageClass: ''

podDisruptionBudget:
  enabled: true

metrics:
  # The annotations prometheus.io/… on the pods.
  annotations: true
  # For the Prometheus Operator.
  podMonitor:
    enabled: false
    interval: 30s
    labels: {}

# --max-bytes 1gb takes 1.6 GiB, and as much again while a snapshot is sent or installed.
resources:
  requests: { cpu: 500m, memory: 3Gi }
  limits: { memory: 3Gi }

# The labels app.kubernetes.io/… and helm.sh/chart.
standardLabels: true
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
