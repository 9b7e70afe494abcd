{{/* The names, addresses and numbers that several objects share. */}}

{{- define "ottla.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* The domain of the headless Service, in which each pod has its name. */}}
{{- define "ottla.domain" -}}
{{ include "ottla.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "ottla.selector" -}}
app.kubernetes.io/name: ottla
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ottla.labels" -}}
{{ include "ottla.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{/*
The StatefulSets, as a JSON array. A pod's ordinal is its node id. All brokers are in one StatefulSet, also if only some
are voters: two StatefulSets would restart two brokers at once.
*/}}
{{- define "ottla.pools" -}}
{{- $brokers := dict "name" "broker" "firstId" 0 "isBroker" true "voters" 0 "values" .Values.brokers }}
{{- if .Values.controllers.dedicated }}
{{- $controllers := dict "name" "controller" "firstId" 1000 "isBroker" false "values" .Values.controllers }}
{{- list $brokers (set $controllers "voters" .Values.controllers.replicas) | toJson }}
{{- else }}
{{- list (set $brokers "voters" .Values.controllers.replicas) | toJson }}
{{- end }}
{{- end }}

{{/* The internal listener of the first broker. */}}
{{- define "ottla.adminAddress" -}}
{{ include "ottla.name" . }}-broker-0.{{ include "ottla.domain" . }}:9094
{{- end }}

{{/* Where clients outside Kubernetes reach a broker. Takes a dict with `root`, and the broker's `id` and `nodePort`. */}}
{{- define "ottla.externalAddress" -}}
{{- $external := .root.Values.external -}}
{{ $external.host | replace "{id}" (toString .id) }}:{{ eq $external.type "NodePort" | ternary .nodePort $external.port }}
{{- end }}

{{/* `helm upgrade --reuse-values` does not add the defaults of a newer chart, so the default is repeated here. */}}
{{- define "ottla.readinessDelay" -}}
{{ dig "readinessDelaySeconds" 35 .Values.brokers | int }}
{{- end }}

{{- define "ottla.subject" -}}
{{ .Values.tls.subject | default (printf "CN=%s" (include "ottla.name" .)) }}
{{- end }}

{{/*
What a running cluster cannot change, as YAML. The default cluster id is not random, so that every rendering has the
same one, also without access to the cluster.
*/}}
{{- define "ottla.identity" -}}
{{- $name := include "ottla.name" . }}
{{- $derivedId := printf "%s/%s" .Release.Namespace $name | sha256sum | trunc 16 | b64enc | trimSuffix "==" }}
{{- $voters := list }}
{{- range $pool := include "ottla.pools" . | fromJsonArray }}
{{- range until (int $pool.voters) }}
{{- $id := add $pool.firstId . }}
{{- $voters = append $voters (printf "%d@%s-%s-%d.%s:9093" $id $name $pool.name $id (include "ottla.domain" $)) }}
{{- end }}
{{- end -}}
clusterId: {{ .Values.clusterId | default $derivedId | quote }}
voters: {{ join "," $voters | quote }}
tls: {{ not (empty .Values.tls.secret) | quote }}
{{- end }}
