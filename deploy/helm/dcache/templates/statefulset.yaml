{{- $name := include "dcache.fullname" . -}}
{{- $replicas := int .Values.replicas -}}
{{- /* Three nodes, or fewer if there are fewer, and always a majority. */ -}}
{{- $founders := max (min $replicas 3) (add1 (div $replicas 2)) -}}
{{- $global := .Values.global | default dict -}}
{{- $new := include "dcache.newValues" . | fromYaml -}}
{{- /* A pod without a disk leaves the cluster, and so never takes the quorum with it. */ -}}
{{- $stopWait := ternary (int $new.stopWaitSeconds) 0 .Values.persistence.enabled -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if and $live $new.checkUpgrade }}{{ include "dcache.checkUpgrade" $live }}{{ end -}}
{{- /* The volumes of a StatefulSet cannot change, and version 0.3.0 ignored the global class. */ -}}
{{- $class := .Values.persistence.storageClass | default $global.storageClass | default $global.defaultStorageClass -}}
{{- range dig "spec" "volumeClaimTemplates" list $live -}}
{{- $class = $.Values.persistence.storageClass | default .spec.storageClassName -}}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "dcache.metadata" . | nindent 2 }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ $replicas }}
  # All at once: after all pods went, none is ready until a majority is back, and `OrderedReady` would start the second
  # only when the first is ready. An update goes from pod to pod as they are ready, but does not wait for one with a lower
  # number: --stop-wait does. Scale by one pod at a time, and down with `dcache-client leave` of the one that went.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "dcache.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "dcache.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- if or .Values.podAnnotations .Values.metrics.annotations }}
      annotations:
      {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if .Values.metrics.annotations }}
        prometheus.io/scrape: 'true'
        prometheus.io/port: '9200'
        # With tokens, Prometheus needs one with read access (`authorization` in its scrape configuration).
        prometheus.io/path: /-/metrics
        {{- end }}
    spec:
      {{- with concat ($global.imagePullSecrets | default list) .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ ternary . (dict "name" .) (kindIs "map" .) | pluck "name" | first | quote }}
        {{- end }}
      {{- end }}
      {{- range $field, $value := pick .Values "nodeSelector" "tolerations" "affinity" }}
      {{- with $value }}
      {{ $field }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      # Kubernetes would set DCACHE_PORT and the like for the service, and dcache refuses variables that it does not know.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # A node that stops serves on for --drain and --stop-wait, then hands leadership over and ends its requests in fifteen seconds.
      terminationGracePeriodSeconds: {{ add 40 $stopWait }}
      {{- with $new.podSecurityContext }}
      {{- if dig "enabled" true . }}
      securityContext:
        {{- omit . "enabled" | toYaml | nindent 8 }}
      {{- end }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "dcache.selector" . | nindent 14 }}
      containers:
        - name: dcache
          image: {{ include "dcache.image" . }}
          {{- with .Values.image.pullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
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
                --http --grpc --resp --redis-port 6379 --join {{ $name }}-peers:9000 --bootstrap-expect {{ $founders }} \
                --in-memory={{ not .Values.persistence.enabled }} --data-dir /data --max-connections {{ int $new.maxConnections }} \
                --stop-wait {{ $stopWait }}s{{ if $stopWait }} --remove-failed-after 720h{{ end }} \
                --max-bytes {{ .Values.maxBytes }}{{ if $new.applyMaxBytes }} --apply-max-bytes{{ end }}
                {{- with kindIs "string" .Values.eviction | ternary .Values.eviction (ternary "none" "volatile" .Values.persistence.enabled) }} --eviction {{ . }}{{ end }}
                {{- if .Values.auth.enabled }} --auth-token-file /etc/dcache/tokens{{ else }} --insecure{{ end }}
                {{- range .Values.extraArgs }} {{ ternary . (toJson .) (kindIs "string" .) | replace "'" "'\\''" | squote }}{{ end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: POD_IP
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            - name: DCACHE_ENCRYPT
              valueFrom:
                secretKeyRef: { name: {{ include "dcache.secretName" . }}, key: serf-key }
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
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
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            {{- if .Values.auth.enabled }}
            - { name: secret, mountPath: /etc/dcache, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- if or .Values.auth.enabled (not .Values.persistence.enabled) .Values.extraVolumes }}
      volumes:
      {{- end }}
        {{- if .Values.auth.enabled }}
        - name: secret
          secret:
            secretName: {{ include "dcache.secretName" . }}
            items: [{ key: tokens, path: tokens }]
        {{- end }}
        {{- if not .Values.persistence.enabled }}
        # A node in memory writes a rescue file here if it must stop.
        - { name: data, emptyDir: {} }
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $class }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size }} }
  {{- end }}
