{{/* Refusals that values.schema.json cannot express. */}}

{{- define "ottla.checkValues" -}}
{{- if not .Values.image }}
{{- fail "image is required: build docker/Dockerfile, push it to your registry, and pass --set image=NAME:TAG" }}
{{- end }}
{{- /* A StatefulSet with a name of more than 52 characters cannot create pods. */}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,39}[a-z0-9])?$" (include "ottla.name" .)) }}
{{- fail "the release name or fullnameOverride must be a DNS label of up to 41 characters that starts with a letter" }}
{{- end }}
{{- $brokers := int .Values.brokers.replicas }}
{{- if and (not .Values.controllers.dedicated) (lt $brokers (int .Values.controllers.replicas)) }}
{{- fail "brokers.replicas must be at least controllers.replicas, unless controllers.dedicated is set" }}
{{- end }}
{{- if and (not .Values.tls.secret) (or .Values.scram.enabled .Values.tls.subject .Values.tls.combinedPem) }}
{{- fail "scram.enabled, tls.subject and tls.combinedPem need tls.secret" }}
{{- end }}
{{- if and (not .Values.scram.enabled) (or .Values.scram.users .Values.acls.enabled) }}
{{- fail "scram.users and acls.enabled need scram.enabled" }}
{{- end }}
{{- if and (not .Values.acls.enabled) .Values.acls.superUsers }}
{{- fail "acls.superUsers needs acls.enabled" }}
{{- end }}
{{- if (.Values.external).enabled }}
{{- $external := .Values.external }}
{{- if not (or .Values.scram.enabled $external.allowAnonymous) }}
{{- fail "external.enabled needs scram.enabled, or external.allowAnonymous to let in everyone who reaches it" }}
{{- end }}
{{- if not $external.host }}
{{- fail "external.host is required: the name under which clients reach a broker, such as kafka-{id}.example.com" }}
{{- end }}
{{- if and (eq $external.type "LoadBalancer") (gt $brokers 1) (not (contains "{id}" $external.host)) }}
{{- fail "external.host needs {id}: each broker has a load balancer of its own" }}
{{- end }}
{{- if and (eq $external.type "NodePort") $external.sourceRanges }}
{{- fail "external.sourceRanges does not restrict a NodePort" }}
{{- end }}
{{- end }}
{{- /* A node would split `super.users` at a semicolon, and would take ${a:b} for a variable. */}}
{{- if or (contains ";" .Values.tls.subject) (contains "${" .Values.tls.subject) }}
{{- fail "tls.subject cannot contain a semicolon or ${" }}
{{- end }}
{{- $own := include "ottla.ownVariables" . | fromYaml }}
{{- $wiring := include "ottla.wiring" (dict "root" . "pool" (dict "isBroker" true) "own" $own) | fromYaml }}
{{- $alternatives := list "broker.id" "log.dir" "metadata.log.dir" "controller.quorum.bootstrap.servers" }}
{{- range $key, $value := .Values.config }}
{{- if or (hasKey $wiring $key) (has $key $alternatives) }}
{{- fail (printf "config cannot set %s: the chart decides it" $key) }}
{{- end }}
{{- if and (regexMatch "(replication\\.factor|min\\.isr|min\\.insync\\.replicas)$" $key) (gt (int $value) $brokers) }}
{{- fail (printf "config sets %s to %v, but the number of brokers is %d" $key $value $brokers) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Compares the values with the installed release. Without access to the cluster, `lookup` finds nothing. */}}
{{- define "ottla.checkUpgrade" -}}
{{- $name := include "ottla.name" . }}
{{- $identity := include "ottla.identity" . | fromYaml }}
{{- range (lookup "v1" "ConfigMap" .Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- if and (eq (get $labels "ottla/identity") "true") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) }}
{{- range $key, $installed := .data }}
{{- if ne $installed (get $identity $key) }}
{{- fail (printf "%s cannot change from %s to %s; see docs/kubernetes.md" $key $installed (get $identity $key)) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- /* A rolling update would stop a healthy cluster pod by pod, and could not start a stopped cluster again. */}}
{{- range $pool := include "ottla.pools" . | fromJsonArray }}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace (printf "%s-%s" $name $pool.name) }}
{{- $isInMaintenance := has "idle" (first .spec.template.spec.containers).args }}
{{- if ne $isInMaintenance (not (empty $.Values.maintenance)) }}
{{- fail (printf "maintenance cannot change while the StatefulSet %s exists; see docs/kubernetes.md" .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-broker" $name) }}
{{- range untilStep (int $.Values.brokers.replicas) (int .spec.replicas) 1 }}
{{- if not (has (toString .) (toStrings $.Values.brokers.drained)) }}
{{- fail (printf "broker %d would be removed: run `ottla broker drain %d`, then list it in brokers.drained" . .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
