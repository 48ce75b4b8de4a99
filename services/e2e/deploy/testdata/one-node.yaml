# One pod of each service, for a node with one emulated core. It goes with values-locked-down.yaml.
image: {pullPolicy: Never}
config:
  offsets.topic.num.partitions: 2
  transaction.state.log.num.partitions: 2
tls: {existingSecret: chancery-tls}
tenants:
  enabled: true
  list: [{name: acme, passwordSecret: acme-admin, config: {max.local.bytes: 100GiB}}]
storage: &one
  replicas: 1
  resources:
    requests: {cpu: 100m, memory: 256Mi}
coordinator: *one
controller:
  <<: *one
  readyDelaySeconds: 1
gateway:
  <<: *one
  config: {shutdown.delay.ms: 5000}
