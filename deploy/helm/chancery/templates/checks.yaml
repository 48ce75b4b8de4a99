{{- /* Refuses what values.schema.json cannot express. Renders nothing. */}}
{{- $v := .Values }}
{{- $services := include "chancery.services" . | fromJson }}

{{- /* A StatefulSet's name and revision hash must fit into a label. */}}
{{- if gt (len $services.controller.fullName) 52 }}
  {{- fail (printf "the release name is too long: %s must have at most 52 characters" $services.controller.fullName) }}
{{- end }}

{{- $known := printf "^(%s)$" (.Files.Lines "files/config-keys.txt" | rest | compact | join "|" | replace "." "\\." | replace "*" "\\S+") }}
{{- range $s := $services }}
  {{- range $key, $value := merge (dict) ($s.ownConfig | default dict) $v.config }}
    {{- if not (regexMatch $known $key) }}
      {{- $advice := "the chart's files/config-keys.txt lists the valid ones" }}
      {{- with include "chancery.nearestKey" (list $ $key) }}{{ $advice = printf "did you mean %s?" . }}{{ end }}
      {{- fail (printf "%sconfig: unknown key %s; %s" (hasKey $v.config $key | ternary "" (print $s.section ".")) $key $advice) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- if and $v.auth.enabled (not (and $v.tls.enabled $v.auth.existingSecret)) }}
  {{- fail "auth.enabled requires tls.enabled and auth.existingSecret" }}
{{- end }}
{{- /* The process would refuse these settings at its start. */}}
{{- range $s := $services }}
  {{- $settings := include "chancery.settings" (list $ $s) | fromJson }}
  {{- $hasCertificate := get $settings "cluster.ssl.keystore.location" }}
  {{- $isAsked := eq (get $settings "cluster.ssl.mode") "plaintext" }}
  {{- if and $isAsked $hasCertificate }}
    {{- fail "cluster.ssl.mode: plaintext would leave the services' certificates unused; remove it, or turn tls.enabled off" }}
  {{- else if and (get $settings "authorizer.class.name") (not (or $hasCertificate $isAsked)) }}
    {{- fail (printf "%s has authorizer.class.name, but anyone who reaches the services' ports would bypass it; set tls.enabled, or add cluster.ssl.mode: plaintext to config if a service mesh or network policies admit only the services" $s.name) }}
  {{- end }}
{{- end }}
{{- if and $v.console.ingress.enabled (not (and $v.console.enabled $v.auth.enabled $v.console.ingress.host)) }}
  {{- fail "console.ingress.enabled requires console.enabled, auth.enabled and console.ingress.host" }}
{{- end }}
{{- if and $v.tls.externalIssuerRef (or (not $v.tls.enabled) $v.tls.existingSecret) }}
  {{- fail "tls.externalIssuerRef requires tls.enabled, and cert-manager instead of tls.existingSecret" }}
{{- end }}
{{- if and $v.tls.externalIssuerRef (not $v.tls.externalIssuerRef.name) }}
  {{- fail "tls.externalIssuerRef requires the issuer's name" }}
{{- end }}
{{- with $v.tenants }}
  {{- if and .enabled (not $v.auth.enabled) }}
    {{- fail "tenants.enabled requires auth.enabled" }}
  {{- else if and .list (not .enabled) }}
    {{- fail "tenants.list requires tenants.enabled" }}
  {{- end }}
  {{- $names := list }}
  {{- range .list }}
    {{- if has .name $names }}{{ fail (printf "tenants.list has %s twice" .name) }}{{ end }}
    {{- $names = append $names .name }}
  {{- end }}
{{- end }}
{{- include "chancery.checkPools" . }}
{{- range $gateway := include "chancery.servicesOf" (list $ "gateway") | fromJsonArray }}
  {{- $own := dict }}{{ include "chancery.contextOf" (list $own $ $gateway) }}{{ $ := $own }}
  {{- with $.Values.gateway.external }}
    {{- if and .enabled (not .host) }}
      {{- fail (print $.Where "gateway.external.enabled requires gateway.external.host, the DNS name of the load balancer") }}
    {{- else if and .enabled (not $v.auth.enabled) (not .allowAnonymous) }}
      {{- fail (print $.Where "gateway.external would give all permissions to anyone who reaches it; set auth.enabled or gateway.external.allowAnonymous") }}
    {{- else if and .enabled (eq (int .port) 9681) (include "chancery.registryScheme" $) }}
      {{- fail (print $.Where "gateway.external.port is 9681, which the schema registry has on that Service; choose another") }}
    {{- else if and .enabled ($v.tenants).enabled (has (int .port) (list 9095 9683)) }}
      {{- fail (print $.Where "gateway.external.port is one that the tenants have on that Service; choose another") }}
    {{- end }}
  {{- end }}
  {{- include "chancery.checkBrokers" $ }}
  {{- with $.Values.gateway }}
    {{- if and .autoscaling.enabled (or (not ((.resources).requests).cpu) (gt (int .replicas) (int .autoscaling.maxReplicas))) }}
      {{- fail (print $.Where "gateway.autoscaling requires gateway.resources.requests.cpu, and maxReplicas of at least gateway.replicas") }}
    {{- end }}
  {{- end }}
{{- end }}
{{- with $services.tiering }}
  {{- $settings := include "chancery.settings" (list $ .) | fromJson }}
  {{- if ne (get $settings "remote.log.storage.manager.class.name") "dir" }}
    {{- if not (get $settings "rsm.config.bucket") }}
      {{- fail "tiering.enabled requires rsm.config.bucket in tiering.config" }}
    {{- else if and $v.networkPolicy.enabled $v.networkPolicy.restrictEgress (not .egress) }}
      {{- fail "networkPolicy.restrictEgress would block the object store; allow it in tiering.egress, such as [{ports: [{port: 443}]}], and allow the source of its credentials, as values-eks.yaml does for EKS Pod Identity on port 80" }}
    {{- end }}
  {{- end }}
{{- end }}
{{- with $v.recovery }}
  {{- if and .enabled (not (and $v.tiering.enabled .existingSecret)) }}
    {{- fail "recovery.enabled requires tiering.enabled and recovery.existingSecret" }}
  {{- else if and (.restore).enabled (not .enabled) }}
    {{- fail "recovery.restore.enabled requires recovery.enabled" }}
  {{- else if and (.restore).preview (not .restore.enabled) }}
    {{- fail "recovery.restore.preview requires recovery.restore.enabled" }}
  {{- end }}
{{- end }}
{{- with $services.mirroring }}
  {{- if not .replicas }}
    {{- fail "mirroring.replicas is missing, as after --reuse-values from an older chart; use --reset-then-reuse-values" }}
  {{- else if and $v.networkPolicy.enabled $v.networkPolicy.restrictEgress (not .egress) }}
    {{- fail "networkPolicy.restrictEgress would block the links' sources; allow them in mirroring.egress, such as [{ports: [{port: 9093}]}]" }}
  {{- end }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $services.controller.fullName }}
  {{- if include "chancery.previewsRestore" $ }}
    {{- fail "recovery.restore.preview would stop this running cluster; install it as a new release" }}
  {{- end }}
  {{- if and .spec.replicas (ne (int .spec.replicas) (int $v.controller.replicas)) }}
    {{- fail (printf "controller.replicas must stay %d: the quorum's voters were fixed at installation" (int .spec.replicas)) }}
  {{- end }}
{{- end }}
