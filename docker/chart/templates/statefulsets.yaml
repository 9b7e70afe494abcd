{{- $name := include "ottla.name" . }}
{{- $config := "--config=/etc/ottla/server.properties" }}
{{- range $pool := include "ottla.pools" . | fromJsonArray }}
{{- $context := dict "root" $ "pool" $pool }}
{{- $selector := include "ottla.selector" $ | fromYaml | merge (dict "app.kubernetes.io/component" $pool.name) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-{{ $pool.name }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    {{- include "ottla.labels" $ | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ $pool.values.replicas }}
  ordinals: { start: {{ $pool.firstId }} }
  # No voter is ready before a majority runs, so an ordered start would never get past the first pod. Updates still
  # replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  selector:
    matchLabels: {{ toJson $selector }}
  template:
    metadata:
      labels:
        {{- merge (dict) $selector ($.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: ottla
        {{- include "ottla.fileAnnotations" $context | nindent 8 }}
        {{- if and $.Values.tls.secret (not $.Values.tls.combinedPem) }}
        {{- $secret := lookup "v1" "Secret" $.Release.Namespace $.Values.tls.secret }}
        checksum/certificate: {{ dig "data" "tls.crt" "" $secret | sha256sum | quote }}
        {{- end }}
        {{- with $.Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "ottla.pod" $ | nindent 6 }}
      {{- if or ($.Values.serviceAccount).create ($.Values.serviceAccount).name }}
      serviceAccountName: {{ $.Values.serviceAccount.name | default $name | quote }}
      {{- end }}
      terminationGracePeriodSeconds: {{ int64 $.Values.terminationGracePeriodSeconds }}
      nodeSelector: {{ toJson $pool.values.nodeSelector }}
      tolerations: {{ toJson $pool.values.tolerations }}
      {{- $sameHost := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $selector) }}
      affinity:
        podAntiAffinity:
          {{- if $.Values.requireSeparateHosts }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $sameHost }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{ toJson $sameHost }}
          {{- end }}
      {{- if $.Values.racks.enabled }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{ toJson $selector }}
      {{- end }}
      initContainers:
        {{- if and $.Values.racks.enabled $pool.isBroker }}
        - name: require-zone
          args: [check-config, /etc/ottla/zone.properties]
          {{- include "ottla.nodeContainer" $context | nindent 10 }}
        {{- end }}
        # Fails if the volume belongs to another cluster or node.
        - name: format
          args: [format, {{ $config }}, --cluster-id=$(CLUSTER_ID), --ignore-formatted]
          {{- include "ottla.nodeContainer" $context | nindent 10 }}
      containers:
        - name: ottla
          {{- if $.Values.maintenance }}
          args: [idle]
          {{- include "ottla.nodeContainer" $context | nindent 10 }}
          {{- else }}
          args: [serve, {{ $config }}, --log-format={{ $.Values.logFormat }}]
          {{- include "ottla.nodeContainer" $context | nindent 10 }}
          ports:
            {{- if $pool.isBroker }}
            - { name: client, containerPort: 9092 }
            - { name: internal, containerPort: 9094 }
            {{- if ($.Values.external).enabled }}
            - { name: external, containerPort: 9095 }
            {{- end }}
            {{- if ($.Values.schemaRegistry).enabled }}
            - { name: registry, containerPort: 8081 }
            {{- end }}
            {{- end }}
            {{- if $pool.voters }}
            - { name: controller, containerPort: 9093 }
            {{- end }}
            - { name: metrics, containerPort: 9404 }
          # A broker answers only once it has recovered its logs and joined the cluster. A restart would speed up
          # neither, so this probe holds off the liveness probe for a week.
          startupProbe:
            httpGet: { path: /healthy, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 302400
          livenessProbe:
            httpGet: { path: /healthy, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          # A broker is ready when it is back in its ISRs, and its peers reach it. Rolling updates and evictions wait for that.
          readinessProbe:
            httpGet: { path: "/ready?reached=true", port: metrics }
            {{- if $pool.isBroker }}
            # Clients may still have the previous pod's address in a DNS cache. If the next broker stopped before that
            # entry expires, it would hand its partitions to a broker that those clients cannot reach. minReadySeconds
            # is no substitute: evictions ignore it, and so do Parallel StatefulSets before Kubernetes 1.34.
            initialDelaySeconds: {{ include "ottla.readinessDelay" $ }}
            {{- end }}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          {{- end }}
      volumes:
        - name: files
          downwardAPI:
            items:
              {{- include "ottla.fileItems" $context | trim | nindent 14 }}
        - name: nodes
          configMap: { name: {{ include "ottla.nodesName" $context }} }
        {{- if $.Values.tls.secret }}
        - {{ include "ottla.tlsVolume" $ | indent 10 | trim }}
        {{- end }}
        {{- if and $.Values.racks.enabled $pool.isBroker }}
        - name: pod
          downwardAPI:
            items:
              - { path: labels, fieldRef: { fieldPath: metadata.labels } }
        {{- end }}
        {{- range $index, $secret := $.Values.secretFiles }}
        - name: secret-{{ $index }}
          secret: { secretName: {{ quote $secret }}, defaultMode: 288 }
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        # Claim templates are immutable, so the API server refuses an update that changes the cluster's identity.
        annotations:
          ottla/identity: {{ include "ottla.identity" $ | fromYaml | toJson | sha256sum | quote }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- if kindIs "string" $pool.values.storage.className }}
        storageClassName: {{ quote $pool.values.storage.className }}
        {{- end }}
        resources:
          requests: { storage: {{ quote $pool.values.storage.size }} }
{{- end }}
