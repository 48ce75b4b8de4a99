{{/*
The sections storage and gateway of the further pools, as JSON by the pools' names. Each lies over the section of the default pool.
The value is missing after --reuse-values from a chart without it, and a pool that is set to null may stay as that.
*/}}
{{- define "chancery.pools" -}}
{{- $v := (.Root | default .).Values }}{{ $pools := dict -}}
{{- range $pool, $sections := $v.pools -}}
  {{- range $kind, $own := $sections -}}
    {{- if kindIs "map" $own -}}
      {{- $section := get $v $kind | deepCopy -}}
      {{- range $key, $value := $own -}}
        {{- if has $key (list "config" "resources" "persistence" "autoscaling" "external") -}}
          {{- $value = mergeOverwrite (get $section $key | default dict) (deepCopy $value) -}}
        {{- end -}}
        {{- $_ := set $section $key $value -}}
      {{- end -}}
      {{- $_ := set $pools $pool (set (get $pools $pool | default dict) $kind $section) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{ toJson $pools }}
{{- end }}

{{/*
Fills a dict with the root context as one service sees it, so that a template for gateways serves those of any pool: Values.gateway is
the service's own section, Pool its pool, and Where begins a message about it. Takes the dict, the root context and the service.
*/}}
{{- define "chancery.contextOf" -}}
{{- $context := first . }}{{ $root := index . 1 }}{{ $root = $root.Root | default $root }}{{ $s := last . -}}
{{- range $key, $value := $root }}{{ $_ := set $context $key $value }}{{ end -}}
{{- $_ := set $context "Root" $root }}{{ $_ := set $context "Pool" "" }}{{ $_ := set $context "Where" "" -}}
{{- if and $s.pool (eq $s.kind "gateway") -}}
  {{- $values := dict -}}
  {{- range $key, $value := $root.Values }}{{ $_ := set $values $key $value }}{{ end -}}
  {{- $_ := set $context "Values" (set $values "gateway" $s) -}}
  {{- $_ := set $context "Pool" $s.pool }}{{ $_ := set $context "Where" (printf "pools.%s: " $s.pool) -}}
{{- end -}}
{{- end }}

{{/* The services of one kind in all pools, as a JSON list that begins with the default pool's. Takes the root context and the kind. */}}
{{- define "chancery.servicesOf" -}}
{{- $all := list }}{{ $kind := last . -}}
{{- range include "chancery.services" (first .) | fromJson }}{{ if eq .kind $kind }}{{ $all = append $all . }}{{ end }}{{ end -}}
{{ toJson $all }}
{{- end }}

{{/* The release's StatefulSets of storage nodes in the cluster, as JSON by their services' names. Without a cluster there is none. */}}
{{- define "chancery.liveStorage" -}}
{{- $live := dict -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
  {{- $name := dig "metadata" "labels" "app.kubernetes.io/component" "" . -}}
  {{- if and (regexMatch "^storage(-|$)" $name) (eq .metadata.name (printf "%s-%s" (include "chancery.name" $) $name)) -}}
    {{- $set := dict "name" $name "fullName" .metadata.name "pool" (trimPrefix "storage" $name | trimPrefix "-") -}}
    {{- $_ := set $set "firstId" (dig "spec" "ordinals" "start" 0 .) -}}
    {{- $_ := set $live $name (set $set "replicas" (dig "spec" "replicas" 0 .)) -}}
  {{- end -}}
{{- end -}}
{{ toJson $live }}
{{- end }}

{{/* Refuses pools that could not work, or that would take a node from its pool. Renders nothing. */}}
{{- define "chancery.checkPools" -}}
{{- $services := include "chancery.services" . | fromJson }}
{{- $live := include "chancery.liveStorage" . | fromJson }}
{{- $storages := include "chancery.servicesOf" (list $ "storage") | fromJsonArray }}
{{- $scopes := .Files.Get "files/key-scopes.yaml" | fromYaml }}
{{- $hosts := dict }}
{{- range $s := $services }}
  {{- if or (hasKey ($s.config | default dict) "node.pool") (hasKey ($.Values.config | default dict) "node.pool") }}
    {{- fail "node.pool in config would take processes from their Services and their resize Job; describe the pool in pools" }}
  {{- end }}
  {{- if and $s.pool (gt (len $s.fullName) 52) }}
    {{- fail (printf "pools.%s: the name is too long: %s must have at most 52 characters" $s.pool $s.fullName) }}
  {{- end }}
  {{- range $key, $_ := $s.pool | empty | ternary (dict) $s.ownConfig }}
    {{- if dig $key "setting" "" $scopes }}
      {{- fail (printf "%s in %s.config applies to the whole cluster; move it to config, or give it to the pool's tenants" $key $s.section) }}
    {{- end }}
  {{- end }}
  {{- if ($s.external).enabled }}
    {{- with get $hosts (toString $s.external.host) }}
      {{- fail (printf "%s.external.host is that of %s; give each pool a DNS name of its own, or set external.enabled to false" $s.section .) }}
    {{- end }}
    {{- $_ := set $hosts (toString $s.external.host) $s.section }}
  {{- end }}
{{- end }}
{{- range $s := $storages }}
  {{- $first := int $s.firstId }}{{ $end := add $first $s.replicas }}
  {{- with get $live $s.name }}
    {{- if ne (int .firstId) $first }}
      {{- fail (printf "%s.firstId must stay %d, because a node's data belongs to its id" $s.section (int .firstId)) }}
    {{- end }}
  {{- end }}
  {{- /* Nodes that this upgrade removes have their ids until it is over. */}}
  {{- range concat $storages (values $live) }}
    {{- if and (ne .name $s.name) (lt (int .firstId) $end) (gt (add .firstId .replicas) $first) }}
      {{- fail (printf "%s would have the ids %d to %d, but %s has some of them; choose another firstId, or fewer replicas" $s.section $first (sub $end 1) .fullName) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
