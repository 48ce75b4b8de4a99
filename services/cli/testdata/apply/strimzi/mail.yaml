apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaTopic
metadata:
  name: mail-out
  labels: {strimzi.io/cluster: mail}
spec:
  topicName: mail_out
  partitions: 2
  config:
    retention.ms: 6.048e+08
---
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaTopic
metadata:
  name: mail-old
  annotations: {strimzi.io/managed: "false"}
spec: {partitions: 9}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: mailer}
spec:
  authentication: {type: scram-sha-512}
  quotas: {producerByteRate: 1048576}
  authorization:
    type: simple
    acls:
      - resource: {type: topic, name: mail_, patternType: prefix}
        operations: [Read, Write]
