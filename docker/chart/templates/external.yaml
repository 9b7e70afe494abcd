{{- if (.Values.external).enabled }}
{{- $external := .Values.external }}
{{- range $id := until (int .Values.brokers.replicas) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ottla.name" $ }}-external-{{ $id }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    {{- include "ottla.labels" $ | nindent 4 }}
    app.kubernetes.io/component: external
  annotations: {{ $external.annotations | default dict | toJson | replace "{id}" (toString $id) }}
spec:
  type: {{ $external.type }}
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  # A broker may lead partitions before it is back in all its ISRs.
  publishNotReadyAddresses: true
  selector:
    {{- include "ottla.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ include "ottla.name" $ }}-broker-{{ $id }}
  ports:
    - name: tcp-external
      port: {{ $external.port }}
      targetPort: external
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.firstNodePort $id }}
      {{- end }}
{{- end }}
{{- end }}
