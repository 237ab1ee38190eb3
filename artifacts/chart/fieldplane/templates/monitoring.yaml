{{- /* The monitoring directory has copies of artifacts/monitoring, which make codegen writes. */}}
{{- if .Values.monitoring.enabled }}
{{- range $path, $_ := .Files.Glob "monitoring/*.yaml" }}
{{- $object := $.Files.Get $path | replace "fieldplane-system" $.Release.Namespace | fromYaml }}
{{- $_ := set $object.metadata "labels" (merge (dict "app.kubernetes.io/version" $.Chart.AppVersion)
  $object.metadata.labels $.Values.monitoring.labels $.Values.commonLabels) }}
---
{{ toYaml $object }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: fieldplane-dashboard
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
    grafana_dashboard: "1"
data:
  fieldplane.json: |
    {{- .Files.Get "monitoring/dashboard.json" | nindent 4 }}
{{- end }}
