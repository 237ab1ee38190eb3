# Before Helm deletes the objects of this chart, it runs `kubectl fieldplane uninstall`. Without that, probes and runtimes would be left. If
# a Unit is active or not safe, the Job fails, and Helm deletes nothing.
apiVersion: batch/v1
kind: Job
metadata:
  name: fieldplane-uninstall
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/hook: pre-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 3
  podFailurePolicy:
    rules:
    # It refused, and changed nothing.
    - action: FailJob
      onExitCodes:
        operator: In
        values: [1]
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: fieldplane-uninstall
      {{- include "fieldplane.podSettings" . | trim | nindent 6 }}
      containers:
      - name: uninstall
        image: {{ include "fieldplane.image" (list . "kubectl-fieldplane") }}
        args: [uninstall, --yes, --server-namespace={{ .Release.Namespace }}]
        {{- include "fieldplane.containerSettings" . | trim | nindent 8 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: fieldplane-uninstall
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/hook: pre-delete
    {{- include "fieldplane.beforeHook" . | trim | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: fieldplane-uninstall
  annotations:
    helm.sh/hook: pre-delete
    {{- include "fieldplane.beforeHook" . | trim | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: fieldplane-uninstall
subjects:
- kind: ServiceAccount
  name: fieldplane-uninstall
  namespace: {{ .Release.Namespace }}
---
# All permissions that the command needs without --delete-data.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-uninstall
  annotations:
    helm.sh/hook: pre-delete
    {{- include "fieldplane.beforeHook" . | trim | nindent 4 }}
rules:
- apiGroups: [physical.fieldplane.dev]
  resources: [units]
  verbs: [list]
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list, delete]
- apiGroups: [""]
  resources: [pods, serviceaccounts, services]
  verbs: [list, delete]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [fieldplane-tls, fieldplane-pull, fieldplane-apiserver-tls, fieldplane-console-generated-tls]
  verbs: [list, delete]
- apiGroups: [apps]
  resources: [deployments]
  verbs: [list, delete]
- apiGroups: [networking.k8s.io]
  resources: [ingresses, networkpolicies]
  verbs: [list, delete]
- apiGroups: [batch]
  resources: [jobs]
  verbs: [list, delete]
- apiGroups: [monitoring.coreos.com]
  resources: [podmonitors, prometheusrules, servicemonitors]
  verbs: [list, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [list, delete]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [fieldplane-apiserver]
  verbs: [list, delete]
- apiGroups: [apiregistration.k8s.io]
  resources: [apiservices]
  verbs: [get, list, delete]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterrolebindings, clusterroles, rolebindings, roles]
  verbs: [list, delete]
- apiGroups: [scheduling.k8s.io]
  resources: [priorityclasses]
  verbs: [list, delete]
- apiGroups: [flowcontrol.apiserver.k8s.io]
  resources: [flowschemas, prioritylevelconfigurations]
  verbs: [list, delete]
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
  verbs: [list, delete]
