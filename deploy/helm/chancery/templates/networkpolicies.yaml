{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- $release := list (dict "podSelector" (dict "matchLabels" (include "chancery.selector" . | fromYaml))) }}
{{- $monitors := $policy.monitoring | default list }}
{{- if eq (include "chancery.monitoring" .) "google" }}
  {{- $namespace := dict "kubernetes.io/metadata.name" (include "chancery.collectorNamespace" .) }}
  {{- $monitors = append $monitors (dict "namespaceSelector" (dict "matchLabels" $namespace)) }}
{{- end }}
{{- range $s := include "chancery.services" . | fromJson }}
{{- $own := dict }}{{ include "chancery.contextOf" (list $own $ $s) }}{{ $ := $own }}
{{- $peersByPort := dict "9644" $monitors }}
{{- $listenersByPort := dict }}
{{- $siblings := list (dict "podSelector" (dict "matchLabels" $s.selector)) }}
{{- if eq $s.kind "gateway" }}
  {{- /* Gateways check their advertised addresses, and run the commands of kubectl exec. */}}
  {{- $resize := list (dict "podSelector" (dict "matchLabels" (include "chancery.jobSelector" (list $ "resize") | fromYaml))) }}
  {{- $clients := concat $siblings $resize ($policy.clients | default list) }}
  {{- /* A link can lead from the cluster to itself. */}}
  {{- with (include "chancery.services" $ | fromJson).mirroring }}
    {{- $clients = append $clients (dict "podSelector" (dict "matchLabels" .selector)) }}
  {{- end }}
  {{- if ($.Values.tenants).list }}
    {{- $clients = append $clients (dict "podSelector" (dict "matchLabels" (include "chancery.jobSelector" (list $ "tenants") | fromYaml))) }}
  {{- end }}
  {{- range include "chancery.listeners" $ | fromYamlArray }}
    {{- $_ := set $listenersByPort (toString .port) .name }}
    {{- if .tenants }}
      {{- $peers := concat $clients ($policy.tenants | default list) }}
      {{- $_ := set $peersByPort (toString .port) $peers }}
      {{- if $s.ports.schemas }}{{ $_ := set $peersByPort (toString .registry.port) $peers }}{{ end }}
    {{- end }}
  {{- end }}
  {{- $_ := merge $peersByPort (dict "9092" $clients "9094" $clients "9680" $policy.console) }}
  {{- if $s.ports.schemas }}
    {{- $_ := merge $peersByPort (dict "9681" $clients "9682" $clients) }}
  {{- end }}
{{- else }}
  {{- $_ := set $peersByPort "9090" $release }}
{{- end }}
{{- if eq $s.kind "controller" }}
  {{- $_ := set $peersByPort "9093" $siblings }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "chancery.metadata" (list $ $s.name $s.selector) }}
spec:
  podSelector: {matchLabels: {{ toJson $s.selector }}}
  policyTypes: [Ingress{{ if $policy.restrictEgress }}, Egress{{ end }}]
  ingress:
    {{- /* A rule without peers would admit everyone. */}}
    {{- range $port, $peers := $peersByPort }}
    {{- if $peers }}
    - ports: [{port: {{ $port }}}{{ include "chancery.brokerPolicyPorts" (list $ (get $listenersByPort $port)) }}]
      from: {{ toJson $peers }}
    {{- end }}
    {{- end }}
  {{- if $policy.restrictEgress }}
  egress:
    - ports: [{port: 9090}, {port: 9093}]
      to: {{ toJson $release }}
    {{- if eq $s.kind "gateway" }}
    - ports: [{port: 9092}, {port: 9094}{{ if $s.ports.schemas }}, {port: 9681}{{ end }}{{ if $s.ports.tenants }}, {port: 9095}, {port: 9096}{{ end }}
      {{- include "chancery.brokerPolicyPorts" (concat (list $) (values $listenersByPort)) }}]
      to: {{ toJson $siblings }}
    {{- else if eq $s.kind "mirroring" }}
    - ports: [{port: 9092}{{ include "chancery.brokerPolicyPorts" (list $ "INTERNAL") }}]
      to: {{ toJson $release }}
    {{- end }}
    {{- include "chancery.dnsEgress" $ | nindent 4 }}
    {{- with $s.egress }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- end }}
{{- end }}
{{- end }}
