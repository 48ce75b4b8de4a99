{{/* Whose load balancer the external Service gets: amazon or google. It is empty if there is none, or if nothing tells. */}}
{{- define "chancery.loadBalancer" -}}
{{- $external := .Values.gateway.external }}
{{- $hints := print $external.loadBalancerClass " " (keys ($external.annotations | default dict)) " " .Capabilities.KubeVersion.Version }}
{{- if and $external.enabled (ne (toString $external.serviceType) "ClusterIP") }}
  {{- if regexMatch "\\.aws/nlb|amazonaws\\.com/nlb|aws-load-balancer-" $hints }}amazon
  {{- else if regexMatch "networking\\.gke\\.io/|cloud\\.google\\.com/|-gke\\." $hints }}google
  {{- end }}
{{- end }}
{{- end }}

{{/* How many ports the external Service has in all, and how many of them for each storage node, as JSON. */}}
{{- define "chancery.externalPorts" -}}
{{- $fixed := 0 }}{{ $perNode := 0 }}
{{- range include "chancery.listeners" . | fromYamlArray }}
  {{- if .external }}{{ $fixed = add $fixed (include "chancery.registryScheme" $ | empty | ternary 1 2) }}{{ end }}
{{- end }}
{{- range include "chancery.brokerRanges" . | fromJsonArray }}
  {{- if .external }}{{ $perNode = add1 $perNode }}{{ end }}
{{- end -}}
{{ dict "all" (include "chancery.publishedNodes" . | fromJsonArray | len | mul $perNode | add $fixed) "perNode" $perNode | toJson }}
{{- end }}

{{/*
A warning if the security group of Amazon's load balancer exceeds the default quota, which an account may have raised. The AWS Load
Balancer Controller writes a rule for each port and source range, and the quota counts IPv4 and IPv6 separately.
*/}}
{{- define "chancery.securityGroupWarning" -}}
{{- $external := .Values.gateway.external }}{{ $annotations := $external.annotations | default dict }}
{{- $hasOwnGroup := get $annotations "service.beta.kubernetes.io/aws-load-balancer-security-groups" }}
{{- $hasNoGroup := eq (get $annotations "service.beta.kubernetes.io/aws-load-balancer-disable-nlb-sg") "true" }}
{{- if and (eq (include "chancery.loadBalancer" .) "amazon") (not $hasOwnGroup) (not $hasNoGroup) }}
  {{- $annotated := get $annotations "service.beta.kubernetes.io/load-balancer-source-ranges" | splitList "," | compact }}
  {{- $ipv4 := 0 }}{{ $ipv6 := 0 }}
  {{- range $external.sourceRanges | default $annotated }}
    {{- if contains ":" . }}{{ $ipv6 = add1 $ipv6 }}{{ else }}{{ $ipv4 = add1 $ipv4 }}{{ end }}
  {{- end }}
  {{- $ports := include "chancery.externalPorts" . | fromJson }}
  {{- $rules := max $ipv4 $ipv6 | mul $ports.all }}
  {{- if gt $rules 60 -}}
The load balancer's security group needs {{ $rules }} rules, for {{ $ports.all }} ports and {{ max $ipv4 $ipv6 }} source ranges, and Amazon's default quota is 60.
Beyond the quota, the load balancer is not created or gets no new port. Raise the quota, merge source ranges,
{{ if $ports.perNode }}set gateway.external.brokerHosts, {{ end }}or name a security group of your own, as values-eks.yaml shows.
  {{- end }}
{{- end }}
{{- end }}

{{/*
A warning if another number of storage nodes makes GKE delete the forwarding rule and create it again. An internal rule lists up to
five ports, and beyond that forwards all. An external one has the range from the lowest port to the highest. The chart adds no ports by
itself, because that upgrade would cause the same interruption.
*/}}
{{- define "chancery.forwardingRuleWarning" -}}
{{- $ports := include "chancery.externalPorts" . | fromJson }}
{{- if and (eq (include "chancery.loadBalancer" .) "google") $ports.perNode }}
  {{- $kind := pick .Values.gateway.external "annotations" "loadBalancerClass" | toJson }}
  {{- $isInternal := regexMatch "/load-balancer-type\":\"[Ii]nternal\"|/l4-regional-internal" $kind }}
  {{- if or (not $isInternal) (le (int $ports.all) 5) -}}
Changing storage.replicas changes the load balancer's ports. GKE then recreates its forwarding rule, which interrupts clients outside.
    {{- if $isInternal }}
Before they depend on it, raise gateway.brokerPorts.spare until the Service has six ports. It has {{ $ports.all }}.
    {{- else }}
Keep the sum of storage.replicas and gateway.brokerPorts.spare the same, or set gateway.external.brokerHosts before they depend on it.
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
