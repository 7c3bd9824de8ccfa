{{- define "chancery.labels" -}}
app.kubernetes.io/name: chancery
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The pods that get traffic. A waiting pod has to count as ready, or an update would stop at the first one. */}}
{{- define "chancery.servers" -}}
{{ include "chancery.labels" . }}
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
{{- include "chancery.checkSecret" (list (printf "pin of %s" .name) .pin) }}
{{- include "chancery.checkSecret" (list (printf "so_pin of %s" .name) .so_pin) }}
{{- if contains "pin-value=" (toString .uri) }}
{{- fail (printf "the uri of %s has a PIN, which would go into a ConfigMap; put it in the Secret" .name) }}
{{- end }}
{{- end }}
{{- $archive := default dict $config.archive }}
{{- include "chancery.checkSecret" (list "archive.s3.secret_key" (default dict $archive.s3).secret_key) }}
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

{{/* Takes a list of a setting's name and value. */}}
{{- define "chancery.checkSecret" -}}
{{- if and (last .) (not (regexMatch "^((credential|file|env|shares):|device$)" (toString (last .)))) }}
{{- fail (printf "the %s would go into a ConfigMap; put it in the Secret, and write credential:NAME" (first .)) }}
{{- end }}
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
{{- if .Values.serviceNameInCertificate }}
{{- $_ := set $config "server_names" (append (default list $config.server_names) (printf "%s.%s.svc" .Release.Name .Release.Namespace)) }}
{{- end }}
{{- toYaml $config }}
{{- end }}

{{- define "chancery.claim" -}}
accessModes: [ReadWriteOnce]
resources:
  requests:
    storage: {{ .size }}
{{- with .storageClassName }}
storageClassName: {{ . | quote }}
{{- end }}
{{- end }}
