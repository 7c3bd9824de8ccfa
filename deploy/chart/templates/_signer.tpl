{{/*
The signer: docs/operating/signer.md. It has the same user as the server, because an operator's command must write the files of both
and cannot be root. So it is the mounts that keep the two apart.
*/}}

{{/*
The variables of a container that needs the HSMs' modules, as JSON. A signer without variables of its own shares the server's, as in 0.4.0.
A waiting pod runs the commands of both sides.
*/}}
{{- define "chancery.moduleEnv" -}}
{{- $own := pick (default dict .Values.signer) "extraEnv" "extraEnvFrom" }}
{{- $shared := ternary .Values dict (or .Values.waiting (empty $own)) }}
{{- $env := dict }}
{{- range list "extraEnv" "extraEnvFrom" }}
{{- $_ := set $env . (concat (default list (get $shared .)) (default list (get $own .)) | uniq) }}
{{- end }}
{{- toJson $env }}
{{- end }}

{{/* Like chancery.container, for a container that needs the HSMs' modules. */}}
{{- define "chancery.moduleContainer" -}}
{{- $image := default .Values.image (default dict .Values.signer).image }}
{{- $values := set (omit .Values "image") "image" $image }}
{{- $_ := set $values "extraEnvFrom" (include "chancery.moduleEnv" . | fromJson).extraEnvFrom }}
{{- include "chancery.container" (dict "Values" $values) }}
{{- end }}

{{/* The mounts of the container that loads the HSMs' modules: the signer's, or else the pod's only one. */}}
{{- define "chancery.moduleMounts" -}}
- {name: so-pins, mountPath: /run/chancery-so-pins}
{{- if .Values.signer }}
- {name: signer, mountPath: /var/lib/chancery-hsm, subPath: state}
{{- end }}
{{- if .Values.cloudHSM }}
- {name: cloudhsm-etc, mountPath: /opt/cloudhsm/etc, readOnly: true}
- {name: cloudhsm-run, mountPath: /opt/cloudhsm/run}
{{- end }}
{{- end }}

{{- define "chancery.checkSigner" -}}
{{- $hsm := default dict .Values.config.hsm }}
{{- $isChild := and (eq (toString $hsm.signer) "child") (not .Values.signer) }}
{{- if or (and $hsm.signer (not $isChild)) (hasKey $hsm "signer_folder") }}
{{- fail "the chart sets hsm.signer and hsm.signer_folder; remove them from config, and give the value signer.secret" }}
{{- end }}
{{- if not (or .Values.signer $isChild) }}
{{- $forOld := "A release that was installed without it keeps serving with config.hsm.signer: child, where the server can read the PINs" }}
{{- fail (printf "signer.secret is required: the name of a Secret with the user PINs. %s" $forOld) }}
{{- end }}
{{- with .Values.signer }}
{{- if eq (required "signer.secret is required" .secret) $.Values.secret }}
{{- fail "the server could read the PINs; give signer.secret a Secret of its own" }}
{{- end }}
{{- range concat (default list $hsm.members) (default list $hsm.backups) }}
{{- if hasPrefix "env:" (toString .pin) }}
{{- fail (printf "the server could read the PIN of %s; put it in signer.secret, and write credential:NAME" .name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/*
The root of a volume belongs to root and can be written by the pod's fsGroup, and so can a subPath that the kubelet has created
(https://github.com/kubernetes/kubernetes/pull/43775). The signer refuses such a folder, so the first container makes one that is its own.
It also takes back the rights that a storage driver may have given the group at this mount.

The signer is a sidecar, so that it starts before the server and stops after it.
*/}}
{{- define "chancery.signer" -}}
{{- $resources := default (dict "requests" (dict "cpu" "100m" "memory" "64Mi")) .Values.signer.resources -}}
- name: signer-folders
  {{- include "chancery.moduleContainer" . | nindent 2 }}
  command: [sh, -ec, "mkdir -p state/journals state/private; chmod -R g-w,o= state; chmod -R g= state/private"]
  workingDir: /mnt
  resources: {{ toJson $resources }}
  volumeMounts:
    - {name: signer, mountPath: /mnt}
{{- if not .Values.waiting }}
- name: signer
  {{- include "chancery.moduleContainer" . | nindent 2 }}
  restartPolicy: Always
  command: [chancery-hsm, serve]
  workingDir: /tmp
  # The server starts when this passes.
  startupProbe:
    exec: {command: [test, -S, /run/chancery-hsm/socket]}
    periodSeconds: 1
    failureThreshold: 60
  env:
    - {name: CREDENTIALS_DIRECTORY, value: /run/chancery-credentials}
    {{- with (include "chancery.moduleEnv" . | fromJson).extraEnv }}{{ toYaml . | nindent 4 }}{{ end }}
  resources: {{ toJson $resources }}
  volumeMounts:
    - {name: config, mountPath: /etc/chancery/chancery.yaml, subPath: chancery.yaml, readOnly: true}
    - {name: pins, mountPath: /run/chancery-credentials, readOnly: true}
    - {name: signer-socket, mountPath: /run/chancery-hsm}
    - {name: signer-tmp, mountPath: /tmp}
    {{- include "chancery.moduleMounts" . | nindent 4 }}
    {{- with .Values.signer.extraVolumeMounts }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}
{{- end }}
