apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "chancery.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ .Release.Name }}-pods
  # A pod that is not ready must not keep others from being created, nor an update from replacing it. Updates go one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  # The journals are what exposes a database that was put back.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- include "chancery.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "chancery.labels" . | nindent 8 }}
        app.kubernetes.io/component: {{ ternary "waiting" "server" .Values.waiting }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        checksum/config: {{ include "chancery.config" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      automountServiceAccountToken: false
      # They would be named CHANCERY_… after a release of that name, like the program's own variables.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        {{- with .Values.user }}
        runAsUser: {{ int64 . }}
        runAsGroup: {{ int64 . }}
        fsGroup: {{ int64 . }}
        {{- end }}
        # Otherwise each mount opens every file to the group, and PIN files are then refused.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
        {{- with .Values.supplementalGroups }}
        supplementalGroups: {{ toJson . }}
        {{- end }}
      {{- range $key, $value := pick .Values "imagePullSecrets" "serviceAccountName" "nodeSelector" "tolerations" "initContainers" }}
      {{- if $value }}
      {{ $key }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}{{ toYaml .Values.affinity | nindent 8 }}{{ else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "chancery.labels" . | nindent 20 }}
        {{- end }}
      containers:
        - name: chancery
          image: {{ required "image is required" .Values.image | quote }}
          {{- with .Values.imagePullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          {{- if .Values.waiting }}
          # Process 1 gets no signal for which it has no handler (pid_namespaces(7)).
          command: [sh, -c, "trap 'exit 0' TERM; echo waiting; sleep infinity & wait"]
          {{- else }}
          command: [chancery, serve]
          # A start may wait for the database, or for a migration on another node: 15 minutes, as under systemd.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 5
            failureThreshold: 180
          # Never /readyz: a restart cures no outage, and ends the CRLs.
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          # Services learn of the stop at the same time as the server.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          {{- end }}
          workingDir: /tmp
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - {name: CREDENTIALS_DIRECTORY, value: /run/chancery-credentials}
            - {name: PGPASSFILE, value: /run/chancery-credentials/pgpass}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            {{- range $name, $port := include "chancery.ports" . | fromYaml }}
            - {name: {{ $name }}, containerPort: {{ $port }}}
            {{- end }}
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            # One file, so that a derived image keeps its own in that folder.
            - {name: config, mountPath: /etc/chancery/chancery.yaml, subPath: chancery.yaml, readOnly: true}
            - {name: credentials, mountPath: /run/chancery-credentials, readOnly: true}
            - {name: so-pins, mountPath: /run/chancery-so-pins}
            - {name: tmp, mountPath: /tmp}
            - {name: journal, mountPath: /var/lib/chancery-journal}
            {{- if not .Values.config.database }}
            - {name: sqlite, mountPath: /var/lib/chancery}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- with .Values.sidecars }}{{ toYaml . | nindent 8 }}{{ end }}
      volumes:
        - name: config
          configMap: {name: {{ .Release.Name }}}
        - name: credentials
          secret: {secretName: {{ required "secret is required" .Values.secret | quote }}, defaultMode: 288} # 0440
        - name: so-pins
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        - name: tmp
          emptyDir: {}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata: {name: journal}
      spec: {{- include "chancery.claim" .Values.journal | nindent 8 }}
    {{- if not .Values.config.database }}
    - metadata: {name: sqlite}
      spec: {{- include "chancery.claim" .Values.sqlite | nindent 8 }}
    {{- end }}
