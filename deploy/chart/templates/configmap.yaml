apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "chancery.labels" . | nindent 4 }}
data:
  chancery.yaml: | {{- include "chancery.config" . | nindent 4 }}
