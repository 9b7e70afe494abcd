{{- /* `helm upgrade --reuse-values` does not add the defaults of a newer chart, so only `false` turns the hook off. */}}
{{- if and .Values.config (ne (toString .Values.checkConfig) "false") (not .Values.maintenance) -}}
# Refuses an invalid `config` before any pod is created or replaced. Each pod keeps its settings, and a rolling update
# waits for a quorum, so a correction would never reach the pods of a cluster that was installed with a typo.
# At an installation, this Job runs before the chart's other objects exist. It must not need any of them.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "ottla.name" . }}-check-config
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  # A failed Job stays for a day, so that its log can be read.
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      # Not the nodes' labels, which the Services and the disruption budget select.
      labels:
        app.kubernetes.io/name: ottla-check-config
        app.kubernetes.io/instance: {{ quote .Release.Name }}
        # The Job needs no network, and would never end beside the proxy of a service mesh.
        sidecar.istio.io/inject: "false"
      annotations:
        linkerd.io/inject: disabled
    spec:
      {{- include "ottla.pod" . | nindent 6 }}
      restartPolicy: Never
      nodeSelector: {{ toJson .Values.brokers.nodeSelector }}
      tolerations: {{ toJson .Values.brokers.tolerations }}
      containers:
        {{- range $pool := include "ottla.pools" . | fromJsonArray }}
        {{- $own := include "ottla.ownValues" (dict "root" $ "pool" $pool "id" $pool.firstId) | fromYaml }}
        {{- $settings := include "ottla.serverProperties" (dict "root" $ "pool" $pool "own" $own) }}
        # Checks the settings of the pool's first node.
        - name: {{ $pool.name }}
          args: [check-values]
          {{- include "ottla.container" $ | nindent 10 }}
          env:
            - { name: NODE_ID, value: {{ quote $pool.firstId }} }
            - { name: POD_NAME, value: {{ include "ottla.name" $ }}-{{ $pool.name }}-{{ $pool.firstId }} }
            - { name: VOTERS, value: {{ (include "ottla.identity" $ | fromYaml).voters | quote }} }
            - { name: ZONE, value: any-zone }
            # Kubernetes turns each $$ back into $. It would otherwise replace $(NAME) in a value.
            - name: OTTLA_SETTINGS
              value: {{ $settings | replace "$" "$$" | toJson }}
          resources:
            requests: { cpu: 10m, memory: 32Mi }
            limits: { memory: 128Mi }
        {{- end }}
{{- end }}
