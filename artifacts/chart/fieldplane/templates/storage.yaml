{{- if not (or .Values.etcd.servers .Values.storage.existingClaim) }}
{{- $keep := dict "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" "helm.sh/resource-policy" "keep"
  "kustomize.toolkit.fluxcd.io/prune" "disabled" }}
# The store of the server. Its quota is 8 GiB; the rest is for the write-ahead log and for defragmentation.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: fieldplane-apiserver
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: fieldplane-apiserver
    app.kubernetes.io/part-of: fieldplane
    fieldplane.dev/keep: "true"
    {{- include "fieldplane.labels" $ | nindent 4 }}
  annotations:
    # `kubectl fieldplane uninstall --delete-data` deletes it.
    {{- merge dict .Values.storage.annotations $keep | toYaml | nindent 4 }}
spec:
  accessModes: [ReadWriteOnce]
  {{- if or .Values.storage.className .Values.storage.local.node }}
  storageClassName: {{ .Values.storage.className | quote }}
  {{- end }}
  resources:
    requests:
      storage: {{ .Values.storage.size }}
{{- if .Values.storage.local.node }}
---
apiVersion: v1
kind: PersistentVolume
metadata:
  name: fieldplane-apiserver
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
  annotations:
    {{- toYaml $keep | nindent 4 }}
spec:
  accessModes: [ReadWriteOnce]
  capacity:
    storage: {{ .Values.storage.size }}
  persistentVolumeReclaimPolicy: Retain
  claimRef:
    name: fieldplane-apiserver
    namespace: {{ .Release.Namespace }}
  # The kubelet makes a local volume writable for the server. It does not do that for hostPath.
  local:
    path: {{ .Values.storage.local.path | quote }}
  nodeAffinity:
    required:
      nodeSelectorTerms:
      - matchExpressions:
        - key: kubernetes.io/hostname
          operator: In
          values: [{{ .Values.storage.local.node | quote }}]
{{- end }}
{{- end }}
