# A chart cannot label the namespace of its release, so the policy fieldplane-store does not select it. This one protects it by name.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: fieldplane-namespace
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
spec:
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
      resourceNames: [{{ quote .Release.Namespace }}]
      scope: "*"
  validations:
  - expression: oldObject.metadata.?labels[?'fieldplane.dev/keep'].orValue('') == 'false'
    message: it contains the store of fieldplane. Use helm uninstall, or first set the label fieldplane.dev/keep=false
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: fieldplane-namespace
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
spec:
  policyName: fieldplane-namespace
  validationActions: [Deny]
