{{/*
The settings that say where a secret is; * stands for each item of a list or a map. The server refuses the secret itself there, but
only after it has gone into the ConfigMap. TestChartKnowsEverySecretSetting compares this list with the server's settings.
*/}}
{{- define "chancery.secretSettings" -}}
archive.s3.secret_key
backup.to.*.s3.secret_key
enrol.intune_secrets.*
hsm.backup_copies.*.bearer
hsm.backup_copies.*.password
hsm.backup_copies.*.s3.secret_key
hsm.backups.*.pin
hsm.backups.*.so_pin
hsm.members.*.pin
hsm.members.*.so_pin
ledger.secret
notices.targets.*.secret
notices.targets.*.smtp.password
oidc.client_secret
proxy.password
publish.targets.*.bearer
publish.targets.*.password
publish.targets.*.s3.secret_key
{{- end }}

{{/* The URLs in which the server refuses a user and a password. */}}
{{- define "chancery.urlSettings" -}}
archive.s3.endpoint
hsm.backup_copies.*.s3.endpoint
hsm.backup_copies.*.url
proxy.url
publish.targets.*.s3.endpoint
publish.targets.*.url
{{- end }}

{{- define "chancery.checkSecrets" -}}
{{- range include "chancery.secretSettings" . | splitList "\n" }}
{{- include "chancery.eachSetting" (list "chancery.checkSecret" (splitList "." .) "config" $.Values.config) }}
{{- end }}
{{- range $i, $target := dig "notices" "targets" list .Values.config }}
{{- if has $target.format (list "slack" "teams") }}
{{- include "chancery.checkSecret" (list (printf "config.notices.targets.%d.url" $i) (toString $target.url)) }}
{{- end }}
{{- end }}
{{- range include "chancery.urlSettings" . | splitList "\n" }}
{{- include "chancery.eachSetting" (list "chancery.checkURL" (splitList "." .) "config" $.Values.config) }}
{{- end }}
{{- end }}

{{/* Takes a list of a check, the steps of a path, and the name and value at which it begins. It checks each value at its end. */}}
{{- define "chancery.eachSetting" -}}
{{- $check := index . 0 }}
{{- $steps := index . 1 }}
{{- $name := index . 2 }}
{{- $value := index . 3 }}
{{- if and $value (not $steps) }}
{{- include $check (list $name (toString $value)) }}
{{- else if or (kindIs "map" $value) (kindIs "slice" $value) }}
{{- range $key, $below := $value }}
{{- if has (first $steps) (list "*" $key) }}
{{- include "chancery.eachSetting" (list $check (rest $steps) (printf "%s.%v" $name $key) $below) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* These two take a list of a setting's name and value. */}}
{{- define "chancery.checkSecret" -}}
{{- $isReference := regexMatch "^(credential|file|env):" (last .) }}
{{- $isHeldByPeople := and (hasSuffix "pin" (first .)) (regexMatch "^(shares:|device$)" (last .)) }}
{{- if not (or $isReference $isHeldByPeople) }}
{{- fail (printf "%s would go into a ConfigMap; put it in the Secret, and write credential:NAME" (first .)) }}
{{- end }}
{{- end }}

{{- define "chancery.checkURL" -}}
{{- $hasUser := regexMatch "^([^/]*//)?[^/]*@" (last .) }}
{{- $isProxyWithUser := and (eq (first .) "config.proxy.url") (contains "@" (last .)) }}
{{- if or $hasUser $isProxyWithUser }}
{{- $cure := "put the password in the Secret, and write credential:NAME in its own setting" }}
{{- fail (printf "%s has credentials, which would go into a ConfigMap; %s" (first .) $cure) }}
{{- end }}
{{- end }}
