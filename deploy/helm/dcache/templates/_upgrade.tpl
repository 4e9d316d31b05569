{{/* The values that version 0.3.0 lacks. `helm upgrade --reuse-values` does not read their defaults from values.yaml. */}}
{{- define "dcache.newValues" -}}
{{- $user := dict "runAsNonRoot" true "runAsUser" 1000 "runAsGroup" 1000 "fsGroup" 1000 "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- $values := dict "applyMaxBytes" true "maxConnections" 10000 "stopWaitSeconds" 3600 "checkUpgrade" true "podSecurityContext" $user -}}
{{- range $name := keys $values -}}
{{- if hasKey $.Values $name }}{{ $_ := set $values $name (get $.Values $name) }}{{ end -}}
{{- end -}}
{{- toYaml $values -}}
{{- end -}}

{{/* Takes the StatefulSet in the cluster. Pods of version 0.3.0 have no --stop-wait, so they stop even if the quorum needs them. */}}
{{- define "dcache.checkUpgrade" -}}
{{- $all := int .spec.replicas -}}
{{- $ready := int (dig "status" "readyReplicas" 0 .) -}}
{{- $waits := contains "--stop-wait" (toJson .spec.template.spec.containers) -}}
{{- if and (not $waits) (lt $ready $all) (eq $ready (add1 (div $all 2) | int)) -}}
{{- fail (printf "only %d of the %d pods of %s are ready, so the upgrade would stop one that the quorum needs. Nothing was changed. Upgrade when all pods are ready, or set checkUpgrade=false" $ready $all .metadata.name) -}}
{{- end -}}
{{- end -}}
