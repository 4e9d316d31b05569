{{- if and .Values.podDisruptionBudget.enabled (gt (int .Values.replicas) 1) -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "dcache.metadata" . | nindent 2 }}
spec:
  # One at a time: two of three are the quorum.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "dcache.selector" . | nindent 6 }}
{{- end }}
