{{- /* The image of a component: include "fieldplane.image" (list . "io-probe") */}}
{{- define "fieldplane.image" }}
{{- $image := (index . 0).Values.image }}
{{- $digest := get $image.digests (index . 1) }}
{{- $image.registry }}/{{ index . 1 }}:{{ $image.tag | default (printf "v%s" (index . 0).Chart.AppVersion) }}
{{- if $digest }}@{{ $digest }}{{ end }}
{{- end }}

{{- /* The version and commonLabels. The labels by which fieldplane selects its objects cannot be changed. */}}
{{- define "fieldplane.labels" }}
{{- $common := omit (.Values.commonLabels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/part-of" }}
{{- merge (dict "app.kubernetes.io/version" .Chart.AppVersion) $common | toYaml }}
{{- end }}

{{- /* The labels of the console's objects and pods. */}}
{{- define "fieldplane.consoleLabels" }}
{{- $own := dict "app.kubernetes.io/name" "fieldplane-console" "app.kubernetes.io/part-of" "fieldplane" }}
{{- merge $own (include "fieldplane.labels" . | fromYaml) | toYaml }}
{{- end }}

{{- /* Settings of probe and runtime pods, or nothing. */}}
{{- define "fieldplane.podTemplate" }}
{{- $template := deepCopy .Values.fieldPods }}
{{- with .Values.imagePullSecrets }}
{{- $template = mergeOverwrite (dict "spec" (dict "imagePullSecrets" .)) $template }}
{{- end }}
{{- if $template }}
{{- dict "apiVersion" "v1" "kind" "PodTemplate" "template" $template | toYaml }}
{{- end }}
{{- end }}

{{- /* Settings of all pods of this chart. */}}
{{- define "fieldplane.podSettings" }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
{{- toYaml . | nindent 0 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
tolerations:
{{- with .Values.tolerations }}
{{- toYaml . | nindent 0 }}
{{- end }}
- key: fieldplane.dev/maintenance
  operator: Exists
  effect: NoSchedule
{{- with .Values.podSecurityContext }}
securityContext:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- /* Settings of their containers. */}}
{{- define "fieldplane.containerSettings" }}
{{- with .Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- with .Values.securityContext }}
securityContext:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- /* Annotations for the resources that a hook pod needs. */}}
{{- define "fieldplane.beforeHook" }}
helm.sh/hook-weight: "-1"
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
