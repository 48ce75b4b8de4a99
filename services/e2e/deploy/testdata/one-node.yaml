# One pod of each service, for a node with one emulated core. It goes with values-locked-down.yaml.
image: {pullPolicy: Never}
config:
  offsets.topic.num.partitions: 2
  transaction.state.log.num.partitions: 2
  rlmm.config.remote.log.metadata.topic.num.partitions: 2
  recovery.points.interval.ms: 5000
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
recovery: {enabled: true, existingSecret: chancery-recovery}
tiering:
  <<: *one
  enabled: true
  cacheVolume: {enabled: true}
  volumes: [{name: store, persistentVolumeClaim: {claimName: store}}]
  volumeMounts: [{name: store, mountPath: /store}]
  config:
    remote.log.storage.manager.class.name: dir
    rsm.config.dir.path: /store/objects
