# Generated from artifacts/deploy/base/policy.yaml by make codegen.
# A namespace with a Unit that is not at rest cannot be deleted: Kubernetes would end the Unit's runtime first, and leave the outputs as
# they are. The server keeps the ConfigMap that names such namespaces. The policy works while the server is down. Without the ConfigMap
# it refuses nothing.
#
# An uninstall keeps this policy and its binding. If either is deleted, the kube-apiserver stops watching ConfigMaps for policies until it
# restarts, so a new installation would be unprotected: https://github.com/kubernetes/kubernetes/issues/130887
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: fieldplane-active-units
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: v1
    kind: ConfigMap
  # With all defaults. Otherwise `kubectl apply --server-side` after `kubectl apply` has a conflict.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [namespaces]
      scope: "*"
  validations:
  - expression: "has(oldObject.metadata.deletionTimestamp) || !has(params.data) || !(oldObject.metadata.name in params.data)"
    messageExpression: >-
      'namespace ' + oldObject.metadata.name + ' has Units that are not at rest: ' + params.data[oldObject.metadata.name] +
      '. Stop them first: kubectl fieldplane stop UNIT -n ' + oldObject.metadata.name +
      '. If one keeps a pending stop or cannot become safe, unlock and delete it'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: fieldplane-active-units
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: fieldplane-active-units
  validationActions: [Deny]
  paramRef:
    name: fieldplane-active-units
    namespace: {{ .Release.Namespace }}
    parameterNotFoundAction: Allow
---
# Annotations keep Flux, Argo CD and Helm from pruning the store. `kubectl delete -k` and `kubectl apply --prune` ignore them.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: fieldplane-store
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchLabels:
        fieldplane.dev/keep: "true"
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [namespaces, persistentvolumeclaims]
      scope: "*"
  validations:
  - expression: "false"
    message: it contains the store of fieldplane. Use kubectl fieldplane uninstall, or first remove the label fieldplane.dev/keep
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: fieldplane-store
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
spec:
  policyName: fieldplane-store
  validationActions: [Deny]
