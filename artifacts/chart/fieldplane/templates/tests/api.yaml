# `helm test` calls the API through the kube-apiserver, as users do.
apiVersion: v1
kind: Pod
metadata:
  name: fieldplane-test
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  restartPolicy: Never
  serviceAccountName: fieldplane-test
  {{- include "fieldplane.podSettings" . | trim | nindent 2 }}
  containers:
  - name: status
    image: {{ include "fieldplane.image" (list . "kubectl-fieldplane") }}
    args: [status, --namespace={{ .Release.Namespace }}]
    {{- include "fieldplane.containerSettings" . | trim | nindent 4 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: fieldplane-test
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/hook: test
    {{- include "fieldplane.beforeHook" . | trim | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: fieldplane-test
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/hook: test
    {{- include "fieldplane.beforeHook" . | trim | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: fieldplane-view
subjects:
- kind: ServiceAccount
  name: fieldplane-test
  namespace: {{ .Release.Namespace }}
