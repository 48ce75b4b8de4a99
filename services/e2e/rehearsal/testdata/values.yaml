# What an operator adds to values-locked-down.yaml for tenants, schemas and recovery points.
config:
  # All nodes share one disk, which no move can relieve.
  balancer.disk.high.percent: 100
  balancer.disk.low.percent: 100
  balancer.disk.forecast.ms: 0
  # Pods cannot hand files to each other.
  fetch.file.passing.enable: false
network:
  bindToPodIP: true
networkPolicy:
  enabled: false
  restrictEgress: false
tls:
  existingSecret: chancery-tls
schemaRegistry:
  enabled: true
recovery:
  enabled: true
  existingSecret: chancery-recovery
storage:
  # With three replicas, a drain needs a fourth node.
  replicas: 4
gateway:
  external: {enabled: true, host: localhost}
  config:
    tenant.listener.names: EXTERNAL
tiering:
  enabled: true
  # The instances share one disk with everything else.
  cacheGiB: 1
  config:
    rsm.config.region: us-east-1
    rsm.config.bucket: rehearsal
    rsm.config.endpoint: ${env:STORE_ENDPOINT}
    rsm.config.access.key: ${env:STORE_USER}
    rsm.config.secret.key: ${env:STORE_PASSWORD}
