{{- if .Values.networkPolicies.enabled }}
# The addresses of the kube-apiserver are not known here, so every client may connect. The server authenticates them.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: fieldplane-apiserver
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: fieldplane-apiserver
  policyTypes: [Ingress]
  ingress:
  - ports:
    - port: 8443
{{- range .Values.networkPolicies.namespaces }}
---
# Kubelets can always reach the pods of their node.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: fieldplane-field-pods
  namespace: {{ . }}
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/managed-by: fieldplane
    matchExpressions:
    - {key: app.kubernetes.io/name, operator: In, values: [io-probe, unit-runtime]}
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: {{ $.Release.Namespace }}
      podSelector:
        matchLabels:
          app.kubernetes.io/name: fieldplane-apiserver
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: unit-runtime
          app.kubernetes.io/managed-by: fieldplane
    ports:
    - port: 9443
  {{- with $.Values.networkPolicies.metricsNamespace }}
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: {{ . }}
    ports:
    - port: 9080
    # Tag values.
    - port: 9443
  {{- end }}
  egress:
  {{- with $.Values.networkPolicies.deviceNetworks }}
  - to:
    {{- range . }}
    - ipBlock:
        cidr: {{ . }}
    {{- end }}
  {{- end }}
  - to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: io-probe
          app.kubernetes.io/managed-by: fieldplane
    ports:
    - port: 9443
  # DNS lookups of devices.
  - to:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: kube-system
    ports:
    - {port: 53, protocol: UDP}
    - {port: 53, protocol: TCP}
{{- end }}
{{- end }}
