tenants:
  initech: {super.users: "User:@initech/admin"}
topics:
  "@initech/dlq.jobs":
    configs: {errors.deadletterqueue.group.enable: true}
groups:
  "@initech/jobs": {errors.deadletterqueue.topic.name: "@initech/dlq.jobs"}
users:
  "@initech/admin": {password: {env: P}}
quotas:
  - {user: "@initech/admin", client-id: app, producer_byte_rate: 1MiB}
acls:
  - {principal: "@initech/shop", permission: deny, operations: write, topic: "@initech/*"}
