{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "ottla.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- $more := .Values.serviceMonitor.labels | default dict }}
    {{- merge (include "ottla.labels" . | fromYaml) $more | toYaml | nindent 4 }}
spec:
  # The alerts in docs/monitoring expect job="ottla".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "ottla.selector" . | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: http-metrics
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      {{- with .Values.serviceMonitor.cluster }}
      relabelings:
        - { action: replace, targetLabel: cluster, replacement: {{ quote . }} }
      {{- end }}
{{- end }}
