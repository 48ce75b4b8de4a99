# TLS everywhere, authentication, ACLs and network policies. Combine it with the values for your size.
# It needs the Secret chancery-auth, and cert-manager or tls.existingSecret: see docs/production/kubernetes.md.
config:
  auto.create.topics.enable: false
tls:
  enabled: true
auth:
  enabled: true
  existingSecret: chancery-auth
console:
  readOnly: true
  records: none
networkPolicy:
  enabled: true
  restrictEgress: true
  clients:
    - namespaceSelector:
        matchLabels: {chancery-client: "true"}
  monitoring:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
