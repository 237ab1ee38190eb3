# The server's cluster-wide permissions. Each rule explains what stops working without it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-apiserver
  labels:
    app.kubernetes.io/part-of: fieldplane
rules:
# Admission: NamespaceLifecycle and namespace selectors of policies.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch]
# Admission of our kinds happens in this server. While it cannot list one of these it is not ready, and refuses every write.
- apiGroups: [admissionregistration.k8s.io]
  resources:
  - mutatingadmissionpolicies
  - mutatingadmissionpolicybindings
  - mutatingwebhookconfigurations
  - validatingadmissionpolicies
  - validatingadmissionpolicybindings
  - validatingwebhookconfigurations
  verbs: [get, list, watch]
# Namespace quotas count our kinds too. Without this rule, the server refuses to create objects for users.
- apiGroups: [""]
  resources: [resourcequotas]
  verbs: [get, list, watch]
- apiGroups: [""]
  resources: [resourcequotas/status]
  verbs: [update]
# API Priority and Fairness of our own requests.
- apiGroups: [flowcontrol.apiserver.k8s.io]
  resources: [flowschemas, prioritylevelconfigurations]
  verbs: [list, watch]
- apiGroups: [flowcontrol.apiserver.k8s.io]
  resources: [flowschemas/status]
  verbs: [patch]
# The probes and the Units' runtimes of every site namespace, and their configuration. Also the record by which the server recognises its
# installation, in its own namespace: without it the server is not ready.
- apiGroups: [""]
  resources: [pods, configmaps]
  verbs: [get, list, watch, create, update, patch, delete]
# A drain waits until the runtime of an active Unit has moved.
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [list, watch, create, delete]
# Controllers and machines become Nodes; a probe or runtime whose node has failed is recreated on another one.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
# The certificates and the pull secret of probes and runtimes: Secrets with fixed names in each namespace. Kubernetes cannot restrict
# create by name.
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [fieldplane-tls, fieldplane-pull]
  verbs: [get, update]
# The server publishes the public part of the certificate for OPC UA servers. It never changes this Secret.
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [fieldplane-client-certificate]
  verbs: [get]
# The server registers its API when it is ready. It withdraws a new registration if the kube-apiserver does not reach it.
- apiGroups: [apiregistration.k8s.io]
  resources: [apiservices]
  resourceNames:
  - v1alpha1.physical.fieldplane.dev
  - v1alpha1.talos.fieldplane.dev
  verbs: [get, create, patch, delete]
# This role owns the APIServices, so that they are deleted with it.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  resourceNames: [fieldplane-apiserver]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: fieldplane-apiserver
  labels:
    app.kubernetes.io/part-of: fieldplane
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: fieldplane-apiserver
subjects:
- kind: ServiceAccount
  name: fieldplane-apiserver
  namespace: fieldplane-system
---
# The host cluster authenticates and authorizes every request: TokenReviews and SubjectAccessReviews.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: fieldplane-apiserver:auth-delegator
  labels:
    app.kubernetes.io/part-of: fieldplane
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:auth-delegator
subjects:
- kind: ServiceAccount
  name: fieldplane-apiserver
  namespace: fieldplane-system
