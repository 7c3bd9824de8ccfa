apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "chancery.labels" . | nindent 4 }}
  annotations: {{- toYaml .Values.service.annotations | nindent 4 }}
spec:
  type: {{ .Values.service.type }}
  {{- with pick .Values.service "loadBalancerIP" "loadBalancerClass" "loadBalancerSourceRanges" }}{{ toYaml . | nindent 2 }}{{ end }}
  selector: {{- include "chancery.servers" . | nindent 4 }}
  # An ACME client must stay with one node, and limits and the audit log go by the client's address.
  sessionAffinity: ClientIP
  {{- if ne .Values.service.type "ClusterIP" }}
  externalTrafficPolicy: Local
  {{- end }}
  ports:
    - {name: https, port: {{ .Values.service.port }}, targetPort: https}
    {{- range $name, $port := pick (include "chancery.ports" . | fromYaml) "admin" "programs" "est" }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-crl
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "chancery.labels" . | nindent 4 }}
  annotations: {{- toYaml .Values.crlService.annotations | nindent 4 }}
spec:
  type: {{ .Values.crlService.type }}
  {{- with pick .Values.crlService "loadBalancerIP" "loadBalancerClass" "loadBalancerSourceRanges" }}{{ toYaml . | nindent 2 }}{{ end }}
  selector: {{- include "chancery.servers" . | nindent 4 }}
  # Without HSMs or the database no pod is ready, yet each still has its CRLs.
  publishNotReadyAddresses: true
  {{- if ne .Values.crlService.type "ClusterIP" }}
  externalTrafficPolicy: Local
  {{- end }}
  ports:
    - {name: http, port: {{ .Values.crlService.port }}, targetPort: http}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-pods
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "chancery.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- include "chancery.servers" . | nindent 4 }}
  publishNotReadyAddresses: true
  {{- if .Values.listeners.metrics }}
  ports:
    - {name: metrics, port: 9190, targetPort: metrics}
  {{- end }}
