{{/* gateway.brokerPorts as JSON. The section, or a part of it, is missing after --reuse-values from a chart without it. */}}
{{- define "chancery.brokerPorts" -}}
{{- $first := dict "internal" 9200 "external" 9300 "tenants" 9400 "externalTenants" 9500 -}}
{{- $defaults := dict "enabled" false "maxNodes" 50 "spare" 0 "first" $first -}}
{{ .Values.gateway.brokerPorts | default dict | deepCopy | mergeOverwrite $defaults | toJson }}
{{- end }}

{{/*
The listeners that have a port for each storage node, as a JSON list with the first and the last port of their ranges. A pod and its
Services use the same numbers. Nothing here follows storage.replicas, so the gateways' pods do not change with it.
*/}}
{{- define "chancery.brokerRanges" -}}
{{- $ports := include "chancery.brokerPorts" . | fromJson }}{{ $ranges := list -}}
{{- range include "chancery.listeners" . | fromYamlArray -}}
  {{- if and $ports.enabled (not (and .external $.Values.gateway.external.brokerHosts)) -}}
    {{- $first := get $ports.first .key | int -}}
    {{- $ranges = append $ranges (merge . (dict "first" $first "last" (add $first $ports.maxNodes -1))) -}}
  {{- end -}}
{{- end -}}
{{ toJson $ranges }}
{{- end }}

{{/*
The ids of the storage nodes for which the Services have ports, as a sorted JSON list. Each pool's Services have all, because any node
may stand for a coordinator. A node's id is its pod's index, so its port is that far into each range.
Nodes that this upgrade removes keep theirs until the next: clients still know them, and a Service does not even refuse a port that it lacks.
*/}}
{{- define "chancery.publishedNodes" -}}
{{- $spare := (include "chancery.brokerPorts" . | fromJson).spare }}{{ $ids := list }}{{ $highest := 0 -}}
{{- range include "chancery.servicesOf" (list $ "storage") | fromJsonArray -}}
  {{- $ids = concat $ids (untilStep (int .firstId) (add .firstId .replicas $spare | int) 1) -}}
{{- end -}}
{{- range include "chancery.liveStorage" . | fromJson -}}
  {{- $ids = concat $ids (untilStep (int .firstId) (add .firstId .replicas | int) 1) -}}
{{- end -}}
{{- range $ids }}{{ $highest = max $highest . }}{{ end -}}
{{- $sorted := list -}}
{{- range until (add1 $highest | int) }}{{ if has . $ids }}{{ $sorted = append $sorted . }}{{ end }}{{ end -}}
{{ toJson $sorted }}
{{- end }}

{{/* A Service's ports for the storage nodes, as YAML list items. Takes the root context, and whether it is the external Service. */}}
{{- define "chancery.brokerServicePorts" -}}
{{- $ := first . }}{{ $external := last . }}
{{- range $range := include "chancery.brokerRanges" $ | fromJsonArray }}
  {{- if eq $external (not (empty .external)) }}
    {{- range $id := include "chancery.publishedNodes" $ | fromJsonArray }}
      {{- $port := add $range.first $id }}
    - {name: {{ if $range.tenants }}tenants{{ else }}kafka{{ end }}-{{ $id }}, port: {{ $port }}, targetPort: {{ $port }}{{ if not $external }}, appProtocol: tcp{{ end }}}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* What continues a network policy's list of ports with the ranges of some listeners. Takes the root context and their names. */}}
{{- define "chancery.brokerPolicyPorts" -}}
{{- $names := rest . }}
{{- range include "chancery.brokerRanges" (first .) | fromJsonArray }}
  {{- if has .name $names }}, {port: {{ .first }}, endPort: {{ .last }}}{{ end }}
{{- end }}
{{- end }}

{{/* The names in a certificate for the listeners behind the load balancer, as a JSON list. */}}
{{- define "chancery.externalNames" -}}
{{- with .Values.gateway.external -}}
{{ .brokerHosts | empty | ternary (list .host) (list .host (print "*." .host)) | toJson }}
{{- end -}}
{{- end }}

{{/* Refuses broker ports and hosts that could not work. Takes the context of a gateway. Renders nothing. */}}
{{- define "chancery.checkBrokers" -}}
{{- $v := .Values }}{{ $external := $v.gateway.external }}
{{- $gateway := get (include "chancery.services" . | fromJson) (list "gateway" .Pool | compact | join "-") }}
{{- $ports := include "chancery.brokerPorts" . | fromJson }}
{{- $ranges := include "chancery.brokerRanges" . | fromJsonArray }}
{{- $nodes := include "chancery.publishedNodes" . | fromJsonArray | last | add1 }}
{{- $hasHosts := and $external.enabled $external.brokerHosts }}
{{- if and $hasHosts (not $v.tls.enabled) }}
  {{- fail (print $.Where "gateway.external.brokerHosts requires tls.enabled, because only TLS tells a gateway which name a client has dialed") }}
{{- end }}
{{- if and $hasHosts (regexMatch "^[0-9.]+$|:" (toString $external.host)) }}
  {{- fail (print $.Where "gateway.external.brokerHosts requires a DNS name in gateway.external.host, not an IP address") }}
{{- end }}
{{- if and $ranges (or (hasKey ($v.gateway.config | default dict) "broker.ports") (hasKey ($v.config | default dict) "broker.ports")) }}
  {{- fail (print $.Where "broker.ports in config would replace the ranges that the Services forward; choose them with gateway.brokerPorts.first") }}
{{- end }}
{{- if and $ranges (gt $nodes (int $ports.maxNodes)) }}
  {{- fail (print $.Where (printf "storage.replicas, the pools' firstId and gateway.brokerPorts.spare need %d ports, but gateway.brokerPorts.maxNodes is %d; raise it first, in an upgrade of its own" $nodes (int $ports.maxNodes))) }}
{{- end }}

{{- range $range := $ranges }}
  {{- $what := printf "gateway.brokerPorts: the range %d-%d of first.%s" (int .first) (int .last) .key }}
  {{- if gt (int .last) 65535 }}{{ fail (print $what " goes beyond port 65535") }}{{ end }}
  {{- $taken := deepCopy $gateway.ports }}
  {{- if .external }}
    {{- $_ := set $taken "gateway.external.port" $external.port }}
  {{- end }}
  {{- range $name, $port := $taken }}
    {{- if and (ge (int $port) (int $range.first)) (le (int $port) (int $range.last)) }}
      {{- fail (print $.Where (printf "%s contains port %d (%s); choose another" $what (int $port) $name)) }}
    {{- end }}
  {{- end }}
  {{- range $ranges }}
    {{- if and (ne .name $range.name) (le .first $range.last) (ge .last $range.first) }}
      {{- fail (print $.Where (printf "%s overlaps %d-%d of first.%s; move one, or lower maxNodes" $what (int .first) (int .last) .key)) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $outside := (include "chancery.externalPorts" . | fromJson).all | int }}
{{- if and (eq (include "chancery.loadBalancer" .) "amazon") (gt $outside 50) }}
  {{- fail (print $.Where (printf "gateway.brokerPorts would give the external Service %d ports, and Amazon's load balancer carries 50; set gateway.external.brokerHosts" $outside)) }}
{{- end }}
{{- end }}
