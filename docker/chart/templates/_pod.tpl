{{/* What the pods of the nodes and of the Jobs share. */}}

{{- define "ottla.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  seccompProfile: { type: RuntimeDefault }
  # Otherwise the kubelet visits every segment file at each start.
  fsGroupChangePolicy: OnRootMismatch
  {{- range $key, $id := .Values.podSecurityContext }}
  {{- if $id }}
  {{ $key }}: {{ int64 $id }}
  {{- end }}
  {{- end }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "ottla.container" -}}
image: {{ quote .Values.image }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{- define "ottla.tlsVolume" -}}
name: tls
secret:
  secretName: {{ quote .Values.tls.secret }}
  # 0440 in octal: the pod's fsGroup may read the key.
  defaultMode: 288
{{- end }}

{{/* What the containers of a node share. Takes a dict with `root` and `pool`. */}}
{{- define "ottla.nodeContainer" -}}
{{- $identity := printf "%s-identity" (include "ottla.name" .root) }}
{{- $hasRack := and .root.Values.racks.enabled .pool.isBroker -}}
{{ include "ottla.container" .root }}
resources: {{ toJson .pool.values.resources }}
env:
  - name: POD_NAME
    valueFrom: { fieldRef: { fieldPath: metadata.name } }
  - name: NODE_ID
    valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
  - name: CLUSTER_ID
    valueFrom: { configMapKeyRef: { name: {{ $identity }}, key: clusterId } }
  - name: VOTERS
    valueFrom: { configMapKeyRef: { name: {{ $identity }}, key: voters } }
  {{- if $hasRack }}
  - name: ZONE
    valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
  {{- end }}
  {{- range $variable, $from := .root.Values.secretEnv }}
  - name: {{ quote $variable }}
    valueFrom: { secretKeyRef: { name: {{ quote $from.secret }}, key: {{ quote $from.key }} } }
  {{- end }}
volumeMounts:
  - { name: data, mountPath: /data }
  - { name: files, mountPath: /etc/ottla, readOnly: true }
  - { name: nodes, subPathExpr: node-$(NODE_ID), mountPath: /etc/node/own.properties, readOnly: true }
  {{- if .root.Values.tls.secret }}
  - { name: tls, mountPath: /etc/tls, readOnly: true }
  {{- end }}
  {{- if $hasRack }}
  - { name: pod, mountPath: /etc/pod, readOnly: true }
  {{- end }}
  {{- range $index, $secret := .root.Values.secretFiles }}
  - { name: secret-{{ $index }}, mountPath: /etc/secrets/{{ $secret }}, readOnly: true }
  {{- end }}
{{- end }}
