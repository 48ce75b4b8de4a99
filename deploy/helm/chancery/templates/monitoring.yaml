{{- $m := .Values.monitoring }}
{{- $provider := include "chancery.monitoring" . }}
{{- if has $provider (list "operator" "azure") }}
{{- range $s := include "chancery.services" . | fromJson }}
---
apiVersion: {{ eq $provider "azure" | ternary "azmonitoring" "monitoring" }}.coreos.com/v1
kind: ServiceMonitor
{{ include "chancery.metadata" (list $ $s.name $m.labels) }}
spec:
  selector: {matchLabels: {{ toJson $s.selector }}}
  {{- if eq $provider "azure" }}
  labelLimit: 63
  labelNameLengthLimit: 511
  labelValueLengthLimit: 1023
  {{- end }}
  endpoints:
    - port: admin
      interval: {{ $m.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ include "chancery.name" $ }}}
        - {action: replace, targetLabel: component, replacement: {{ $s.name }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
      {{- if $.Values.tls.enabled }}
      {{- $monitor := include "chancery.certificate" (list $ "monitor") | fromJson }}
      scheme: https
      tlsConfig:
        serverName: {{ $s.command }}.chancery
        ca: {secret: {name: {{ $monitor.secret }}, key: {{ $monitor.ca }}}}
        cert: {secret: {name: {{ $monitor.secret }}, key: {{ $monitor.keystore }}}}
        keySecret: {name: {{ $monitor.secret }}, key: {{ $monitor.keystore }}}
      {{- end }}
{{- end }}
{{- end }}
{{- /* Azure keeps rules outside Kubernetes. */}}
{{- if has $provider (list "operator" "google") }}
{{- $rules := eq $provider "google" | ternary (dict "apiVersion" "monitoring.googleapis.com/v1" "kind" "Rules") (dict "apiVersion" "monitoring.coreos.com/v1" "kind" "PrometheusRule") }}
{{- if $m.kafkaNames }}
---
{{ toYaml $rules }}
{{ include "chancery.metadata" (list $ "kafka-names" $m.labels) }}
spec: {{- .Files.Get "files/kafka-names.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- if $m.alerts }}
---
{{ toYaml $rules }}
{{ include "chancery.metadata" (list $ "" $m.labels) }}
spec: {{- .Files.Get "files/alerts.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- end }}
{{- if $m.dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
{{ include "chancery.metadata" (list $ "dashboard" $m.dashboard.labels) }}
data:
  chancery.json: {{ .Files.Get "files/dashboard.json" | toJson }}
{{- end }}
