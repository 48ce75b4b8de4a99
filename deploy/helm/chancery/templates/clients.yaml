{{- range $gateway := include "chancery.servicesOf" (list $ "gateway") | fromJsonArray }}
{{- $own := dict }}{{ include "chancery.contextOf" (list $own $ $gateway) }}
{{- with $ := $own }}
---
apiVersion: v1
kind: Service
{{ include "chancery.metadata" (list $ (and .Pool (print "pool-" .Pool))) }}
{{- $version := .Capabilities.KubeVersion.Version }}
{{- $local := include "chancery.keepsClientsInZone" . }}
{{- if and $local (semverCompare "<1.31-0" $version) }}
  annotations: {service.kubernetes.io/topology-mode: Auto}
{{- end }}
spec:
  {{- if and $local (semverCompare ">=1.31-0" $version) }}
  trafficDistribution: {{ semverCompare ">=1.35-0" $version | ternary "PreferSameZone" "PreferClose" }}
  {{- end }}
  selector: {{ toJson $gateway.selector }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka, appProtocol: tcp}
    {{- if and .Values.console.enabled .Values.auth.enabled }}
    - {name: https-console, port: 9680, targetPort: console, appProtocol: https}
    {{- end }}
    {{- with include "chancery.registryScheme" . }}
    - {name: schemas, port: 9681, targetPort: schemas, appProtocol: {{ . }}}
    {{- end }}
    {{- if (.Values.tenants).enabled }}
    - {name: tenants, port: 9095, targetPort: tenants, appProtocol: tcp}
    {{- with include "chancery.registryScheme" . }}
    - {name: tenant-schemas, port: 9683, targetPort: ten-schemas, appProtocol: {{ . }}}
    {{- end }}
    {{- end }}
    {{- include "chancery.brokerServicePorts" (list $ false) }}
{{- with $gateway.external }}
{{- if .enabled }}
---
apiVersion: v1
kind: Service
{{ include "chancery.metadata" (list $ (list "external" $.Pool | compact | join "-")) }}
  annotations: {{ toJson .annotations }}
spec:
  {{- if ne (toString .serviceType) "ClusterIP" }}
  type: LoadBalancer
  {{- with .loadBalancerClass }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  {{- /* Keeps the clients' addresses for ACLs, quotas and network policies. */}}
  externalTrafficPolicy: Local
  loadBalancerSourceRanges: {{ toJson .sourceRanges }}
  {{- end }}
  selector: {{ toJson $gateway.selector }}
  ports:
    - {name: kafka, port: {{ .port }}, targetPort: external}
    {{- if include "chancery.registryScheme" $ }}
    - {name: schemas, port: 9681, targetPort: ext-schemas}
    {{- end }}
    {{- if ($.Values.tenants).enabled }}
    - {name: tenants, port: 9095, targetPort: ext-tenants}
    {{- if include "chancery.registryScheme" $ }}
    - {name: tenant-schemas, port: 9683, targetPort: ext-ten-schemas}
    {{- end }}
    {{- end }}
    {{- include "chancery.brokerServicePorts" (list $ true) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.console.ingress }}
{{- if .enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
{{ include "chancery.metadata" (list $ "console") }}
  annotations: {{ toJson .annotations }}
spec:
  {{- with .className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - hosts: [{{ .host }}]
      secretName: {{ quote .tlsSecret }}
  rules:
    - host: {{ .host }}
      http:
        paths:
          - path: {{ .path | default "/" }}
            pathType: Prefix
            backend:
              service: {name: {{ include "chancery.name" $ }}, port: {name: https-console}}
{{- end }}
{{- end }}
