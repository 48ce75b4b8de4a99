{{- $m := .Values.monitoring }}
{{- if and $m.enabled (.Capabilities.APIVersions.Has "monitoring.coreos.com/v1") }}
{{- range $s := include "chancery.services" . | fromJson }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "chancery.metadata" (list $ $s.name $m.labels) }}
spec:
  selector: {matchLabels: {{ toJson $s.selector }}}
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
{{- if $m.kafkaNames }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "chancery.metadata" (list $ "kafka-names" $m.labels) }}
spec: {{- .Files.Get "files/kafka-names.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- if $m.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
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
