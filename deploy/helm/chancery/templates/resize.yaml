{{- /*
Empties the storage nodes that a release no longer has, before their pods go. A pod cannot do that for itself, because it cannot tell
its removal from a restart.
*/}}
{{- $v := .Values }}
{{- $live := include "chancery.liveStorage" . | fromJson }}
{{- $wanted := include "chancery.servicesOf" (list $ "storage") | fromJsonArray }}
{{- $pools := list }}
{{- range $wanted }}{{ if not .allowScaleDown }}{{ $pools = append $pools . }}{{ end }}{{ end }}
{{- /* A pool that is removed is emptied. That fails while its nodes have a tenant's replicas, so a lost line stops the upgrade. */}}
{{- $services := include "chancery.services" . | fromJson }}
{{- range $live }}
  {{- if not (or (hasKey $services .name) $v.storage.allowScaleDown) }}{{ $pools = append $pools (set (deepCopy .) "replicas" 0) }}{{ end }}
{{- end }}
{{- if $pools }}
{{- $labels := include "chancery.jobSelector" (list $ "resize") | fromYaml }}
{{- if and $v.networkPolicy.enabled $v.networkPolicy.restrictEgress }}
{{- /* A hook too, because the release that is being replaced may lack it. It stays until the next one, for the Job's whole run. */}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "chancery.metadata" (list $ "resize" $labels) }}
  annotations:
    helm.sh/hook: pre-rollback,pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation
{{ include "chancery.commandEgress" (list $ $labels) }}
{{- end }}
{{- range $s := $pools }}
{{- $suffix := list "resize" $s.pool | compact | join "-" }}
{{- $running := get $live $s.name }}
{{- /* A Job that is left has failed, and its marks may have to be cleared. A rollback's Job is rendered long before it runs. */}}
{{- $isLeft := lookup "batch/v1" "Job" $.Release.Namespace (printf "%s-%s" (include "chancery.name" $) $suffix) }}
{{- $needed := or (not $running) (ne (int $running.replicas) (int $s.replicas)) $isLeft }}
---
apiVersion: batch/v1
kind: Job
{{ include "chancery.metadata" (list $ $suffix $labels) }}
  annotations:
    helm.sh/hook: pre-rollback{{ if $needed }},pre-upgrade{{ end }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  {{- $end := add $s.firstId $s.replicas | toString }}
  {{- $next := printf "--next-host=%s-%s.%s.%s" $s.fullName $end $s.fullName (include "chancery.domain" $) }}
  {{- $args := list "nodes" "resize" $end (and $s.pool (print "--pool=" $s.pool)) "--execute" $next | compact }}
  template: {{- include "chancery.commandPod" (dict "root" $ "labels" $labels "args" $args) | nindent 4 }}
{{- end }}
{{- end }}
