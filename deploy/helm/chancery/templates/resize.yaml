{{- /*
Empties the storage nodes that a release no longer has, before their pods go. A pod cannot do that for itself, because it cannot tell
its removal from a restart.
*/}}
{{- $v := .Values }}
{{- $services := include "chancery.services" . | fromJson }}
{{- if not .Values.storage.allowScaleDown }}
{{- $name := printf "%s-resize" (include "chancery.name" .) }}
{{- $labels := include "chancery.jobSelector" (list $ "resize") | fromYaml }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $services.storage.fullName }}
{{- /* A Job that is left has failed, and its marks may have to be cleared. A rollback's Job is rendered long before it runs. */}}
{{- $needed := or (not $live) (ne (int $live.spec.replicas) (int $v.storage.replicas)) (lookup "batch/v1" "Job" .Release.Namespace $name) }}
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
---
{{- end }}
apiVersion: batch/v1
kind: Job
{{ include "chancery.metadata" (list $ "resize" $labels) }}
  annotations:
    helm.sh/hook: pre-rollback{{ if $needed }},pre-upgrade{{ end }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  {{- $storage := $services.storage.fullName }}
  {{- $nodes := toString $v.storage.replicas }}
  {{- $next := printf "--next-host=%s-%s.%s.%s" $storage $nodes $storage (include "chancery.domain" .) }}
  template: {{- include "chancery.commandPod" (dict "root" $ "labels" $labels "args" (list "nodes" "resize" $nodes "--execute" $next)) | nindent 4 }}
{{- end }}
