{{/* The values that are set and have no effect, one sentence on each line. */}}
{{- define "chancery.unusedValues" -}}
{{- $v := .Values }}
{{- $reasons := .Files.Get "files/unused-keys.yaml" | fromYaml }}
{{- $configs := dict "config" $v.config }}
{{- range include "chancery.services" . | fromJson }}{{ $_ := set $configs (print .section ".config") .ownConfig }}{{ end }}
{{- range $section, $config := $configs }}
  {{- range $key, $_ := $config }}
    {{- with get $reasons $key }}
{{ $key }} in {{ $section }}: {{ . }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Each switch, with the values that need it. All of these are empty by default, so any value is the user's. */}}
{{- $needs := dict
  "tls.enabled" "tls.existingSecret tls.listenerIssuerRef"
  "auth.enabled" "auth.existingSecret"
  "console.enabled" "console.readOnly"
  "console.ingress.enabled" "console.ingress.host console.ingress.className console.ingress.tlsSecret console.ingress.annotations"
  "recovery.enabled" "recovery.existingSecret"
  "recovery.restore.enabled" "recovery.restore.at"
  "networkPolicy.enabled" "networkPolicy.restrictEgress networkPolicy.console networkPolicy.monitoring networkPolicy.tenants"
  "networkPolicy.restrictEgress" "pods.egress controller.egress storage.egress coordinator.egress gateway.egress tiering.egress mirroring.egress"
  "monitoring.enabled" "monitoring.labels monitoring.kafkaNames"
  "gateway.autoscaling.enabled" "gateway.autoscaling.extraMetrics"
  "gateway.external.enabled" "gateway.external.host gateway.external.annotations gateway.external.sourceRanges gateway.external.loadBalancerClass gateway.external.brokerHosts"
  "gateway.brokerPorts.enabled" "gateway.brokerPorts.spare"
  "tiering.enabled" "tiering.config tiering.env tiering.envFrom tiering.cacheVolume.enabled"
  "tiering.cacheVolume.enabled" "tiering.cacheVolume.storageClass"
  "mirroring.enabled" "mirroring.config mirroring.credentialsSecret"
}}
{{- range $switch, $paths := $needs }}
  {{- range splitList " " $paths }}
    {{- if and (include "chancery.isSet" (list $v .)) (not (include "chancery.isSet" (list $v $switch))) }}
{{ . }} needs {{ $switch }}.
    {{- end }}
  {{- end }}
{{- end }}
{{- if eq (toString $v.gateway.external.serviceType) "ClusterIP" }}
  {{- range list "sourceRanges" "loadBalancerClass" }}
    {{- if get $v.gateway.external . }}
gateway.external.{{ . }} needs the serviceType LoadBalancer.
    {{- end }}
  {{- end }}
{{- end }}
{{- if and $v.tls.existingSecret $v.tls.listenerIssuerRef }}
tls.listenerIssuerRef is overridden by tls.existingSecret.
{{- end }}
{{- end }}

{{/* Not empty if the value at a path is not. Takes the values and the path. */}}
{{- define "chancery.isSet" -}}
{{- $value := first . }}
{{- range splitList "." (last .) }}{{ $value = index ($value | default dict) . }}{{ end }}
{{- if $value }}true{{ end }}
{{- end }}

{{/* A known key that differs from an unknown one in a single word with the same initial. Takes the root context and the key. */}}
{{- define "chancery.nearestKey" -}}
{{- $words := splitList "." (last .) }}
{{- $patterns := list }}
{{- range $wrong, $_ := $words }}
  {{- $parts := list }}
  {{- range $i, $word := $words }}
    {{- $parts = append $parts (eq $i $wrong | ternary (print (trunc 1 $word | regexQuoteMeta) "\\w*") (regexQuoteMeta $word)) }}
  {{- end }}
  {{- $patterns = append $patterns (join "\\." $parts) }}
{{- end }}
{{- (first .).Files.Get "files/config-keys.txt" | regexFind (printf "(?m)^(%s)$" (join "|" $patterns)) }}
{{- end }}
