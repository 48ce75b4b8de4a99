apiVersion: v2
name: chancery
description: A broker for Apache Kafka's protocol, split into services
type: application
version: 0.1.0
# Node ids come from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
keywords: [kafka, streaming]
