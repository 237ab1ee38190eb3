# The server's permissions in its own namespace, and one in kube-system.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: fieldplane-apiserver
  namespace: fieldplane-system
  labels:
    app.kubernetes.io/part-of: fieldplane
rules:
# The bundles that TalosClusters name, and the server's own certificates.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [fieldplane-apiserver-tls]
  verbs: [update]
# The port for the APIServices.
- apiGroups: [""]
  resources: [services]
  resourceNames: [fieldplane-apiserver]
  verbs: [get]
# Leader election for the controllers.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [fieldplane-apiserver]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: fieldplane-apiserver
  namespace: fieldplane-system
  labels:
    app.kubernetes.io/part-of: fieldplane
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: fieldplane-apiserver
subjects:
- kind: ServiceAccount
  name: fieldplane-apiserver
  namespace: fieldplane-system
---
# Front proxy authentication: without it the server does not start.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: fieldplane-apiserver:extension-apiserver-authentication-reader
  namespace: kube-system
  labels:
    app.kubernetes.io/part-of: fieldplane
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: extension-apiserver-authentication-reader
subjects:
- kind: ServiceAccount
  name: fieldplane-apiserver
  namespace: fieldplane-system
