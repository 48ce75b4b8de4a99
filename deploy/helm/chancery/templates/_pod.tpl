{{/* A service's pod template. Takes the root context and the service. */}}
{{- define "chancery.pod" -}}
{{- $ := first . }}{{ $s := last . }}{{ $v := $.Values }}
{{- $seals := and ($v.recovery).enabled (eq $s.kind "controller") }}
{{- $diskGiB := add $s.cacheGiB $s.scratchGiB }}
{{- $settings := include "chancery.settings" . | fromJson -}}
metadata:
  labels: {{ merge (dict) $s.selector $s.labels | toJson }}
  annotations:
    {{- with $s.annotations }}{{ toYaml . | nindent 4 }}{{ end }}
    {{- /* Unlike a ConfigMap, this changes pod by pod: an old image that restarts never sees a newer one's settings. */}}
    chancery/properties: |
      {{- range $key, $value := $settings }}
      {{ $key }}={{ $value | replace "\\" "\\\\" | replace "\n" "\\n" | replace "\r" "\\r" }}
      {{- end }}
spec:
  serviceAccountName: {{ $s.fullName }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: {{ add (include "chancery.seconds" (list $settings "shutdown.timeout.ms"))
    (include "chancery.seconds" (list $settings "shutdown.delay.ms")) 15 }}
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
  {{- if or $s.onePerNode $s.nodeAffinity }}
  affinity:
    {{- with $s.nodeAffinity }}
    nodeAffinity: {{ toJson . }}
    {{- end }}
    {{- if $s.onePerNode }}
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector: {matchLabels: {{ toJson $s.selector }}}
    {{- end }}
  {{- end }}
  topologySpreadConstraints:
    - topologyKey: kubernetes.io/hostname
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector: {matchLabels: {{ toJson $s.selector }}}
    {{- if $v.zones.enabled }}
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      {{- /* Stateless pods must be able to leave a failed zone. */}}
      whenUnsatisfiable: {{ empty $s.disks | ternary "ScheduleAnyway" "DoNotSchedule" }}
      labelSelector: {matchLabels: {{ toJson $s.selector }}}
      {{- if empty $s.disks }}
      {{- /* Counting the pods that a rolling update is about to remove could leave a zone without any. */}}
      matchLabelKeys: [pod-template-hash]
      {{- else if $v.zones.count }}
      {{- /* A zone without nodes does not count otherwise, and a volume stays in its zone for good. */}}
      minDomains: {{ $v.zones.count }}
      {{- end }}
    {{- end }}
  containers:
    - name: chancery
      image: "{{ $v.image.repository }}:{{ $s.imageTag | default (include "chancery.imageTag" $) }}"
      imagePullPolicy: {{ $v.image.pullPolicy }}
      args: [{{ $s.command }}, --config=/etc/chancery/config/chancery.properties]
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      resources: {{ include "chancery.resources" $s }}
      env:
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        {{- if $s.disks }}
        - name: POD_INDEX
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
        {{- end }}
        {{- if $v.zones.enabled }}
        - name: ZONE
          valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
        {{- end }}
        {{- /* Compaction's scratch files. */}}
        {{- $given := list }}{{ range $s.env }}{{ $given = append $given .name }}{{ end }}
        {{- if and $diskGiB (not (has "TMPDIR" $given)) }}
        - {name: TMPDIR, value: /var/lib/chancery/cache}
        {{- end }}
        {{- with $s.env }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with $s.envFrom }}
      envFrom: {{ toJson . }}
      {{- end }}
      ports:
        {{- range $name, $port := $s.ports }}
        - {name: {{ $name }}, containerPort: {{ $port }}}
        {{- end }}
      {{- /* The admin port opens before log recovery, so no startup probe is needed. */}}
      livenessProbe:
        httpGet: {path: /livez, port: admin}
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: {{ $s.readinessPath | default "/readyz" }}, port: admin}
        initialDelaySeconds: {{ $s.readyDelaySeconds | default 1 }}
        periodSeconds: 2
        timeoutSeconds: 2
      volumeMounts:
        - {name: config, mountPath: /etc/chancery/config, readOnly: true}
        {{- if $v.tls.enabled }}
        - {name: secrets, mountPath: /etc/chancery/secrets, readOnly: true}
        {{- end }}
        {{- range $s.disks }}
        - {name: {{ . }}, mountPath: /var/lib/chancery/{{ . }}}
        {{- end }}
        {{- if $diskGiB }}
        - {name: cache, mountPath: /var/lib/chancery/cache}
        {{- end }}
        {{- if $s.credentialsSecret }}
        - {name: credentials, mountPath: /etc/chancery/credentials, readOnly: true}
        {{- end }}
        {{- if $seals }}
        - {name: recovery, mountPath: /etc/chancery/recovery, readOnly: true}
        {{- end }}
        {{- with $s.volumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
  volumes:
    - name: config
      downwardAPI:
        items:
          - path: chancery.properties
            fieldRef: {fieldPath: "metadata.annotations['chancery/properties']"}
    {{- if $v.tls.enabled }}
    - name: secrets
      projected:
        defaultMode: 288 # 0440
        sources: {{- include "chancery.secrets" . | nindent 10 }}
    {{- end }}
    {{- if $diskGiB }}
    - name: cache
      {{- if ($s.cacheVolume).enabled }}
      ephemeral:
        volumeClaimTemplate:
          spec:
            accessModes: [ReadWriteOnce]
            {{- /* A tenth more, for the file system's own needs. */}}
            resources: {requests: {storage: {{ add 1 $diskGiB (div $diskGiB 10) }}Gi}}
            {{- with $s.cacheVolume.storageClass }}
            storageClassName: {{ quote . }}
            {{- end }}
      {{- else }}
      emptyDir: {sizeLimit: {{ add1 $diskGiB }}Gi}
      {{- end }}
    {{- end }}
    {{- with $s.credentialsSecret }}
    - name: credentials
      secret: {secretName: {{ quote . }}, defaultMode: 288} # 0440
    {{- end }}
    {{- if $seals }}
    - name: recovery
      secret: {secretName: {{ quote $v.recovery.existingSecret }}, defaultMode: 288} # 0440
    {{- end }}
    {{- with $s.volumes }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}

{{/*
A setting of milliseconds in whole seconds, read as the services read it, such as 90000, 90s or 1m30s. Takes the settings and the key.
A reference such as ${env:DELAY} counts as an hour, since only the pod knows its value, and a process that is done sooner exits sooner.
*/}}
{{- define "chancery.seconds" -}}
{{- $key := last . }}{{ $text := get (first .) $key | trim }}{{ $ms := 0.0 }}
{{- $units := dict "w" 604800000 "d" 86400000 "h" 3600000 "m" 60000 "min" 60000 "s" 1000 "ms" 1 }}
{{- $term := "\\d+(\\.\\d+)? ?(min|ms|[wdhms]) ?" }}
{{- if contains "${" $text }}
  {{- $ms = $units.h }}
{{- else if regexMatch "^\\+?\\d*$" $text }}
  {{- $ms = float64 $text }}
{{- else if regexMatch (printf "^(%s)+$" $term) $text }}
  {{- range regexFindAll $term $text -1 }}
    {{- $ms = addf $ms (mulf (regexFind "[0-9.]+" .) (get $units (regexFind "[a-z]+" .))) }}
  {{- end }}
{{- else }}
  {{- fail (printf "%s=%s: expected a number of milliseconds, or a value such as 500ms, 30s, 15m or 1h30m" $key $text) }}
{{- end }}
{{- /* People write the largest long for "forever", which Kubernetes cannot add to a time. */}}
{{- minf $ms (mulf 52 $units.w) | mulf 0.001 | ceil | int }}
{{- end }}

{{/* A service's resources, as JSON. The cache and the scratch space on the node's disk are requested, unless the values have their own amount. */}}
{{- define "chancery.resources" -}}
{{- $resources := .resources | default dict | deepCopy -}}
{{- $given := merge (dict) ($resources.requests | default dict) ($resources.limits | default dict) -}}
{{- $diskGiB := add .cacheGiB .scratchGiB -}}
{{- if and $diskGiB (not (.cacheVolume).enabled) (not (hasKey $given "ephemeral-storage")) -}}
  {{- $_ := set $resources "requests" (set ($resources.requests | default dict) "ephemeral-storage" (printf "%dGi" $diskGiB)) -}}
{{- end -}}
{{ toJson $resources }}
{{- end }}

{{/* The keys of Secrets that a service may read. */}}
{{- define "chancery.secrets" -}}
{{- $s := last . }}{{ $ := dict }}{{ include "chancery.contextOf" (list $ (first .) $s) }}{{ $v := $.Values }}
{{- $own := include "chancery.certificate" (list $ $s.command) | fromJson -}}
- secret:
    name: {{ $own.secret }}
    items: [{key: {{ $own.keystore }}, path: service.pem}, {key: {{ $own.ca }}, path: ca.pem}]
{{- if eq $s.kind "gateway" }}
{{- $listener := include "chancery.certificate" (list $ "listener") | fromJson }}
- secret:
    name: {{ $listener.secret }}
    items: [{key: {{ $listener.keystore }}, path: listener.pem}]
{{- if include "chancery.hasExternalCertificate" $ }}
{{- $external := include "chancery.certificate" (list $ "external") | fromJson }}
- secret:
    name: {{ $external.secret }}
    items: [{key: {{ $external.keystore }}, path: external.pem}]
{{- end }}
{{- end }}
{{- if and $v.auth.enabled (eq $s.kind "gateway") $v.console.enabled }}
- secret:
    name: {{ $v.auth.existingSecret }}
    items: [{key: console-secret, path: console-secret}]
{{- else if and $v.auth.enabled (eq $s.kind "controller") }}
- secret:
    name: {{ $v.auth.existingSecret }}
    items: [{key: scram-users, path: scram-users}]
{{- end }}
{{- end }}
