apiVersion: v1
kind: ServiceAccount
metadata:
  name: fieldplane-apiserver
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
