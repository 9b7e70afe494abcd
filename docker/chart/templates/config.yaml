{{- range $pool := include "ottla.pools" . | fromJsonArray }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ottla.name" $ }}-{{ $pool.name }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    {{- include "ottla.labels" $ | nindent 4 }}
data:
  {{- range $index := until (int $pool.values.replicas) }}
  {{- $node := dict "root" $ "pool" $pool "isVoter" (lt $index (int $pool.voters)) "id" (add $pool.firstId $index) }}
  node-{{ $node.id }}.properties: |
    {{- include "ottla.serverProperties" $node | nindent 4 }}
  {{- end }}
  {{- if and $.Values.racks.enabled $pool.isBroker }}
  zone.properties: |
    # No node runs with this file. Checking it stops a pod without a zone, which would be a broker without a rack.
    process.roles=broker
    node.id=0
    controller.quorum.voters=1@localhost:9093
    controller.listener.names=CONTROLLER
    listeners=PLAINTEXT://localhost:9092
    config.providers=env,file
    config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
    config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
    # Fails if the label is missing.
    broker.rack=${file:/etc/pod/labels:topology.kubernetes.io/zone}
    # Fails if the label is empty, which broker.rack would allow.
    remote.log.metadata.manager.listener.name=${env:ZONE}
  {{- end }}
  admin.properties: |
    {{- include "ottla.adminProperties" $ | nindent 4 }}
{{- end }}
