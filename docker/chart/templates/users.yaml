{{- if and .Values.scram.users (not .Values.maintenance) -}}
# Not `format --add-scram`: that works only for a new cluster, and not with a comma in the password. Not a hook either,
# so that Helm does not wait for the cluster. A Job is immutable and runs once, so each upgrade gives it a new name.
{{- $run := list .Release.Revision .Chart.Version .Values | toJson | sha256sum | trunc 8 }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "ottla.name" . }}-users-{{ $run }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
spec:
  # The containers fail until the cluster is up.
  backoffLimit: 1000
  template:
    metadata:
      # Not the nodes' labels, which the Services and the disruption budget select.
      labels:
        app.kubernetes.io/name: ottla-users
        app.kubernetes.io/instance: {{ quote .Release.Name }}
    spec:
      {{- include "ottla.pod" . | nindent 6 }}
      restartPolicy: OnFailure
      nodeSelector: {{ toJson .Values.brokers.nodeSelector }}
      tolerations: {{ toJson .Values.brokers.tolerations }}
      containers:
        {{- range $index, $user := .Values.scram.users }}
        - name: user-{{ $index }}
          {{- include "ottla.container" $ | nindent 10 }}
          args:
            - user
            - set
            - {{ quote $user.name }}
            - --password-env=PASSWORD
            - --bootstrap-server={{ include "ottla.adminAddress" $ }}
            - --command-config=/etc/ottla/admin.properties
          env:
            - name: PASSWORD
              valueFrom:
                secretKeyRef: { name: {{ quote $user.secret }}, key: {{ $user.key | default "password" | quote }} }
          resources:
            requests: { cpu: 10m, memory: 32Mi }
            limits: { memory: 128Mi }
          volumeMounts:
            - { name: config, mountPath: /etc/ottla, readOnly: true }
            - { name: tls, mountPath: /etc/tls, readOnly: true }
        {{- end }}
      volumes:
        - name: config
          configMap: { name: {{ include "ottla.name" . }}-broker }
        - {{ include "ottla.tlsVolume" . | indent 10 | trim }}
{{- end }}
