{{- define "chancery.name" -}}
{{ .Release.Name }}{{ if not (contains "chancery" .Release.Name) }}-chancery{{ end }}
{{- end }}

{{- define "chancery.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.network.clusterDomain }}
{{- end }}

{{/* The host that clients inside Kubernetes connect to. */}}
{{- define "chancery.host" -}}
{{ include "chancery.name" . }}.{{ include "chancery.domain" . }}
{{- end }}

{{- define "chancery.selector" -}}
app.kubernetes.io/name: chancery
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* An object's metadata. Takes the root context, a suffix for the name, and any maps of further labels. */}}
{{- define "chancery.metadata" -}}
{{- $ := first . -}}
{{- $labels := include "chancery.selector" $ | fromYaml | merge (dict "app.kubernetes.io/managed-by" $.Release.Service) -}}
{{- range slice . 2 }}{{ $labels = merge $labels . }}{{ end -}}
metadata:
  name: {{ list (include "chancery.name" $) (index . 1) | compact | join "-" }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{ toJson $labels }}
{{- end }}

{{/* The enabled services by name, as JSON: each one's values over the defaults in "pods", and what follows from its name. */}}
{{- define "chancery.services" -}}
{{- $commands := dict "controller" "controllerd" "storage" "storaged" "coordinator" "coordinatord" "gateway" "gateway" -}}
{{- if .Values.tiering.enabled }}{{ $_ := set $commands "tiering" "tiering" }}{{ end -}}
{{- $services := dict -}}
{{- range $name, $command := $commands -}}
  {{- $s := dict "name" $name "command" $command "fullName" (printf "%s-%s" (include "chancery.name" $) $name) -}}
  {{- range list $.Values.pods (get $.Values $name) -}}
    {{- range $key, $value := . }}{{ $_ := set $s $key $value }}{{ end -}}
  {{- end -}}
  {{- $_ := set $s "selector" (set (include "chancery.selector" $ | fromYaml) "app.kubernetes.io/component" $name) -}}
  {{- $disks := list -}}
  {{- with $s.persistence -}}
    {{- range until (int (.disks | default 1)) }}{{ $disks = append $disks (printf "disk%d" .) }}{{ end -}}
  {{- end -}}
  {{- $_ := set $services $name (set $s "disks" $disks) -}}
{{- end -}}
{{ toJson $services }}
{{- end }}

{{/* Where a role's certificate is: the Secret and its keys. Takes the root context and the role. */}}
{{- define "chancery.certificate" -}}
{{- $ := first . }}{{ $role := last . -}}
{{- if $.Values.tls.existingSecret -}}
{{ dict "secret" $.Values.tls.existingSecret "keystore" (print $role ".pem") "ca" "ca.pem" | toJson }}
{{- else -}}
{{ dict "secret" (printf "%s-%s-tls" (include "chancery.name" $) $role) "keystore" "tls-combined.pem" "ca" "ca.crt" | toJson }}
{{- end -}}
{{- end }}
