{{- range $pool := include "ottla.pools" . | fromJsonArray }}
{{- $context := dict "root" $ "pool" $pool }}
---
# The roles and addresses of each node. Other data gives this ConfigMap another name, so no pod's values ever change.
# Helm keeps the old ConfigMap, because the pods that an upgrade has not replaced yet still need it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ottla.nodesName" $context }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    {{- include "ottla.labels" $ | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data:
  {{- include "ottla.nodesData" $context | trim | nindent 2 }}
{{- end }}
