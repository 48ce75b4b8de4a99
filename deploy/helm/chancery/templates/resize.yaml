{{- /*
Empties the storage nodes that a release no longer has, before their pods go. A pod cannot do that for itself, because it cannot tell
its removal from a restart.
*/}}
{{- $v := .Values }}
{{- $services := include "chancery.services" . | fromJson }}
{{- $s := $services.gateway }}
{{- if include "chancery.drainsNodes" . }}
{{- $name := printf "%s-resize" (include "chancery.name" .) }}
{{- $labels := include "chancery.resizeSelector" . | fromYaml }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $services.storage.fullName }}
{{- /* A Job that is left has failed, and its marks may have to be cleared. A rollback's Job is rendered long before it runs. */}}
{{- $needed := or (not $live) (ne (int $live.spec.replicas) (int $v.storage.replicas)) (lookup "batch/v1" "Job" .Release.Namespace $name) }}
{{- $resources := ($s.resources).limits | empty | ternary (dict "requests" (dict "cpu" "50m" "memory" "128Mi")) $s.resources }}
{{- if and $v.networkPolicy.enabled $v.networkPolicy.restrictEgress }}
{{- /* A hook too, because the release that is being replaced may lack it. It stays until the next one, for the Job's whole run. */}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "chancery.metadata" (list $ "resize" $labels) }}
  annotations:
    helm.sh/hook: pre-rollback,pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  podSelector: {matchLabels: {{ toJson $labels }}}
  policyTypes: [Egress]
  egress:
    - ports: [{port: 9092}]
      to: [{podSelector: {matchLabels: {{ toJson $s.selector }}}}]
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    {{- with $s.egress }}{{ toYaml . | nindent 4 }}{{ end }}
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
  template:
    metadata:
      labels: {{ merge (dict) $labels $s.labels | toJson }}
      annotations:
        {{- with $s.annotations }}{{ toYaml . | nindent 8 }}{{ end }}
        chancery/properties: |
          bootstrap.servers={{ include "chancery.host" . }}:9092
          {{- if $v.tls.enabled }}
          security.protocol={{ $v.auth.enabled | ternary "SASL_SSL" "SSL" }}
          {{- if not (($v.storage.resizeJob).systemCAs) }}
          ssl.ca.location=/etc/chancery/secrets/ca.pem
          {{- end }}
          {{- end }}
          {{- if $v.auth.enabled }}
          config.providers=dir
          sasl.mechanism=SCRAM-SHA-512
          sasl.username={{ first $v.auth.superUsers | default "" | trimPrefix "User:" }}
          sasl.password=${dir:/etc/chancery/secrets:admin-password}
          {{- end }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- range $key, $value := pick $s "securityContext" "nodeSelector" "tolerations" "priorityClassName" }}
      {{- if $value }}
      {{ $key }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
      {{- with $v.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- with $s.nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      containers:
        - name: chancery
          image: "{{ $v.image.repository }}:{{ $s.imageTag | default $v.image.tag }}"
          imagePullPolicy: {{ $v.image.pullPolicy }}
          args:
            - nodes
            - resize
            - {{ quote $v.storage.replicas }}
            - --execute
            - --command-config=/etc/chancery/config/client.properties
            - --next-host={{ $services.storage.fullName }}-{{ $v.storage.replicas }}.{{ $services.storage.fullName }}.{{ include "chancery.domain" . }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          {{- /* A ResourceQuota or a LimitRange that admits the gateways' pods admits the same resources here. */}}
          resources: {{ ($v.storage.resizeJob).resources | default $resources | toJson }}
          volumeMounts:
            - {name: config, mountPath: /etc/chancery/config, readOnly: true}
            {{- if $v.tls.enabled }}
            - {name: secrets, mountPath: /etc/chancery/secrets, readOnly: true}
            {{- end }}
      volumes:
        - name: config
          downwardAPI:
            items:
              - path: client.properties
                fieldRef: {fieldPath: "metadata.annotations['chancery/properties']"}
        {{- if $v.tls.enabled }}
        {{- /* Optional, so that a missing key fails only a release that removes nodes. */}}
        {{- $listener := include "chancery.certificate" (list $ "listener") | fromJson }}
        - name: secrets
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret: {name: {{ $listener.secret }}, optional: true, items: [{key: {{ $listener.ca }}, path: ca.pem}]}
              {{- if $v.auth.enabled }}
              - secret: {name: {{ $v.auth.existingSecret }}, optional: true, items: [{key: admin-password, path: admin-password}]}
              {{- end }}
        {{- end }}
{{- end }}
