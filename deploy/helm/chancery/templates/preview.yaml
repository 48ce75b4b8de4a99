{{- /*
Checks a recovery point with a controller's settings, identity and Secrets, but without its volume. The pod has labels of its own,
because the update guard would take it for a controller that is not ready.
*/}}
{{- if include "chancery.previewsRestore" . }}
{{- $labels := include "chancery.jobSelector" (list $ "preview") | fromYaml }}
{{- $s := (include "chancery.services" . | fromJson).controller }}
{{- $_ := set $s "selector" $labels }}
{{- $_ := set $s "disks" list }}
{{- $_ := set $s "env" (append ($s.env | default list) (dict "name" "POD_INDEX" "value" "0")) }}
{{- $pod := include "chancery.pod" (list $ $s) | fromYaml }}
{{- $container := omit (first $pod.spec.containers) "ports" "livenessProbe" "readinessProbe" }}
{{- $_ := set $container "args" (concat (list $s.command "preview-restore") (rest $container.args)) }}
{{- $_ := set $pod.spec "containers" (list $container) }}
{{- $_ := set $pod.spec "restartPolicy" "Never" }}
{{- $_ := unset $pod.spec "topologySpreadConstraints" }}
{{- if and .Values.networkPolicy.enabled .Values.networkPolicy.restrictEgress }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "chancery.metadata" (list $ "preview" $labels) }}
spec:
  podSelector: {matchLabels: {{ toJson $labels }}}
  policyTypes: [Egress]
  egress:
    {{- include "chancery.dnsEgress" $ | nindent 4 }}
    {{- with $s.egress }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
{{ include "chancery.metadata" (list $ "preview" $labels) }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  backoffLimit: 0
  template: {{- toYaml $pod | nindent 4 }}
{{- end }}
