{{- define "chancery.name" -}}
{{ .Release.Name }}{{ if not (contains "chancery" .Release.Name) }}-chancery{{ end }}
{{- end }}

{{- define "chancery.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.network.clusterDomain }}
{{- end }}

{{/* The host that clients inside Kubernetes connect to. */}}
{{- define "chancery.host" -}}
{{ include "chancery.name" . }}{{ with .Pool }}-pool-{{ . }}{{ end }}.{{ include "chancery.domain" . }}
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

{{/*
The enabled services by name, as JSON: each one's values over the defaults in "pods", and what follows from its kind. The name is the
kind, such as storage, and in a further pool storage-gold.
*/}}
{{- define "chancery.services" -}}
{{- $ := .Root | default . -}}
{{- $commands := dict "controller" "controllerd" "storage" "storaged" "coordinator" "coordinatord" "gateway" "gateway" -}}
{{- if $.Values.tiering.enabled }}{{ $_ := set $commands "tiering" "tiering" }}{{ end -}}
{{- /* The section is missing after --reuse-values from a chart without it. */ -}}
{{- if ($.Values.mirroring).enabled }}{{ $_ := set $commands "mirroring" "mirroring" }}{{ end -}}
{{- $all := list -}}
{{- range $kind, $_ := $commands -}}
  {{- $values := get $.Values $kind -}}
  {{- $all = append $all (dict "name" $kind "kind" $kind "pool" "" "section" $kind "ownConfig" $values.config "values" $values) -}}
{{- end -}}
{{- range $pool, $sections := include "chancery.pools" $ | fromJson -}}
  {{- range $kind, $values := $sections -}}
    {{- $s := dict "name" (print $kind "-" $pool) "kind" $kind "pool" $pool "section" (printf "pools.%s.%s" $pool $kind) "values" $values -}}
    {{- $all = append $all (set $s "ownConfig" (index $.Values.pools $pool $kind).config) -}}
  {{- end -}}
{{- end -}}
{{- $services := dict -}}
{{- range $all -}}
  {{- $s := omit . "values" }}{{ $name := .name }}{{ $kind := .kind -}}
  {{- $_ := set $s "command" (get $commands $kind) }}{{ $_ := set $s "fullName" (printf "%s-%s" (include "chancery.name" $) $name) -}}
  {{- range list $.Values.pods .values -}}
    {{- range $key, $value := . }}{{ $_ := set $s $key $value }}{{ end -}}
  {{- end -}}
  {{- if and (eq $kind "controller") (($.Values.recovery).restore).enabled -}}
    {{- range $key := list "env" "envFrom" "egress" "volumes" "volumeMounts" -}}
      {{- $tierings := get $.Values.tiering $key | default list -}}
      {{- $_ := set $s $key (concat (get $s $key | default list) $tierings | uniq) -}}
    {{- end -}}
  {{- end -}}
  {{- $_ := set $s "selector" (set (include "chancery.selector" $ | fromYaml) "app.kubernetes.io/component" $name) -}}
  {{- $ports := eq $kind "gateway" | ternary (dict "kafka" 9092 "external" 9094 "console" 9680) (dict "grpc" 9090) -}}
  {{- if eq $kind "controller" }}{{ $_ := set $ports "quorum" 9093 }}{{ end -}}
  {{- if and (eq $kind "gateway") (include "chancery.registryScheme" $) -}}
    {{- $_ := merge $ports (dict "schemas" 9681 "ext-schemas" 9682) -}}
  {{- end -}}
  {{- if and (eq $kind "gateway") ($.Values.tenants).enabled -}}
    {{- $own := dict }}{{ include "chancery.contextOf" (list $own $ $s) -}}
    {{- range include "chancery.listeners" $own | fromYamlArray -}}
      {{- $_ := set $ports .portName .port -}}
      {{- if include "chancery.registryScheme" $ }}{{ $_ := set $ports .registry.portName .registry.port }}{{ end -}}
    {{- end -}}
  {{- end -}}
  {{- $_ := set $s "ports" (set $ports "admin" 9644) -}}
  {{- $disks := list -}}
  {{- with $s.persistence -}}
    {{- range until (int (.disks | default 1)) }}{{ $disks = append $disks (printf "disk%d" .) }}{{ end -}}
  {{- end -}}
  {{- $_ := set $services $name (set $s "disks" $disks) -}}
{{- end -}}
{{ toJson $services }}
{{- end }}

{{/* http or https, or empty without the schema registry. Its section is missing after --reuse-values from a chart without it. */}}
{{- define "chancery.registryScheme" -}}
{{ if (.Values.schemaRegistry).enabled }}{{ .Values.tls.enabled | ternary "https" "http" }}{{ end }}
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

{{/* Not empty if updateguard.yaml applies. The value is missing after "helm upgrade --reuse-values" from a chart without it. */}}
{{- define "chancery.guardsUpdates" -}}
{{ if and (ne (toString .Values.updateGuard) "false") (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) }}true{{ end }}
{{- end }}

{{/*
The live number of an autoscaled Deployment's pods, if leaving "replicas" out would reset it to 1. That is so until Helm applies
on the server side and the autoscaler has taken the field over. Takes the root context and the service.
*/}}
{{- define "chancery.replicasToKeep" -}}
{{- with lookup "apps/v1" "Deployment" (first .).Release.Namespace (last .).fullName -}}
  {{- $replicas := .spec.replicas -}}
  {{- range .metadata.managedFields -}}
    {{- if and (eq .manager "helm") (eq .operation "Apply") (not (hasKey (dig "f:spec" dict .fieldsV1) "f:replicas")) }}{{ $replicas = "" }}{{ end -}}
  {{- end -}}
  {{- $replicas -}}
{{- end -}}
{{- end }}

{{/* The tag of the services without an imageTag. Only the image of "make dist" is known to have its version as a tag. */}}
{{- define "chancery.imageTag" -}}
{{ .Values.image.tag | default (ternary .Chart.AppVersion "latest" (eq .Values.image.repository "localhost/chancery")) }}
{{- end }}

{{/* Not empty if clients are sent to a gateway in their own zone. The value is missing after --reuse-values from a chart without it. */}}
{{- define "chancery.keepsClientsInZone" -}}
{{ if and .Values.zones.enabled (ne (toString .Values.zones.localGateways) "false") }}true{{ end }}
{{- end }}

{{/* The gateways' listeners, as a YAML list. "port" is the pod's, "advertised" the Service's, and "key" names it in brokerPorts.first. */}}
{{- define "chancery.listeners" -}}
{{- $host := include "chancery.host" . }}
{{- $external := .Values.gateway.external -}}
- {name: INTERNAL, key: internal, host: {{ $host }}, portName: kafka, port: 9092, advertised: 9092,
   registry: {portName: schemas, port: 9681, advertised: 9681}}
{{- if $external.enabled }}
- {name: EXTERNAL, key: external, external: true, host: {{ quote $external.host }}, portName: external, port: 9094, advertised: {{ $external.port }},
   registry: {portName: ext-schemas, port: 9682, advertised: 9681}}
{{- end }}
{{- if (.Values.tenants).enabled }}
- {name: TENANTS, key: tenants, tenants: true, host: {{ $host }}, portName: tenants, port: 9095, advertised: 9095,
   registry: {portName: ten-schemas, port: 9683, advertised: 9683}}
  {{- if $external.enabled }}
- {name: EXTERNAL_TENANTS, key: externalTenants, tenants: true, external: true, host: {{ quote $external.host }},
   portName: ext-tenants, port: 9096, advertised: 9095,
   registry: {portName: ext-ten-schemas, port: 9684, advertised: 9683}}
  {{- end }}
{{- end }}
{{- end }}

{{/* Not empty if the listeners behind the load balancer have a certificate of their own. */}}
{{- define "chancery.hasExternalCertificate" -}}
{{ if and .Values.gateway.external.enabled .Values.tls.externalIssuerRef }}true{{ end }}
{{- end }}

{{/* Not empty if the release only checks a recovery point, and starts no service. */}}
{{- define "chancery.previewsRestore" -}}
{{ if ((.Values.recovery).restore).preview }}true{{ end }}
{{- end }}

{{/* The egress rules for DNS. A policy sees the port of the pod behind a Service, which in OpenShift is 5353. */}}
{{- define "chancery.dnsEgress" -}}
- ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
- ports: [{port: 5353, protocol: UDP}, {port: 5353, protocol: TCP}]
  to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}}]
{{- end }}

{{/* operator, google or azure. It is empty if the release has no monitors. */}}
{{- define "chancery.monitoring" -}}
{{- $provider := .Values.monitoring.provider | default "operator" -}}
{{- $available := or (ne $provider "operator") (.Capabilities.APIVersions.Has "monitoring.coreos.com/v1") -}}
{{ if and .Values.monitoring.enabled $available }}{{ $provider }}{{ end }}
{{- end }}

{{/* Where Google's collectors run. The value is missing after --reuse-values from a chart without it. */}}
{{- define "chancery.collectorNamespace" -}}
{{ .Values.monitoring.collectorNamespace | default "gmp-system" }}
{{- end }}
