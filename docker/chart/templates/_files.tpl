{{/*
The files in a node's /etc/ottla and /etc/node.

The texts in /etc/ottla are annotations of the pod, which a volume turns into files. So each pod keeps the settings that
it was created with. With a ConfigMap, the old pods would get the new settings as soon as an upgrade begins. If a setting
is invalid, the first new pod fails, and one restart of an old container would then cost the quorum its majority.

The pods of a StatefulSet share one template, and so one server.properties. That file reads the few values that differ
from node to node from /etc/node/own.properties, which is one entry of a ConfigMap; see nodes.yaml. The template must not
depend on the number of brokers, because adding a broker would then restart all others. It must also stay small, because
log collectors read each pod's description into a buffer, which has 32 kB in Fluent Bit.
*/}}

{{/* The values of one node, as YAML. Takes a dict with `root`, `pool` and `id`. */}}
{{- define "ottla.ownValues" -}}
{{- $host := printf "%s-%s-%v.%s" (include "ottla.name" .root) .pool.name .id (include "ottla.domain" .root) }}
{{- $roles := list }}
{{- $listeners := list }}
{{- if .pool.isBroker }}
{{- $roles = list "broker" }}
{{- $listeners = list "CLIENT://:9092" "INTERNAL://:9094" }}
{{- end }}
{{- if lt (sub .id .pool.firstId) (int .pool.voters) }}
{{- $roles = append $roles "controller" }}
{{- $listeners = append $listeners "CONTROLLER://:9093" }}
{{- end }}
{{- $external := .root.Values.external | default dict -}}
roles: {{ join "," $roles }}
listeners: {{ join "," $listeners }}
advertised: {{ join "," $listeners | replace "://" (printf "://%s" $host) }}
{{- if and .pool.isBroker $external.enabled (eq (toString $external.type) "NodePort") }}
nodePort: {{ add $external.firstNodePort .id | quote }}
{{- end }}
{{- end }}

{{/* The variables by which server.properties reads those values, as YAML. */}}
{{- define "ottla.ownVariables" -}}
{{- range list "roles" "listeners" "advertised" "nodePort" }}
{{ . }}: ${file:/etc/node/own.properties:{{ . }}}
{{- end }}
{{- end }}

{{/*
The data of a pool's ConfigMap: an entry for every node id that the pool may ever have. values.schema.json allows 100
brokers. Takes a dict with `root` and `pool`.
*/}}
{{- define "ottla.nodesData" -}}
{{- range until (.pool.isBroker | ternary 100 .pool.voters | int) }}
{{- $id := add $.pool.firstId . }}
node-{{ $id }}: |
  {{- $own := include "ottla.ownValues" (dict "root" $.root "pool" $.pool "id" $id) | fromYaml }}
  {{- include "ottla.properties" $own | trim | nindent 2 }}
{{- end }}
{{- end }}

{{/* The name of a pool's ConfigMap, which changes with its data. Takes a dict with `root` and `pool`. */}}
{{- define "ottla.nodesName" -}}
{{ include "ottla.name" .root }}-{{ .pool.name }}-nodes-{{ include "ottla.nodesData" . | sha256sum | trunc 8 }}
{{- end }}

{{/* The annotations with the texts of the files. Takes a dict with `root` and `pool`. */}}
{{- define "ottla.fileAnnotations" -}}
{{- $own := include "ottla.ownVariables" . | fromYaml -}}
ottla/admin.properties: |
  {{- include "ottla.adminProperties" .root | nindent 2 }}
ottla/server.properties: |
  {{- include "ottla.serverProperties" (dict "root" .root "pool" .pool "own" $own) | nindent 2 }}
{{- if and .root.Values.racks.enabled .pool.isBroker }}
ottla/zone.properties: |
  {{- include "ottla.zoneProperties" . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The items of the volume `files`. Takes a dict with `root` and `pool`. */}}
{{- define "ottla.fileItems" -}}
{{- $annotations := dict "admin.properties" "admin.properties" "server.properties" "server.properties" }}
{{- if .pool.isBroker }}
{{- /* The backup script in the manual of 0.7.0 uses this name. Without it, scheduled backups would stop unnoticed. */}}
{{- $_ := set $annotations "node-0.properties" "server.properties" }}
{{- end }}
{{- if and .root.Values.racks.enabled .pool.isBroker }}
{{- $_ := set $annotations "zone.properties" "zone.properties" }}
{{- end }}
{{- range $path, $annotation := $annotations }}
- { path: {{ $path }}, fieldRef: { fieldPath: "metadata.annotations['ottla/{{ $annotation }}']" } }
{{- end }}
{{- end }}
