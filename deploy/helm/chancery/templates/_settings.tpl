{{/* The chart's own settings for a service, as YAML. Takes the root context and the service. */}}
{{- define "chancery.defaults" -}}
{{- $s := last . }}{{ $ := dict }}{{ include "chancery.contextOf" (list $ (first .) $s) }}{{ $v := $.Values }}
{{- $ip := eq $v.network.ipFamily "IPv6" | ternary "[${env:POD_IP}]" "${env:POD_IP}" }}
{{- $bind := $v.network.bindToPodIP | ternary $ip "" }}
{{- $controller := printf "%s-controller" (include "chancery.name" $) }}
{{- $controllerDomain := printf "%s.%s" $controller (include "chancery.domain" $) }}
{{- $servers := list }}{{ $voters := list }}
{{- range until (int $v.controller.replicas) }}
  {{- $servers = append $servers (printf "%s-%d.%s:9090" $controller . $controllerDomain) }}
  {{- $voters = append $voters (printf "%d@%s-%d.%s:9093" . $controller . $controllerDomain) }}
{{- end }}
{{- $replicas := min 3 $v.storage.replicas }}
{{- $minISR := max 1 (sub $replicas 1) }}
config.providers: env,dir,file
log.format: json
admin.listeners: "{{ $bind }}:9644"
shutdown.timeout.ms: 60000
remote.log.storage.system.enable: {{ $v.tiering.enabled }}
default.replication.factor: {{ $replicas }}
min.insync.replicas: {{ $minISR }}
offsets.topic.replication.factor: {{ $replicas }}
{{- range list "transaction.state.log" "share.coordinator.state.topic" "rlmm.config.remote.log.metadata.topic" }}
{{ . }}.replication.factor: {{ $replicas }}
{{ . }}.min.isr: {{ $minISR }}
{{- end }}
{{- if $s.disks }}
node.id: ${env:POD_INDEX}
{{- end }}
{{- with $s.pool }}
node.pool: {{ quote . }}
{{- end }}
{{- if $v.zones.enabled }}
broker.rack: ${env:ZONE}
{{- end }}
{{- if $v.tls.enabled }}
cluster.ssl.keystore.location: /etc/chancery/secrets/service.pem
cluster.ssl.truststore.location: /etc/chancery/secrets/ca.pem
{{- end }}
{{- if $v.auth.enabled }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: {{ join ";" $v.auth.superUsers | quote }}
{{- else if eq $s.kind "gateway" }}
  {{- /* A missing line would leave the cluster's authorizer on. */}}
authorizer.class.name: ""
{{- end }}

{{- if eq $s.kind "controller" }}
controller.quorum.voters: {{ join "," $voters }}
controller.quorum.listener: "{{ $bind }}:9093"
grpc.listeners: "{{ $bind }}:9090"
advertised.grpc.listeners: {{ $controller }}-${env:POD_INDEX}.{{ $controllerDomain }}:9090
metadata.log.dir: /var/lib/chancery/disk0/metadata
  {{- if $v.auth.enabled }}
scram.bootstrap.users.file: /etc/chancery/secrets/scram-users
  {{- end }}
{{- else }}
controller.quorum.bootstrap.servers: {{ join "," $servers }}
{{- end }}

{{- /* These register their address, so no DNS cache delays a restarted pod. */}}
{{- if has $s.kind (list "storage" "coordinator" "tiering" "mirroring") }}
grpc.listeners: "{{ $bind }}:9090"
advertised.grpc.listeners: "{{ $ip }}:9090"
{{- end }}

{{- /* A subdirectory, because a volume's root may contain lost+found. */}}
{{- if eq $s.kind "storage" }}
log.dirs: {{ range $i, $disk := $s.disks }}{{ if $i }},{{ end }}/var/lib/chancery/{{ $disk }}/data{{ end }}
{{- end }}

{{- if eq $s.kind "tiering" }}
remote.log.storage.manager.class.name: s3
{{- end }}
{{- if and ($v.recovery).enabled (has $s.kind (list "controller" "tiering")) }}
recovery.points.enable: true
{{- end }}
{{- if and ($v.recovery).enabled (eq $s.kind "controller") }}
recovery.points.key.file: /etc/chancery/recovery/keys
  {{- if ($v.recovery.restore).enabled }}
    {{- $nodes := 0 }}
    {{- range include "chancery.servicesOf" (list $ "storage") | fromJsonArray }}{{ $nodes = add $nodes .replicas }}{{ end }}
recovery.restore.nodes: {{ $nodes }}
recovery.restore.at: {{ quote $v.recovery.restore.at }}
remote.log.storage.manager.class.name: {{ get $v.tiering.config "remote.log.storage.manager.class.name" | default "s3" }}
    {{- range $key, $value := $v.tiering.config }}
      {{- if hasPrefix "rsm.config." $key }}
{{ $key }}: {{ toJson $value }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if $s.credentialsSecret }}
mirroring.credentials.dir: /etc/chancery/credentials
{{- end }}
{{- if $s.cacheGiB }}
rsm.config.cache.disk.path: /var/lib/chancery/cache
rsm.config.cache.disk.bytes: {{ mul $s.cacheGiB 1073741824 }}
{{- end }}

{{- if eq $s.kind "gateway" }}
  {{- $protocol := $v.auth.enabled | ternary "SASL_SSL" ($v.tls.enabled | ternary "SSL" "PLAINTEXT") }}
connection.max.age.ms: 600000
shutdown.delay.ms: 30000
  {{- $listeners := include "chancery.listeners" $ | fromYamlArray }}
listeners: {{ range $i, $l := $listeners }}{{ if $i }},{{ end }}{{ .name }}://{{ $bind }}:{{ .port }}{{ end }}
advertised.listeners: {{ range $i, $l := $listeners }}{{ if $i }},{{ end }}{{ .name }}://{{ .host }}:{{ .advertised }}{{ end }}
listener.security.protocol.map: INTERNAL:{{ $protocol }},EXTERNAL:{{ $protocol }}
  {{- range $listeners }}{{ if .tenants }},{{ .name }}:{{ $protocol }}{{ end }}{{ end }}
  {{- with $ranges := include "chancery.brokerRanges" $ | fromJsonArray }}
broker.ports: {{ range $i, $r := $ranges }}{{ if $i }},{{ end }}{{ .name }}:{{ .first }}-{{ .last }}{{ end }}
  {{- end }}
  {{- if and $s.external.enabled $s.external.brokerHosts }}
broker.host.prefixes: "EXTERNAL:b{id}.{{ if ($v.tenants).enabled }},EXTERNAL_TENANTS:b{id}.{{ end }}"
  {{- end }}
  {{- $forTenants := list }}
  {{- range $listeners }}
    {{- if and .external (include "chancery.hasExternalCertificate" $) }}
listener.name.{{ lower .name }}.ssl.keystore.location: /etc/chancery/secrets/external.pem
    {{- end }}
    {{- if .tenants }}
      {{- $forTenants = append $forTenants .name }}
      {{- /* This is where the gateway finds the CA for a new tenant's settings. */}}
listener.name.{{ lower .name }}.ssl.truststore.location: /etc/chancery/secrets/ca.pem
    {{- end }}
  {{- end }}
  {{- with $forTenants }}
tenant.listener.names: {{ join "," . }}
  {{- end }}
  {{- if $v.tls.enabled }}
ssl.keystore.location: /etc/chancery/secrets/listener.pem
  {{- end }}
  {{- if $v.auth.enabled }}
sasl.enabled.mechanisms: SCRAM-SHA-512,SCRAM-SHA-256
connections.max.reauth.ms: 3600000
  {{- end }}
  {{- with $scheme := include "chancery.registryScheme" $ }}
schema.registry.listeners: {{ range $i, $l := $listeners }}{{ if $i }},{{ end }}{{ $scheme }}://{{ $bind }}:{{ .registry.port }}{{ end }}
schema.registry.listener.names: {{ range $i, $l := $listeners }}{{ if $i }},{{ end }}{{ .name }}{{ end }}
schema.registry.advertised.listeners: {{ range $i, $l := $listeners }}{{ if $i }},{{ end }}{{ $scheme }}://{{ .host }}:{{ .registry.advertised }}{{ end }}
  {{- end }}
  {{- if $v.console.enabled }}
console.read.only: {{ $v.console.readOnly }}
console.records: {{ $v.console.records }}
    {{- if $v.auth.enabled }}
console.listeners: https://{{ $bind }}:9680
console.session.secret: ${dir:/etc/chancery/secrets:console-secret}
    {{- else }}
console.listeners: auto
    {{- end }}
    {{- if $v.console.ingress.enabled }}
console.url: https://{{ $v.console.ingress.host }}{{ $v.console.ingress.path | default "/" | trimSuffix "/" }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* A service's settings from the chart, config and its own section, as a JSON object of strings. */}}
{{- define "chancery.ownSettings" -}}
{{- $settings := dict -}}
{{- range list (include "chancery.defaults" . | fromYaml) (first .).Values.config (last .).config -}}
  {{- range $key, $value := . -}}
    {{- /* toString would print 604800000 as 6.048e+08. */ -}}
    {{- $_ := set $settings $key (kindIs "string" $value | ternary $value (toJson $value)) -}}
  {{- end -}}
{{- end -}}
{{ toJson $settings }}
{{- end }}
