apiVersion: v1
kind: Service
metadata:
  name: fieldplane-apiserver
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: fieldplane-apiserver
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  # When the kubelet of its node stops, a pod counts as not ready. The only replica must stay reachable: an operator may need HOLD.
  publishNotReadyAddresses: {{ not .Values.etcd.servers }}
  selector:
    app.kubernetes.io/name: fieldplane-apiserver
  ports:
  - name: https
    port: 443
    targetPort: https
