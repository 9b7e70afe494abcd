apiVersion: v2
name: ottla
description: A cluster of Ottla, a broker that speaks Apache Kafka's protocol
type: application
version: 0.7.0
# A node takes its id from the pod's index label, which Kubernetes sets since 1.28.
kubeVersion: ">=1.28.0-0"
