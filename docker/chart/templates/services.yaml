# Gives each pod its name. Voters must find each other before any of them can be ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ottla.name" . }}-nodes
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "ottla.selector" . | nindent 4 }}
  ports:
    - { name: tcp-client, port: 9092 }
    - { name: tcp-controller, port: 9093 }
    - { name: tcp-internal, port: 9094 }
    - { name: http-metrics, port: 9404 }
---
# The bootstrap address of clients.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ottla.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
    app.kubernetes.io/component: bootstrap
spec:
  # A broker with one lagging replica is not ready, so that rollouts wait. All may be in that state, and still serve.
  publishNotReadyAddresses: true
  selector:
    {{- include "ottla.selector" . | nindent 4 }}
    app.kubernetes.io/component: broker
  ports:
    - { name: tcp-client, port: 9092 }
    {{- if (.Values.schemaRegistry).enabled }}
    # By name, so that an update that turns the registry on sends no requests to the pods without it.
    - { name: tcp-registry, port: 8081, targetPort: registry }
    {{- end }}
