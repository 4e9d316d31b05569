{{- if not .Values.auth.existingSecret -}}
{{- /* An upgrade keeps the values that the cluster has. */ -}}
{{- $old := (lookup "v1" "Secret" .Release.Namespace (include "dcache.fullname" .)).data | default dict -}}
{{- $password := .Values.auth.password | default (get $old "redis-password" | b64dec) | default (randAlphaNum 32) -}}
{{- $reader := get $old "metrics-token" | b64dec | default (randAlphaNum 32) -}}
{{- /* Scripts read the first line as a token. It needs attributes only if the server would not accept it alone. */ -}}
{{- $isBare := and (regexMatch "^[\\w.~+/-]+=*$" $password) (regexMatch "\\d|[a-z].*[A-Z]|[A-Z].*[a-z]" $password) (not (regexMatch "(?i)^(read|name=|role=|prefix=)" $password)) -}}
{{- $first := ternary $password (printf "name=redis-password role=admin %s" $password) $isBare -}}
{{- $tokens := concat (list $first (printf "read %s" $reader)) .Values.auth.extraTokens -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "dcache.metadata" . | nindent 2 }}
type: Opaque
data:
  serf-key: {{ get $old "serf-key" | default (randBytes 32 | b64enc) }}
  {{- if .Values.auth.enabled }}
  redis-password: {{ $password | b64enc }}
  metrics-token: {{ $reader | b64enc }}
  tokens: {{ printf "%s\n" (join "\n" $tokens) | b64enc }}
  {{- end }}
{{- end }}
