{{/*
A service's final settings, as a JSON object of strings. Takes the root context and the service.

Cluster-wide keys in the config of their owner also go to the services that would otherwise disagree with it. An owner's keys go together
or not at all, because a process checks them against each other. A retention in "config" would otherwise beat a shorter one in its
owner's section, since the longest in any process's file applies.
*/}}
{{- define "chancery.settings" -}}
{{- $ := first . }}{{ $s := last . }}
{{- $settings := include "chancery.ownSettings" . | fromJson }}
{{- range $owner := include "chancery.services" $ | fromJson }}
  {{- if and $owner.config (not $owner.pool) (ne $owner.kind $s.kind) }}
    {{- $shared := include "chancery.sharedSettings" (list $ $owner $s) | fromJson }}
    {{- if not $shared.obstacle }}
      {{- range $key, $value := $shared.settings }}{{ $_ := set $settings $key $value }}{{ end }}
    {{- end }}
  {{- end }}
{{- end -}}
{{ toJson $settings }}
{{- end }}

{{/*
The cluster-wide settings in an owner's config if another service disagrees with them, and any obstacle to giving them to it, as JSON.
Takes the root context, the owner and the other service.
*/}}
{{- define "chancery.sharedSettings" -}}
{{- $ := first . }}{{ $owner := index . 1 }}{{ $s := last . }}
{{- $scopes := $.Files.Get "files/key-scopes.yaml" | fromYaml }}
{{- $theirs := include "chancery.ownSettings" (list $ $owner) | fromJson }}
{{- $ours := include "chancery.ownSettings" (list $ $s) | fromJson }}
{{- $named := list }}
{{- range $key, $_ := $ours }}{{ $named = append $named (dig $key "setting" "" $scopes) }}{{ end }}
{{- $shared := dict }}{{ $disagrees := false }}{{ $obstacle := "" }}
{{- range $key, $_ := merge (dict) $owner.config ($s.config | default dict) }}
  {{- $scope := get $scopes $key | default dict }}
  {{- if and $scope.setting (has $owner.command $scope.services) (not (include "chancery.guardsOwnPorts" $key)) }}
    {{- $differs := ne (get $theirs $key) (get $ours $key) }}
    {{- if and $differs (hasKey ($s.config | default dict) $key) }}{{ $obstacle = printf "%s.config has its own %s" $s.section $key }}{{ end }}
    {{- if hasKey $owner.config $key }}
      {{- $_ := set $shared $key (get $theirs $key) }}
      {{- if and $differs (or (has $s.command $scope.readBy) (has $scope.setting $named)) }}{{ $disagrees = true }}{{ end }}
      {{- if contains "${" (get $theirs $key) }}{{ $obstacle = printf "its pods may lack what %s refers to" $key }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $pair := printf "%s to %s" $owner.kind $s.kind }}
{{- if has $pair (list "storage to tiering" "tiering to storage") }}
  {{- $keys := keys $owner.config ($s.config | default dict) | join " " }}
  {{- if and (contains "log.remote.copy.lag." $keys) (regexMatch "log\\.(local\\.)?retention\\." $keys) }}
    {{- $obstacle = "the copy lag may not fit the retention" }}
  {{- end }}
{{- end }}
{{- /* Remote records may have been kept by tiering's own file, and an upgrade of the chart alone must not delete them. */}}
{{- if and (eq $pair "storage to tiering") (include "chancery.mayDeleteSooner" (list $theirs $ours)) }}
  {{- $obstacle = "it might delete remote records sooner than before" }}
{{- end -}}
{{ $disagrees | ternary (dict "settings" $shared "obstacle" $obstacle) (dict) | toJson }}
{{- end }}

{{/* Not empty for a key that also applies to the admin port or the controller listener of each process that names it. */}}
{{- define "chancery.guardsOwnPorts" -}}
{{- if has . (list "authorizer.class.name" "allow.everyone.if.no.acl.found") }}true{{ end }}
{{- end }}

{{/* Empty if the first of two dicts of settings is sure to keep all that the second does. */}}
{{- define "chancery.mayDeleteSooner" -}}
{{- $before := include "chancery.retention" (last .) | fromJson }}
{{- range $limit, $new := include "chancery.retention" (first .) | fromJson }}
  {{- $old := get $before $limit }}
  {{- $isLonger := and (regexMatch "^\\d+ \\d+$" (print $new " " $old)) (gt (float64 $new) (float64 $old)) }}
  {{- if not (or (eq $new $old) (hasPrefix "-" $new) $isLonger) }}true{{ end }}
{{- end }}
{{- end }}

{{/* The retention that a dict of settings gives, as a JSON object of strings. The time is in milliseconds if it is a plain number. */}}
{{- define "chancery.retention" -}}
{{- $settings := . }}{{ $time := "604800000" }}
{{- range list (list "hours" 3600000) (list "minutes" 60000) (list "ms" 1) }}
  {{- $value := get $settings (print "log.retention." (first .)) }}
  {{- if regexMatch "^\\d+$" $value }}{{ $time = mul (atoi $value) (last .) | toString }}
  {{- else if $value }}{{ $time = $value }}
  {{- end }}
{{- end -}}
{{ dict "time" $time "bytes" (dig "log.retention.bytes" "-1" .) "policy" (dig "log.cleanup.policy" "delete" .) | toJson }}
{{- end }}

{{/* The settings that are in the wrong section, one sentence on each line. */}}
{{- define "chancery.misplacedSettings" -}}
{{- $scopes := .Files.Get "files/key-scopes.yaml" | fromYaml }}
{{- $patterns := list }}
{{- range $key, $_ := $scopes }}{{ if contains "*" $key }}{{ $patterns = append $patterns $key }}{{ end }}{{ end }}
{{- $unused := .Files.Get "files/unused-keys.yaml" | fromYaml }}
{{- $sections := dict "controllerd" "controller" "storaged" "storage" "coordinatord" "coordinator" }}
{{- $services := include "chancery.services" . | fromJson }}
{{- range $s := $services }}
  {{- range $key, $value := $s.ownConfig }}
    {{- /* A listener's keys belong where the listeners do. */}}
    {{- $scope := get $scopes (hasPrefix "listener.name." $key | ternary "listeners" $key) }}
    {{- range $patterns }}
      {{- if hasPrefix (trimSuffix "*" .) $key }}{{ $scope = $scope | default (get $scopes .) }}{{ end }}
    {{- end }}
    {{- if and $scope (not (has $s.command $scope.services)) (not (hasKey $unused $key)) }}
      {{- $places := list }}{{ $isRepeated := false }}
      {{- range $scope.services }}
        {{- $name := get $sections . | default . }}
        {{- $places = append $places (print $name ".config") }}
        {{- $config := dig $name "config" nil $services | default dict }}
        {{- if and (hasKey $config $key) (eq (toJson $value) (toJson (get $config $key))) }}{{ $isRepeated = true }}{{ end }}
      {{- end }}
      {{- if not $isRepeated }}
        {{- $where := prepend $places "config" | join " or " }}
        {{- if $scope.isRetention }}
{{ $key }} in {{ $s.section }}.config: It applies to the whole cluster if it is the longest, and otherwise nowhere. Move it to {{ $where }}.
        {{- else if and (eq $s.name "gateway") (eq $key "num.partitions") }}
{{ $key }} in {{ $s.section }}.config: It counts only for automatically created topics, and not at all if {{ $where }} has the key.
        {{- else }}
{{ $key }} in {{ $s.section }}.config: It counts {{ if $scope.setting }}for the cluster {{ end }}only in {{ $where }}.
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- range $other := or $s.pool (empty $s.config) | empty | ternary (omit $services $s.name) (dict) }}
    {{- $shared := include "chancery.sharedSettings" (list $ $s $other) | fromJson }}
    {{- with and (not $other.pool) $shared.obstacle }}
{{ keys $shared.settings | sortAlpha | join ", " }} in {{ $s.section }}.config: Not given to {{ $other.name }}, because {{ . }}.
  {{ include "chancery.withheldEffect" (list $ $other $shared.settings) }} Use config for one value everywhere.
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* A sentence on what applies when a service is not given an owner's settings. Takes the root context, the service and those settings. */}}
{{- define "chancery.withheldEffect" -}}
{{- $ := first . }}{{ $s := index . 1 }}{{ $withheld := last . }}
{{- $scopes := $.Files.Get "files/key-scopes.yaml" | fromYaml }}
{{- $names := list }}
{{- range $key, $_ := $withheld }}{{ $names = append $names (get $scopes $key).setting }}{{ end }}
{{- $retentions := list }}
{{- range $key, $value := include "chancery.ownSettings" (list $ $s) | fromJson }}
  {{- $scope := get $scopes $key | default dict }}
  {{- if and $scope.isRetention (has $scope.setting $names) (ne $value (get $withheld $key)) }}
    {{- $retentions = append $retentions (print $key "=" $value) }}
  {{- end }}
{{- end }}
{{- if $retentions -}}
It has {{ join " and " $retentions }}, and the longest retention applies to the whole cluster.
{{- else -}}
It follows the cluster's value all the same, unless "chancery diagnose" reports otherwise.
{{- end }}
{{- end }}
