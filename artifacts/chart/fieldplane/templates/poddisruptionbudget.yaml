{{- if .Values.etcd.servers }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: fieldplane-apiserver
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: fieldplane-apiserver
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: fieldplane-apiserver
{{- end }}
