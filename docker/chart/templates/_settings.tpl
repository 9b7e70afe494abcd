{{/* The properties files of nodes and tools. Settings pass between these templates as YAML. */}}

{{/* Writes a dict in the properties format. */}}
{{- define "ottla.properties" -}}
{{- range $key, $value := . }}
{{- /* Helm reads numbers as floats, and would print 1073741824 as 1.073741824e+09. JSON has all the digits. */}}
{{- $text := kindIs "string" $value | ternary $value (toJson $value) }}
{{- $text = $text | replace "\\" "\\\\" | replace "\n" "\\n" | replace "\r" "\\r" }}
{{- /* A node reads the file as ISO 8859-1, as Java does. So "Müller" must be written as "M\u00fcller". */}}
{{- range $character := regexFindAll "[^ -~]" $text -1 | uniq }}
{{- $text = $text | replace $character (include "ottla.unicodeEscape" $character) }}
{{- end }}
{{ $key }}={{ $text }}
{{- end }}
{{- end }}

{{/* Writes one character as Java's escapes, of which each stands for a unit of UTF-16. */}}
{{- define "ottla.unicodeEscape" -}}
{{- $digits := printf "%x" . }}
{{- if gt (len .) 1 }}
{{- /* Go quotes such a character as "\u00fc" or "\U0001f600". */}}
{{- $digits = printf "%+q" . | trimAll "\"" | substr 2 -1 }}
{{- end }}
{{- $code := printf "0x%s" $digits | int64 }}
{{- if lt $code 0x10000 }}
{{- printf "\\u%04x" $code }}
{{- else }}
{{- $offset := sub $code 0x10000 }}
{{- printf "\\u%04x\\u%04x" (add 0xd800 (div $offset 0x400)) (add 0xdc00 (mod $offset 0x400)) }}
{{- end }}
{{- end }}

{{- define "ottla.providers" -}}
config.providers: env,dir,file
config.providers.env.class: org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.env.param.allowlist.pattern: NODE_ID|POD_NAME|VOTERS|ZONE
config.providers.dir.class: org.apache.kafka.common.config.provider.DirectoryConfigProvider
config.providers.dir.param.allowed.paths: /etc/tls
config.providers.file.class: org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.file.param.allowed.paths: /etc/node
{{- end }}

{{- define "ottla.stores" -}}
ssl.truststore.type: PEM
ssl.truststore.location: /etc/tls/ca.crt
ssl.keystore.type: PEM
{{- if .Values.tls.combinedPem }}
ssl.keystore.location: /etc/tls/{{ .Values.tls.combinedPem }}
{{- else }}
ssl.keystore.key: ${dir:/etc/tls:tls.key}
ssl.keystore.certificate.chain: ${dir:/etc/tls:tls.crt}
{{- end }}
{{- end }}

{{/* The settings that `config` may override. */}}
{{- define "ottla.defaults" -}}
{{- $factor := min 3 .Values.brokers.replicas }}
{{- $minIsr := eq $factor 3 | ternary 2 1 -}}
default.replication.factor: {{ $factor }}
offsets.topic.replication.factor: {{ $factor }}
transaction.state.log.replication.factor: {{ $factor }}
transaction.state.log.min.isr: {{ $minIsr }}
# The other voters may still wait for a volume or the image. A broker that gave up would sit out a restart's back-off.
initial.broker.registration.timeout.ms: 900000
{{- if .Values.racks.enabled }}
replica.selector.class: org.apache.kafka.common.replica.RackAwareReplicaSelector
{{- end }}
{{- end }}

{{/*
The settings that must agree with the pods and Services.
Takes a dict with `root`, `pool` and `own`, which holds either "ottla.ownValues" or "ottla.ownVariables".
*/}}
{{- define "ottla.wiring" -}}
{{- $values := .root.Values }}
{{- $isExternal := and .pool.isBroker ($values.external).enabled }}
{{- $internal := empty $values.tls.secret | ternary "PLAINTEXT" "SSL" }}
{{- $client := $values.scram.enabled | ternary "SASL_SSL" $internal -}}
{{ include "ottla.providers" . }}
process.roles: {{ .own.roles }}
node.id: ${env:NODE_ID}
controller.quorum.voters: ${env:VOTERS}
controller.listener.names: CONTROLLER
inter.broker.listener.name: INTERNAL
listeners: {{ .own.listeners }}{{ if $isExternal }},EXTERNAL://:9095{{ end }}
advertised.listeners: {{ .own.advertised }}
{{- if $isExternal }}
{{- $node := dict "root" .root "id" "${env:NODE_ID}" "nodePort" .own.nodePort }},EXTERNAL://{{ include "ottla.externalAddress" $node }}
{{- end }}
listener.security.protocol.map: CLIENT:{{ $client }},INTERNAL:{{ $internal }},CONTROLLER:{{ $internal }}
{{- if $isExternal }},EXTERNAL:{{ $client }}{{ end }}
# Not the volume's root, which belongs to root and may hold lost+found.
log.dirs: /data/logs
ottla.metrics.listener: "{{ if $values.ipv6 }}[::]{{ end }}:9404"
{{- if and ($values.schemaRegistry).enabled .pool.isBroker }}
ottla.schema.registry.listener: "{{ if $values.ipv6 }}[::]{{ end }}:8081"
ottla.schema.registry.security: CLIENT
{{- end }}
{{- if and $values.racks.enabled .pool.isBroker }}
broker.rack: ${env:ZONE}
{{- end }}
{{- if $values.tls.secret }}
{{ include "ottla.stores" .root }}
listener.name.internal.ssl.client.auth: required
listener.name.controller.ssl.client.auth: required
# The CA may issue certificates to others too. Without a DEFAULT rule, any other subject fails to authenticate.
{{- $rule := printf "RULE:^(%s)$/$1/" (include "ottla.subject" .root | regexQuoteMeta | replace "/" "\\/") }}
listener.name.internal.ssl.principal.mapping.rules: {{ toJson $rule }}
listener.name.controller.ssl.principal.mapping.rules: {{ toJson $rule }}
{{- end }}
{{- if $values.scram.enabled }}
sasl.enabled.mechanisms: SCRAM-SHA-512
listener.name.client.scram-sha-512.sasl.jaas.config: org.apache.kafka.common.security.scram.ScramLoginModule required;
{{- if $isExternal }}
listener.name.external.scram-sha-512.sasl.jaas.config: org.apache.kafka.common.security.scram.ScramLoginModule required;
{{- end }}
{{- end }}
{{- if $values.acls.enabled }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
{{- $superUsers := prepend $values.acls.superUsers (include "ottla.subject" .root) }}
super.users: {{ printf "User:%s" (join ";User:" $superUsers) | toJson }}
{{- end }}
{{- end }}

{{/* Takes the same dict as "ottla.wiring". */}}
{{- define "ottla.serverProperties" -}}
{{- $settings := include "ottla.defaults" .root | fromYaml }}
{{- range $key, $value := .root.Values.config }}
{{- $_ := set $settings $key $value }}
{{- end }}
{{- $wiring := include "ottla.wiring" . | fromYaml }}
{{- range $variable, $_ := .root.Values.secretEnv }}
{{- $key := "config.providers.env.param.allowlist.pattern" }}
{{- $_ := set $wiring $key (printf "%s|%s" (get $wiring $key) $variable) }}
{{- end }}
{{- if .root.Values.secretFiles }}
{{- $_ := set $wiring "config.providers.dir.param.allowed.paths" "/etc/tls,/etc/secrets" }}
{{- end }}
{{- include "ottla.properties" $wiring | trim }}
{{ include "ottla.properties" $settings }}
{{- end }}

{{/* For tools in the pods. They connect to the internal listener, as a node. */}}
{{- define "ottla.adminProperties" -}}
{{- if .Values.tls.secret -}}
security.protocol=SSL
{{- include "ottla.properties" (printf "%s\n%s" (include "ottla.providers" .) (include "ottla.stores" .) | fromYaml) }}
{{- else -}}
security.protocol=PLAINTEXT
{{- end }}
{{- end }}

{{- define "ottla.zoneProperties" -}}
# No node runs with this file. Checking it stops a pod without a zone, which would be a broker without a rack.
process.roles=broker
node.id=0
controller.quorum.voters=1@localhost:9093
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://localhost:9092
config.providers=env,file
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
# Fails if the label is missing.
broker.rack=${file:/etc/pod/labels:topology.kubernetes.io/zone}
# Fails if the label is empty, which broker.rack would allow.
remote.log.metadata.manager.listener.name=${env:ZONE}
{{- end }}
