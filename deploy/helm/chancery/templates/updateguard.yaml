{{- /*
With podManagementPolicy Parallel, Kubernetes deletes the highest outdated pod without looking at the lower ones, and disruption
budgets do not apply to updates. Only the API server can hold that back, also during a rollback, which renders no template.

Two policies are needed, because both read caches. The cache of pods misses one that was created a moment ago, which the
StatefulSet's count of ready pods covers. The cache of StatefulSets can freeze once all policies that use it have been deleted, so
a StatefulSet counts only if it has changed after the pod.
*/}}
{{- if include "chancery.guardsUpdates" . }}
{{- range $s := include "chancery.services" . | fromJson }}
{{- if $s.disks }}
{{- range $kind, $apiVersion := dict "Pod" "v1" "StatefulSet" "apps/v1" }}
{{- $name := printf "%s.%s.%s" (lower $kind) $s.fullName $.Release.Namespace }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{ toJson $s.selector }}
spec:
  # A fault of the policy itself must not make pods undeletable.
  failurePolicy: Ignore
  # The validation runs once for each of the service's objects of this kind.
  paramKind: {apiVersion: {{ $apiVersion }}, kind: {{ $kind }}}
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ quote $.Release.Namespace }}}}
    objectSelector: {matchLabels: {{ toJson $s.selector }}}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods]}
  matchConditions:
    # kubectl delete and the garbage collector name a propagation policy. The StatefulSet controller does not.
    - name: not-on-request
      expression: "!has(request.options.propagationPolicy)"
    - name: takes-a-ready-pod-away
      expression: >-
        !has(oldObject.metadata.deletionTimestamp) && has(oldObject.status.conditions) &&
        oldObject.status.conditions.exists(c, c.type == 'Ready' && c.status == 'True') &&
        !oldObject.status.conditions.exists(c, c.type == 'DisruptionTarget' && c.status == 'True')
  validations:
    - reason: Forbidden
      {{- if eq $kind "Pod" }}
      expression: >-
        params.metadata.name == oldObject.metadata.name ||
        !has(params.metadata.deletionTimestamp) && has(params.status.conditions) &&
        params.status.conditions.exists(c, c.type == 'Ready' && c.status == 'True')
      messageExpression: >-
        'waiting until ' + params.metadata.name + ' is ready; if it needs this update to recover, delete it with kubectl'
      {{- else }}
      expression: >-
        int(params.metadata.resourceVersion) < int(oldObject.metadata.resourceVersion) ||
        has(params.status.readyReplicas) && params.status.readyReplicas >= params.spec.replicas
      message: waiting until all pods are ready; if one needs this update to recover, delete it with kubectl
      {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{ toJson $s.selector }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  paramRef:
    namespace: {{ quote $.Release.Namespace }}
    selector: {matchLabels: {{ toJson $s.selector }}}
    parameterNotFoundAction: Allow
{{- end }}
{{- end }}
{{- end }}
{{- end }}
