{{- /* One PodMonitoring for all services, because its name becomes the label "job", by which the alerts tell clusters apart. */}}
{{- if eq (include "chancery.monitoring" .) "google" }}
{{- $monitor := include "chancery.certificate" (list $ "monitor") | fromJson }}
apiVersion: monitoring.googleapis.com/v1
kind: PodMonitoring
{{ include "chancery.metadata" (list $ "" .Values.monitoring.labels) }}
spec:
  selector: {matchLabels: {{ include "chancery.selector" . | fromYaml | toJson }}}
  targetLabels:
    fromPod: [{from: app.kubernetes.io/component, to: component}]
  endpoints:
    - port: admin
      interval: {{ .Values.monitoring.interval }}
{{- if .Values.tls.enabled }}
      scheme: https
      tls:
        serverName: localhost
        ca: {secret: {name: {{ $monitor.secret }}, key: {{ $monitor.ca }}}}
        cert: {secret: {name: {{ $monitor.secret }}, key: {{ $monitor.keystore }}}}
        key: {secret: {name: {{ $monitor.secret }}, key: {{ $monitor.keystore }}}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "chancery.metadata" (list $ "monitor") }}
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ $monitor.secret }}], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "chancery.metadata" (list $ "monitor") }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "chancery.name" . }}-monitor}
subjects:
  - {kind: ServiceAccount, name: collector, namespace: {{ include "chancery.collectorNamespace" . }}}
{{- end }}
{{- end }}
