# The options that the chart's own values files leave off.
image: {pullSecrets: [registry]}
tls: {listenerIssuerRef: {kind: ClusterIssuer, name: corporate}}
console:
  ingress: {enabled: true, host: console.example, path: /kafka, className: internal, tlsSecret: console, annotations: {team: data}}
schemaRegistry: {enabled: true}
networkPolicy:
  console: [{ipBlock: {cidr: 192.0.2.0/24}}]
monitoring: {labels: {release: prometheus}}
pods:
  labels: {team: data}
  annotations: {team: data}
  nodeSelector: {pool: kafka}
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - {weight: 1, preference: {matchExpressions: [{key: ssd, operator: Exists}]}}
  tolerations: [{key: kafka, operator: Exists}]
  priorityClassName: high
  env: [{name: TZ, value: UTC}]
  volumes: [{name: extra, emptyDir: {}}]
  volumeMounts: [{name: extra, mountPath: /extra}]
storage: {persistence: {storageClass: fast}}
gateway:
  external: {enabled: true, host: kafka.example, sourceRanges: [192.0.2.0/24], annotations: {team: data}}
  autoscaling:
    extraMetrics:
      - {type: Pods, pods: {metric: {name: chancery_gateway_connections}, target: {type: AverageValue, averageValue: 5k}}}
tiering:
  serviceAccountAnnotations: {role: segments}
  envFrom: [{secretRef: {name: store}}]
  egress: [{ports: [{port: 443}]}]
mirroring:
  enabled: true
  credentialsSecret: sources
  egress: [{ports: [{port: 9093}]}]
