{{- if .Values.metrics.podMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "dcache.metadata" . | nindent 2 }}
    {{- with .Values.metrics.podMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  jobLabel: app
  selector:
    matchLabels:
      {{- include "dcache.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: rpc
      path: /-/metrics
      interval: {{ .Values.metrics.podMonitor.interval }}
      {{- if .Values.auth.enabled }}
      authorization:
        credentials: { name: {{ include "dcache.secretName" . }}, key: metrics-token }
      {{- end }}
{{- end }}
