{{- /* Creates or updates the listed tenants, and never deletes one. A restore brings its own, so these wait until it is over. */}}
{{- $v := .Values }}
{{- if and ($v.tenants).list (not (($v.recovery).restore).enabled) }}
{{- $labels := include "chancery.jobSelector" (list $ "tenants") | fromYaml }}
{{- if and $v.networkPolicy.enabled $v.networkPolicy.restrictEgress }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "chancery.metadata" (list $ "tenants" $labels) }}
{{ include "chancery.commandEgress" (list $ $labels) }}
{{- end }}
{{- /* The Jobs have the gateways' image. One of release 1.1 would bring a replaced password back, so it gets none after an upgrade. */}}
{{- $tag := (include "chancery.services" $ | fromJson).gateway.imageTag | default (include "chancery.imageTag" $) | toString }}
{{- $keepsPassword := not (regexMatch "^v?1\\.1([^0-9]|$)" $tag) }}
{{- range $i, $tenant := $v.tenants.list }}
{{- /* --output=name keeps the password out of the pod's log. */}}
{{- $args := list "tenants" "create" .name (print "--user=" (.user | default "admin")) "--password-file=/etc/chancery/secrets/password" "--update" "--output=name" }}
{{- if $keepsPassword }}{{ $args = append $args "--keep-password" }}{{ end }}
{{- range $key, $value := .config }}
  {{- $args = append $args (printf "%s=%s" $key (kindIs "string" $value | ternary $value (toJson $value))) }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
{{- /* A tenant's name may be too long for that of a Job. */}}
{{ include "chancery.metadata" (list $ (printf "tenant-%d" $i) $labels) }}
  annotations:
    helm.sh/hook: post-install{{ if $keepsPassword }},post-upgrade{{ end }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- /* Without --wait, the first attempts come before the gateways are ready. */}}
  backoffLimit: 6
  template: {{- include "chancery.commandPod" (dict "root" $ "labels" $labels "args" $args "passwordSecret" .passwordSecret) | nindent 4 }}
{{- end }}
{{- end }}
