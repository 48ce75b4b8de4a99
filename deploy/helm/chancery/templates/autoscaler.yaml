{{- with .Values.gateway.autoscaling }}
{{- if .enabled -}}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
{{ include "chancery.metadata" (list $ "gateway") }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ include "chancery.name" $ }}-gateway}
  minReplicas: {{ $.Values.gateway.replicas }}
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
