{{- /*
The nodes do not read these ConfigMaps; see _files.tpl. The Job that sets passwords reads admin.properties.

The other files are for pods of chart 0.5.0 and earlier, which mount the ConfigMap until an upgrade has replaced them.
While such pods may exist, their files stay as they are installed. Under `helm template`, `lookup` finds nothing, so
those pods get the new settings.
*/}}
{{- range $pool := include "ottla.pools" . | fromJsonArray }}
{{- $name := printf "%s-%s" (include "ottla.name" $) $pool.name }}
{{- $files := dict }}
{{- range $index := until (int $pool.values.replicas) }}
{{- $node := dict "root" $ "pool" $pool "isVoter" (lt $index (int $pool.voters)) "id" (add $pool.firstId $index) }}
{{- $_ := set $files (printf "node-%d.properties" $node.id) (include "ottla.serverProperties" $node) }}
{{- end }}
{{- if and $.Values.racks.enabled $pool.isBroker }}
{{- $_ := set $files "zone.properties" (include "ottla.zoneProperties" $) }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace $name }}
{{- $isFromOldChart := not (dig "spec" "template" "metadata" "annotations" "ottla/admin.properties" "" .) }}
{{- $isUpdating := ne (dig "status" "currentRevision" "" .) (dig "status" "updateRevision" "" .) }}
{{- if or $isFromOldChart $isUpdating }}
{{- $files = (lookup "v1" "ConfigMap" $.Release.Namespace $name).data | default $files }}
{{- end }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    {{- include "ottla.labels" $ | nindent 4 }}
data:
  {{- omit $files "admin.properties" | toYaml | nindent 2 }}
  admin.properties: |
    {{- include "ottla.adminProperties" $ | nindent 4 }}
{{- end }}
