{{- define "dcache.name" -}}
{{- .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{/* The name of the Service, which is the address for clients. A StatefulSet may have 52 characters. */}}
{{- define "dcache.fullname" -}}
{{- $own := include "dcache.name" . -}}
{{- $name := ternary .Release.Name (printf "%s-%s" .Release.Name $own) (eq .Release.Name $own) -}}
{{- .Values.fullnameOverride | default $name | lower | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{/* The name of the secret. A generated one has the password under the key `redis-password`. */}}
{{- define "dcache.secretName" -}}
{{- .Values.auth.existingSecret | default (include "dcache.fullname" .) -}}
{{- end -}}

{{- define "dcache.selector" -}}
app: {{ include "dcache.fullname" . | toYaml }}
{{- end -}}

{{- define "dcache.labels" -}}
{{ include "dcache.selector" . }}
{{- if .Values.standardLabels }}
app.kubernetes.io/name: {{ include "dcache.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}
{{- end -}}

{{- define "dcache.metadata" -}}
name: {{ include "dcache.fullname" . }}
labels:
  {{- include "dcache.labels" . | nindent 2 }}
{{- end -}}

{{/* `global.imageRegistry` replaces a registry at the beginning of `image.repository`. */}}
{{- define "dcache.image" -}}
{{- $repository := .Values.image.repository -}}
{{- with (.Values.global | default dict).imageRegistry -}}
{{- $repository = printf "%s/%s" (trimSuffix "/" .) (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $repository "") -}}
{{- end -}}
{{- $repository }}:{{ .Values.image.tag | default .Chart.AppVersion -}}
{{- end -}}
