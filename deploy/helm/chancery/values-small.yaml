# The smallest cluster that survives the loss of any one pod.
controller:
  persistence: {size: 4Gi}
  resources:
    requests: {cpu: 100m, memory: 128Mi}
storage:
  persistence: {size: 20Gi}
  resources:
    requests: {cpu: 200m, memory: 512Mi}
coordinator:
  resources:
    requests: {cpu: 50m, memory: 128Mi}
gateway:
  resources:
    requests: {cpu: 200m, memory: 256Mi}
  config:
    queued.max.request.bytes: 134217728
