{{- range $s := include "chancery.servicesOf" (list $ "gateway") | fromJsonArray }}
{{- with $s.autoscaling }}
{{- if .enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
{{ include "chancery.metadata" (list $ $s.name) }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $s.fullName }}}
  minReplicas: {{ $s.replicas }}
  maxReplicas: {{ .maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: {{ .targetCPUPercent }}}
    {{- with .extraMetrics }}{{ toYaml . | nindent 4 }}{{ end }}
  behavior:
    scaleDown:
      stabilizationWindowSeconds: {{ .scaleDownSeconds }}
      policies:
        - {type: Pods, value: 1, periodSeconds: {{ .scaleDownSeconds }}}
{{- end }}
{{- end }}
{{- end }}
