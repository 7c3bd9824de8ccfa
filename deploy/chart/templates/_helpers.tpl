{{/* An upgrade with --reuse-values has only the values of the previous chart, so the templates hold the defaults of later ones. */}}

{{- define "chancery.name" -}}
{{ default .Release.Name .Values.fullnameOverride }}
{{- end }}

{{- define "chancery.namespace" -}}
{{ default .Release.Namespace .Values.namespaceOverride }}
{{- end }}

{{/*
All pods of this CA. Kubernetes does not let an upgrade change this selector. A subchart with a name of its own has its alias here, so
that its Services do not select the pods of another CA in the release.
*/}}
{{- define "chancery.pods" -}}
{{- $name := ternary "chancery" .Chart.Name (empty .Values.fullnameOverride) -}}
app.kubernetes.io/name: {{ default $name .Values.nameOverride | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Takes a list of the root and an object's own labels. No value overrides the selector's. */}}
{{- define "chancery.labels" -}}
{{- $root := first . }}
{{- /* Other charts read global too, so a number there is converted, and not refused. */}}
{{- $global := dict }}
{{- range $key, $value := (default dict $root.Values.global).commonLabels }}
{{- $_ := set $global $key (ternary $value (toJson $value) (kindIs "string" $value)) }}
{{- end }}
{{- $selector := include "chancery.pods" $root | fromYaml }}
{{- toYaml (mergeOverwrite dict $global (default dict $root.Values.commonLabels) (default dict (last .)) $selector) }}
{{- end }}

{{/* Takes a list of the root, the object's name, and the values that may hold its own labels and annotations. */}}
{{- define "chancery.metadata" -}}
{{- $root := first . }}
{{- $own := default dict (last .) -}}
name: {{ index . 1 | quote }}
namespace: {{ include "chancery.namespace" $root | quote }}
labels: {{- include "chancery.labels" (list $root $own.labels) | nindent 2 }}
{{- with mergeOverwrite dict (default dict $root.Values.commonAnnotations) (default dict $own.annotations) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "chancery.image" -}}
{{- $image := required "image is required" .Values.image }}
{{- if kindIs "string" $image }}
{{- $image }}
{{- else }}
{{- if not (or $image.tag $image.digest) }}
{{- fail "image needs a tag or a digest" }}
{{- end }}
{{- with $image.registry }}{{ . }}/{{ end }}{{ $image.repository }}
{{- with $image.tag }}:{{ . }}{{ end }}
{{- with $image.digest }}@{{ . }}{{ end }}
{{- end }}
{{- end }}

{{/* What all containers of the chart have in common. */}}
{{- define "chancery.container" -}}
image: {{ include "chancery.image" . | quote }}
{{- $image := ternary .Values.image dict (kindIs "map" .Values.image) }}
{{- with default .Values.imagePullPolicy $image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- $restricted := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
securityContext: {{ mergeOverwrite $restricted (default dict .Values.securityContext) | toJson }}
{{- with .Values.extraEnvFrom }}
envFrom: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "chancery.serviceAccount" -}}
{{- $account := default dict .Values.serviceAccount }}
{{- if and $account.name .Values.serviceAccountName (ne (toString $account.name) .Values.serviceAccountName) }}
{{- fail "serviceAccount.name and serviceAccountName differ; give one of them" }}
{{- end }}
{{- if and (or $account.annotations $account.labels) (not $account.create) }}
{{- fail "the annotations and labels of serviceAccount need serviceAccount.create: true" }}
{{- end }}
{{- coalesce $account.name .Values.serviceAccountName (ternary (include "chancery.name" .) "" (default false $account.create)) | default "" }}
{{- end }}

{{/* The pods that get traffic. A waiting pod has to count as ready, or an update would stop at the first one. */}}
{{- define "chancery.servers" -}}
{{ include "chancery.pods" . }}
app.kubernetes.io/component: server
{{- end }}

{{/* The server's ports, by their names under listen. */}}
{{- define "chancery.ports" -}}
https: 8443
http: 8080
{{- range $name, $port := dict "admin" 9443 "programs" 8200 "est" 8444 "metrics" 9190 }}
{{- if get $.Values.listeners $name }}
{{ $name }}: {{ $port }}
{{- end }}
{{- end }}
{{- end }}

{{/* Refuses settings that cannot work in these pods. */}}
{{- define "chancery.check" -}}
{{- if eq (toString .Values.enabled) "false" }}
{{- fail "enabled: false is for a parent chart that names it as the condition of this one" }}
{{- end }}
{{- $config := .Values.config }}
{{- range $key := list "public_url" "public_http_url" "hsm" }}
{{- if not (get $config $key) }}
{{- fail (printf "config.%s is required" $key) }}
{{- end }}
{{- end }}
{{- if or (hasKey $config "listen") (hasKey $config "node_id") (hasKey (default dict $config.ledger) "journal") }}
{{- fail "the chart sets listen, node_id and ledger.journal; remove them from config" }}
{{- end }}
{{- if and $config.database (not (hasPrefix "postgres" (toString $config.database))) }}
{{- fail "config.database must be a URL of PostgreSQL; leave it out for SQLite" }}
{{- end }}
{{- if regexMatch "^[^/]*//[^/@]*:[^/]*@|[?&]password=" (toString $config.database) }}
{{- fail "config.database has a password, which would go into a ConfigMap; put it in the key pgpass of the Secret" }}
{{- end }}
{{- if and (gt (int .Values.replicas) 1) (not $config.database) }}
{{- fail "several replicas need PostgreSQL in config.database" }}
{{- end }}
{{- $hsm := default dict $config.hsm }}
{{- range concat (default list $hsm.members) (default list $hsm.backups) }}
{{- if regexMatch "^(credential:|env:|file:/run/chancery-credentials/)" (toString .so_pin) }}
{{- fail (printf "the server must not be able to read an SO PIN; write so_pin: file:/run/chancery-so-pins/%s-so-pin" .name) }}
{{- end }}
{{- if contains "pin-value=" (toString .uri) }}
{{- fail (printf "the uri of %s has a PIN, which would go into a ConfigMap; put it in the Secret" .name) }}
{{- end }}
{{- end }}
{{- include "chancery.checkSecrets" . }}
{{- include "chancery.checkSigner" . }}
{{- $archive := default dict $config.archive }}
{{- with $folder := $archive.folder }}
{{- $lasts := and (not $config.database) (regexMatch "^/var/lib/chancery(-journal)?/" $folder) }}
{{- $volumes := dict }}
{{- range $.Values.extraVolumes }}
{{- $_ := set $volumes .name . }}
{{- end }}
{{- $nearest := "" }}
{{- range $.Values.extraVolumeMounts }}
{{- $path := printf "%s/" (clean .mountPath) }}
{{- if and (hasPrefix $path (printf "%s/" (clean $folder))) (gt (len $path) (len $nearest)) }}
{{- $nearest = $path }}
{{- $lasts = omit (default dict (get $volumes .name)) "name" "emptyDir" "ephemeral" "hostPath" }}
{{- end }}
{{- end }}
{{- if not $lasts }}
{{- fail "config.archive.folder is on no lasting volume that all pods share; mount one with extraVolumes and extraVolumeMounts" }}
{{- end }}
{{- end }}
{{- end }}

{{/* Refuses names that Kubernetes would refuse, or that another copy of this chart in the release has. */}}
{{- define "chancery.checkNames" -}}
{{- with .Values.fullnameOverride }}
{{- /* Pods get a label of the name and 11 more characters (https://github.com/kubernetes/kubernetes/issues/64023). */}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" .) }}
{{- fail "fullnameOverride must be at most 52 lower-case letters, digits and hyphens; begin with a letter, and do not end with a hyphen" }}
{{- end }}
{{- end }}
{{- $namespace := include "chancery.namespace" . }}
{{- $label := get (include "chancery.pods" . | fromYaml) "app.kubernetes.io/name" }}
{{- /* Subcharts cannot see each other's values, but Helm gives them all the same map as .Release, so each notes its names there. */}}
{{- range $value, $name := dict "fullnameOverride" (include "chancery.name" .) "nameOverride" $label }}
{{- $note := printf "chancery/%s/%s/%s" $namespace $value $name }}
{{- if hasKey $.Release $note }}
{{- fail (printf "the subcharts %s and %s would both be named %s; give each its own %s" (get $.Release $note) $.Chart.Name $name $value) }}
{{- end }}
{{- $_ := set $.Release $note $.Chart.Name }}
{{- end }}
{{- end }}

{{/* Returns the seconds for which a pod keeps serving. After them the server needs 15 to stop, and Kubernetes allows 30 in all. */}}
{{- define "chancery.preStopSleep" -}}
{{- $sleep := dig "preStopSleepSeconds" 5 (pick .Values "preStopSleepSeconds") | int }}
{{- $needed := add $sleep 15 }}
{{- if lt (default 30 .Values.terminationGracePeriodSeconds | int64) $needed }}
{{- $cure := printf "set terminationGracePeriodSeconds to at least %d" $needed }}
{{- fail (printf "with preStopSleepSeconds: %d, the server would be killed before it has stopped; %s" $sleep $cure) }}
{{- end }}
{{- $sleep }}
{{- end }}

{{- define "chancery.config" -}}
{{- include "chancery.check" . }}
{{- $config := deepCopy .Values.config }}
{{- if not $config.database }}
{{- $_ := unset $config "database" }}
{{- end }}
{{- $listen := dict }}
{{- range $name, $port := include "chancery.ports" . | fromYaml }}
{{- $_ := set $listen $name (printf ":%v" $port) }}
{{- end }}
{{- $_ := set $config "listen" $listen }}
{{- $_ := set $config "node_id" "env:POD_NAME" }}
{{- if .Values.signer }}
{{- $_ := set $config.hsm "signer" "/run/chancery-hsm/socket" }}
{{- end }}
{{- if .Values.serviceNameInCertificate }}
{{- $name := printf "%s.%s.svc" (include "chancery.name" .) (include "chancery.namespace" .) }}
{{- $_ := set $config "server_names" (append (default list $config.server_names) $name) }}
{{- end }}
{{- toYaml $config }}
{{- end }}

{{/* Takes a list of a volume's name and its values. Kubernetes does not let an upgrade change the result, so it has no common labels. */}}
{{- define "chancery.claim" -}}
{{- $volume := last . -}}
metadata:
  name: {{ first . }}
  {{- range $key, $value := pick $volume "labels" "annotations" }}
  {{ $key }}: {{ toJson $value }}
  {{- end }}
spec:
  accessModes: {{ default (list "ReadWriteOnce") $volume.accessModes | toJson }}
  resources:
    requests:
      storage: {{ $volume.size }}
  {{- with $volume.storageClassName }}
  storageClassName: {{ . | quote }}
  {{- end }}
{{- end }}

{{/* Takes the values of a Service, and returns what both have in common. */}}
{{- define "chancery.service" -}}
type: {{ .type }}
{{- $passed := omit . "type" "port" "nodePort" "nodePorts" "labels" "annotations" "externalTrafficPolicy" "sessionAffinity" }}
{{- range $key, $value := $passed }}
{{- if or $value (kindIs "bool" $value) }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- if or (ne .type "ClusterIP") .externalIPs }}
# Limits and the audit log go by the client's address.
externalTrafficPolicy: {{ default "Local" .externalTrafficPolicy }}
{{- end }}
{{- if and (or .nodePort .nodePorts) (eq .type "ClusterIP") }}
{{- fail "a node port needs the type NodePort or LoadBalancer" }}
{{- end }}
{{- end }}

{{/*
Kubernetes replaces the last pod first, whether the others are ready or not (https://github.com/kubernetes/kubernetes/issues/96218),
and each of the others only when the one after it is ready again. So an upgrade stops the CA only if the last pod is the only one
that is ready. OrderedReady would wait instead, but it cannot be set later, and would not let the pods be stopped for a recovery.
*/}}
{{- define "chancery.checkUpgrade" -}}
{{- $name := include "chancery.name" . }}
{{- $namespace := include "chancery.namespace" . }}
{{- $rolls := ne (dig "type" "" (default dict .Values.updateStrategy)) "OnDelete" }}
{{- if and .Release.IsUpgrade $rolls (not .Values.waiting) }}
{{- $set := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- $replicas := int (dig "spec" "replicas" 0 $set) }}
{{- $serves := eq (dig "spec" "template" "metadata" "labels" "app.kubernetes.io/component" "" $set) "server" }}
{{- $parallel := eq (dig "spec" "podManagementPolicy" "" $set) "Parallel" }}
{{- if and $serves $parallel (eq (int (dig "status" "readyReplicas" 0 $set)) 1) }}
{{- $kept := int .Values.replicas }}
{{- $ready := -1 }}
{{- range $ordinal := until $replicas }}
{{- range dig "status" "conditions" list (lookup "v1" "Pod" $namespace (printf "%s-%d" $name $ordinal)) }}
{{- if and (eq .type "Ready") (eq .status "True") }}
{{- $ready = $ordinal }}
{{- end }}
{{- end }}
{{- end }}
{{- if and (gt $replicas 1) (gt $kept 0) (ge $ready (max 1 (sub $kept 1))) }}
{{- $cure := "upgrade with --set updateStrategy.type=OnDelete, delete the other pods, and upgrade again when they are ready" }}
{{- fail (printf "%s-%d is the only pod that is ready, and would be stopped first; %s" $name $ready $cure) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
