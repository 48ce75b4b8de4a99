# docs/production/kubernetes.md explains these values by topic.

image:
  # The name that "make dist" gives the image. Push it to your registry and name that here.
  repository: localhost/chancery
  # Empty means the chart's version for the default repository, and "latest" for any other.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Settings of all processes, such as "log.retention.hours: 72". They override the chart's own.
config: {}

# Holds an upgrade or rollback back while a controller or storage node is not ready. It needs Kubernetes 1.30, and permission to
# create ValidatingAdmissionPolicies and their bindings.
updateGuard: true

network:
  clusterDomain: cluster.local
  # The family of the pods' primary addresses: IPv4 or IPv6.
  ipFamily: IPv4
  # Listen on the pod's address only, which shuts out kubectl port-forward.
  bindToPodIP: false

zones:
  # Spread pods evenly over zones, and make each pod's zone its broker.rack.
  # Before Kubernetes 1.35, racks need the feature gate PodTopologyLabelsAdmission.
  enabled: false
  # Send clients to a gateway in their own zone. Each zone should then have a gateway, and with tiering a tiering instance.
  localGateways: true
  # The number of zones. Controllers and storage nodes then wait for a node in each, instead of filling the zones that have nodes.
  count: 0

tls:
  # TLS for clients, and mutual TLS between services. Without it, an authorizer in config needs "cluster.ssl.mode: plaintext" there.
  enabled: false
  # A Secret with the files of "chancery certs". If empty, cert-manager issues the certificates.
  existingSecret: ""
  # The cert-manager issuer of the certificate that clients see, such as {kind: ClusterIssuer, name: corporate}.
  # If empty, the release's own CA.
  listenerIssuerRef: {}
  # The issuer of a second certificate, which has only gateway.external.host. This one can be public, such as Let's Encrypt.
  externalIssuerRef: {}

auth:
  # SCRAM authentication and ACLs. Requires tls.enabled.
  enabled: false
  # A Secret with the keys scram-users, console-secret for the console, and admin-password for the chart's Jobs.
  existingSecret: ""
  superUsers: ["User:admin"]

tenants:
  # A listener that all tenants share, on port 9095 of the clients' Service and of gateway.external's. Requires auth.enabled.
  enabled: false
  # Tenants that each installation and upgrade creates or updates. The Secret has the first super user's password, in the key "password".
  # Such as [{name: acme, user: admin, passwordSecret: acme-admin, config: {max.local.bytes: 100GiB}}].
  list: []

console:
  # On each gateway's port 9680: for kubectl port-forward, or with auth.enabled over HTTPS behind a Service.
  enabled: true
  readOnly: false
  # all, keys or none
  records: all
  ingress:
    # Requires auth.enabled. The ingress controller must use HTTPS towards the pods.
    enabled: false
    host: ""
    # Such as /kafka, to share the host with other tools.
    path: /
    className: ""
    tlsSecret: ""
    annotations: {}

schemaRegistry:
  # On port 9681 of the clients' Service, and of gateway.external's, with the TLS and the authentication of their Kafka listeners.
  enabled: false

recovery:
  # Recovery points in the bucket of tiering.config, from which a topic or the whole cluster comes back. Requires tiering.enabled.
  enabled: false
  # A Secret whose key "keys" has the keys that encrypt the metadata. Only controllers get it. Keep a copy outside this cluster.
  existingSecret: ""
  restore:
    # A new release restores the cluster from the bucket. Its controllers then reach the store as tiering does: they get its
    # rsm.config settings, env, envFrom and egress. Set this to false again when the restore is confirmed.
    enabled: false
    # A time such as "2026-03-01T12:00:00Z". If empty, the newest point.
    at: ""
    # Only check the point, in a Job, and start no service.
    preview: false

networkPolicy:
  enabled: false
  # NetworkPolicy peers that may reach the Kafka listeners and the schema registry, the console, and the admin ports.
  # An empty list admits nobody.
  clients: [{podSelector: {}}]
  console: []
  monitoring: []
  # Further peers, which may reach only the tenants' ports.
  tenants: []
  # Limit outgoing traffic to the release's own pods, DNS, and each service's "egress" rules.
  restrictEgress: false

monitoring:
  enabled: true
  # operator: ServiceMonitors and a PrometheusRule, if the cluster has the Prometheus Operator's types.
  # google or azure: the types of that cloud's managed Prometheus.
  provider: operator
  # With google, where the collectors run. They may reach the admin ports and read the monitor's certificate.
  # In Autopilot it is gke-gmp-system.
  collectorNamespace: gmp-system
  interval: 30s
  # Labels by which your Prometheus selects them.
  labels: {}
  alerts: true
  # Recording rules that store metrics under Apache Kafka's names, for dashboards and alerts that you already have.
  kafkaNames: false
  dashboard:
    # A ConfigMap for Grafana's dashboard sidecar.
    enabled: false
    labels: {grafana_dashboard: "1"}

# Defaults for all services. The same key in a service's section below replaces the default.
pods:
  # Overrides image.tag, to upgrade one service at a time.
  imageTag: ""
  # Never schedule two pods of a service on one node. Otherwise that is only a preference.
  onePerNode: false
  nodeSelector: {}
  nodeAffinity: {}
  tolerations: []
  priorityClassName: ""
  labels: {}
  annotations: {}
  serviceAccountAnnotations: {}
  env: []
  envFrom: []
  volumes: []
  volumeMounts: []
  egress: []
  securityContext:
    runAsNonRoot: true
    runAsUser: 10001
    runAsGroup: 10001
    fsGroup: 10001
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}

controller:
  # 1, 3 or 5. Fixed at installation.
  replicas: 3
  # Must exceed the cluster's DNS cache time. Otherwise a rolling update can change all controllers' addresses
  # before the other services resolve the first new one.
  readyDelaySeconds: 35
  persistence: {size: 10Gi, storageClass: ""}
  resources:
    requests: {cpu: 250m, memory: 512Mi}
  config: {}

storage:
  replicas: 3
  # A Job empties the nodes that a lower "replicas" removes. allowScaleDown leaves it out, and confirms that they are empty.
  allowScaleDown: false
  resizeJob:
    # Trust the image's public CAs instead of the one in the listener's Secret.
    systemCAs: false
    # If empty, those of a gateway if that has limits, and else small requests.
    resources: {}
  # /readyz only for images that predate /readyz/replicas.
  readinessPath: /readyz/replicas
  # Each pod gets "disks" volumes of this size.
  persistence: {size: 100Gi, storageClass: "", disks: 1}
  resources:
    requests: {cpu: "1", memory: 2Gi}
  config: {}

coordinator:
  replicas: 2
  resources:
    requests: {cpu: 250m, memory: 256Mi}
  config: {}

gateway:
  # With autoscaling, the minimum.
  replicas: 2
  autoscaling:
    enabled: false
    maxReplicas: 10
    # Of resources.requests.cpu.
    targetCPUPercent: 60
    # Remove at most one pod in this time, and only after the load has been low for as long.
    scaleDownSeconds: 600
    extraMetrics: []
  brokerPorts:
    # Each storage node has a port of its own on every listener, which any gateway serves. Clients then see an ordinary Kafka cluster.
    # Turn it on for a new release. It is off so that no upgrade changes an address.
    enabled: false
    # The port of storage node 0 on each listener. Node N has that port plus N, on the Service and on the pods.
    first: {internal: 9200, external: 9300, tenants: 9400, externalTenants: 9500}
    # The length of these ranges. Raising it restarts the gateways, and moves no port.
    maxNodes: 50
    # The Services also get ports for this many future nodes, for a load balancer that takes minutes to open one.
    spare: 0
  external:
    # A second listener behind a LoadBalancer Service, for clients outside Kubernetes.
    enabled: false
    # The DNS name under which they reach the load balancer.
    host: ""
    port: 9094
    # Storage node N is bN.HOST on that one port, in place of brokerPorts. Requires tls.enabled, and *.HOST in DNS.
    brokerHosts: false
    # ClusterIP, if an ingress of your own passes TLS through to this Service.
    serviceType: LoadBalancer
    annotations: {}
    sourceRanges: []
    # Such as service.k8s.aws/nlb. Kubernetes lets you set it only on a new Service.
    loadBalancerClass: ""
    # How long a new gateway is ready before it replaces an old one. The load balancer must have registered it by then.
    minReadySeconds: 30
    # Confirms that the listener may be open to anyone, without auth.enabled.
    allowAnonymous: false
  resources:
    requests: {cpu: "1", memory: 1Gi}
  config: {}

# Storage nodes and gateways that serve only the tenants assigned to them. A pool has the sections that it names, and inherits what it
# leaves out from those above. firstId is the id of its first storage node, and never changes.
# Such as {gold: {storage: {replicas: 3, firstId: 20}, gateway: {replicas: 2}}}.
pools: {}

tiering:
  enabled: false
  replicas: 2
  # A disk cache; 0 turns it off. It is on the node's own disk, and requested as ephemeral-storage.
  cacheGiB: 10
  # Room beside the cache for compacting tiered topics: 4 for each of remote.log.compaction.threads. Without such topics, 0 will do.
  scratchGiB: 8
  # Put both on a volume instead, which is deleted with its pod.
  cacheVolume: {enabled: false, storageClass: ""}
  resources:
    requests: {cpu: 500m, memory: 1Gi}
  # rsm.config.bucket and the store's other settings.
  config: {}

mirroring:
  # Needed only for links to other clusters.
  enabled: false
  replicas: 2
  # A Secret with a key NAME.properties for each link's --credentials, and the files that those name. Only these pods get it, in
  # /etc/chancery/credentials.
  credentialsSecret: ""
  resources:
    requests: {cpu: 500m, memory: 512Mi}
  config: {}
