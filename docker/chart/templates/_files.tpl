{{/*
The files in a node's /etc/ottla.

Their texts are annotations of the pod, which a volume turns into files. So each pod keeps the settings that it was
created with. With a ConfigMap, the old pods would get the new settings as soon as an upgrade begins. If a setting is
invalid, the first new pod fails, and one restart of an old container would then cost the quorum its majority.

The pods of a StatefulSet share one template, which must not depend on the number of brokers: otherwise adding a broker
would restart all others. So the volume has a file for every node id that the pool may ever have.
*/}}

{{/* The node ids that a pool may ever have, as a JSON array. values.schema.json allows 100 brokers. Takes a pool. */}}
{{- define "ottla.possibleIds" -}}
{{- $count := .isBroker | ternary 100 .voters -}}
{{ untilStep (int .firstId) (int (add .firstId $count)) 1 | toJson }}
{{- end }}

{{/*
Not empty if each pod needs the file /etc/node/port, which holds its broker's NodePort. That port is the only setting
that differs from broker to broker and cannot be made from the node id. Takes a dict with `root` and `pool`.
*/}}
{{- define "ottla.hasPortFile" -}}
{{- $external := .root.Values.external | default dict }}
{{- if and .pool.isBroker $external.enabled (eq (toString $external.type) "NodePort") }}true{{ end }}
{{- end }}

{{/* The annotations with the texts of the files. Takes a dict with `root` and `pool`. */}}
{{- define "ottla.fileAnnotations" -}}
ottla/admin.properties: |
  {{- include "ottla.adminProperties" .root | nindent 2 }}
{{- if .pool.voters }}
ottla/voter.properties: |
  {{- include "ottla.serverProperties" (dict "root" .root "pool" .pool "isVoter" true) | nindent 2 }}
{{- end }}
{{- if .pool.isBroker }}
ottla/broker.properties: |
  {{- include "ottla.serverProperties" (dict "root" .root "pool" .pool "isVoter" false) | nindent 2 }}
{{- end }}
{{- if and .root.Values.racks.enabled .pool.isBroker }}
ottla/zone.properties: |
  {{- include "ottla.zoneProperties" . | nindent 2 }}
{{- end }}
{{- if include "ottla.hasPortFile" . }}
{{- range $id := include "ottla.possibleIds" .pool | fromJsonArray }}
ottla/port-{{ $id }}: {{ add $.root.Values.external.firstNodePort $id | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* The items of the volume `files`. Takes a dict with `root` and `pool`. */}}
{{- define "ottla.fileItems" -}}
{{- $annotations := dict "admin.properties" "admin.properties" }}
{{- if and .root.Values.racks.enabled .pool.isBroker }}
{{- $_ := set $annotations "zone.properties" "zone.properties" }}
{{- end }}
{{- range $index, $id := include "ottla.possibleIds" .pool | fromJsonArray }}
{{- $role := lt $index (int $.pool.voters) | ternary "voter" "broker" }}
{{- $_ := set $annotations (printf "node-%v.properties" $id) (printf "%s.properties" $role) }}
{{- if include "ottla.hasPortFile" $ }}
{{- $_ := set $annotations (printf "port-%v" $id) (printf "port-%v" $id) }}
{{- end }}
{{- end }}
{{- range $path, $annotation := $annotations }}
- { path: {{ $path }}, fieldRef: { fieldPath: "metadata.annotations['ottla/{{ $annotation }}']" } }
{{- end }}
{{- end }}
