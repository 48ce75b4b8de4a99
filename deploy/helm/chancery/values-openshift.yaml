# An example for OpenShift. Pass it after the values for your size and values-locked-down.yaml.
pods:
  # OpenShift chooses these ids from the project's range.
  securityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
networkPolicy:
  console:
    - namespaceSelector:
        matchLabels: {policy-group.network.openshift.io/ingress: ""}
  # This needs the monitoring of user-defined projects.
  monitoring:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: openshift-user-workload-monitoring}
tiering:
  egress: [{ports: [{port: 443}]}]
