{{- range $s := include "chancery.services" . | fromJson }}
{{- $metadata := include "chancery.metadata" (list $ $s.name $s.selector) }}
{{- if not (include "chancery.previewsRestore" $) }}
---
apiVersion: apps/v1
kind: {{ empty $s.disks | ternary "Deployment" "StatefulSet" }}
{{ $metadata }}
spec:
  {{- if not ($s.autoscaling).enabled }}
  replicas: {{ $s.replicas }}
  {{- else if $current := include "chancery.replicasToKeep" (list $ $s) }}
  replicas: {{ $current }}
  {{- end }}
  selector: {matchLabels: {{ toJson $s.selector }}}
  template: {{- include "chancery.pod" (list $ $s) | nindent 4 }}
  {{- if $s.disks }}
  serviceName: {{ $s.fullName }}
  {{- with $s.firstId }}
  ordinals: {start: {{ . }}}
  {{- end }}
  {{- /* OrderedReady would wait for the first pod, which waits for the others. updateguard.yaml keeps updates safe. */}}
  podManagementPolicy: Parallel
  volumeClaimTemplates:
    {{- range $s.disks }}
    {{- /* The API server adds the first two, and Argo CD would take that for a difference. */}}
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: {{ . }}}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ $s.persistence.size }}}}
        {{- with $s.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
    {{- end }}
  {{- else }}
  strategy:
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}
  {{- if ($s.external).enabled }}
  {{- /* The value is missing after --reuse-values from a chart without it. */}}
  minReadySeconds: {{ dig "minReadySeconds" 30 $s.external }}
  {{- end }}
  {{- end }}
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ $metadata }}
spec:
  maxUnavailable: 1
  {{- /* Otherwise two pods that keep crashing would block the drain of their nodes. */}}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector: {matchLabels: {{ toJson $s.selector }}}
---
apiVersion: v1
kind: ServiceAccount
{{ $metadata }}
  annotations: {{ toJson $s.serviceAccountAnnotations }}
---
apiVersion: v1
kind: Service
{{ $metadata }}
spec:
  clusterIP: None
  {{- /* Controllers must find each other before any of them is ready. */}}
  publishNotReadyAddresses: true
  selector: {{ toJson $s.selector }}
  {{- /* A strict mesh passes only declared ports. As TCP, because the services may bring their own TLS. */}}
  ports:
    {{- range $name, $port := $s.ports }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}, appProtocol: tcp}
    {{- end }}
{{- end }}
