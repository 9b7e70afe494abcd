{{- include "ottla.checkValues" . }}
{{- include "ottla.checkUpgrade" . -}}
# Immutable, so that the API server refuses a change even if the manifests come from `helm template`. It describes the
# data on the volumes, so it outlives the release as they do.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ottla.name" . }}-identity
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
    ottla/identity: "true"
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data:
  {{- include "ottla.identity" . | nindent 2 }}
