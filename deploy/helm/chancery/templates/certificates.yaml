{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- $name := include "chancery.name" . }}
{{- /* Each release has its own CA, because any certificate with a role's name gets that role's rights. */ -}}
apiVersion: cert-manager.io/v1
kind: Issuer
{{ include "chancery.metadata" (list $ "self-signed") }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "chancery.metadata" (list $ "ca") }}
spec:
  isCA: true
  commonName: {{ $name }}-ca
  secretName: {{ $name }}-ca
  duration: 87600h
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
  issuerRef: {name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
{{ include "chancery.metadata" (list $ "ca") }}
spec:
  ca: {secretName: {{ $name }}-ca}
{{- $roles := list "listener" "admin" "monitor" }}
{{- range include "chancery.services" . | fromJson }}{{ $roles = append $roles .command }}{{ end }}
{{- /* The gateways of all pools share their certificates. */}}
{{- $hosts := list }}{{ $externalNames := list }}
{{- range include "chancery.servicesOf" (list $ "gateway") | fromJsonArray }}
  {{- $own := dict }}{{ include "chancery.contextOf" (list $own $ .) }}
  {{- $hosts = append $hosts (include "chancery.host" $own) }}
  {{- if .external.enabled }}{{ $externalNames = concat $externalNames (include "chancery.externalNames" $own | fromJsonArray) }}{{ end }}
  {{- if include "chancery.hasExternalCertificate" $own }}{{ $roles = append $roles "external" }}{{ end }}
{{- end }}
{{- range $role := uniq $roles }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "chancery.metadata" (list $ $role) }}
spec:
  secretName: {{ (include "chancery.certificate" (list $ $role) | fromJson).secret }}
  privateKey: {algorithm: ECDSA, encoding: PKCS8, rotationPolicy: Always}
  additionalOutputFormats: [{type: CombinedPEM}]
  {{- if eq $role "listener" }}
  commonName: {{ $name }}
  dnsNames:
    {{- range $hosts }}
    {{- $service := splitList "." . | first }}
    - {{ $service }}
    - {{ $service }}.{{ $.Release.Namespace }}.svc
    - {{ . }}
    {{- end }}
    {{- with $externalNames }}{{ toYaml . | nindent 4 }}{{ end }}
  usages: [digital signature, server auth]
  issuerRef: {{ $.Values.tls.listenerIssuerRef | default (dict "name" (print $name "-ca")) | toJson }}
  {{- else if eq $role "external" }}
  {{- /* A public issuer refuses names inside the cluster. */}}
  dnsNames: {{ toJson $externalNames }}
  usages: [digital signature, server auth]
  issuerRef: {{ toJson $.Values.tls.externalIssuerRef }}
  {{- else }}
  commonName: {{ $role }}.chancery
  {{- /* Google's collector expects one name of all services. Those of "chancery certs" have localhost too. */}}
  dnsNames: [{{ $role }}.chancery{{ if eq (include "chancery.monitoring" $) "google" }}, localhost{{ end }}]
  usages: [digital signature, server auth, client auth]
  issuerRef: {name: {{ $name }}-ca}
  {{- end }}
{{- end }}
{{- end }}
