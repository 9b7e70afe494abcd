{{- /* The Job that sets passwords reads this ConfigMap. The nodes do not; see _files.tpl. */ -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ottla.name" . }}-broker
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
data:
  admin.properties: |
    {{- include "ottla.adminProperties" . | nindent 4 }}
