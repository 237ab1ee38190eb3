# Only plant creates fieldplane objects in a simulated namespace, or changes their spec, because only plant replaces the real addresses.
# The rule has no list of kinds or addresses, so it also covers new ones.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: simulation}
spec:
  matchConstraints:
    namespaceSelector:
      matchExpressions: [{key: demo.fieldplane.dev/simulated, operator: Exists}]
    resourceRules:
    - apiGroups: [physical.fieldplane.dev, talos.fieldplane.dev]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: ["*"] # This matches no subresource, so commands, tag writes and overrides work.
  matchConditions:
  - {name: not-plant, expression: "request.userInfo.username != 'plant'"}
  validations:
  # The garbage collector changes metadata. After the fault "replaced", `device accept` changes allowedIdentities.
  - expression: >-
      oldObject != null && [object.spec, oldObject.spec].all(spec, spec.all(field,
      field == 'allowedIdentities' || object.spec[?field] == oldObject.spec[?field]))
    message: a change in a simulation could reach real devices. Edit your manifests, and run `plant simulate` again
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: simulation}
spec: {policyName: simulation, validationActions: [Deny]}
---
# Without its label, a simulated namespace would be unprotected.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: simulation-label}
spec:
  matchConstraints:
    objectSelector:
      matchExpressions: [{key: demo.fieldplane.dev/simulated, operator: Exists}]
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [namespaces]}
  validations:
  - expression: "'demo.fieldplane.dev/simulated' in object.metadata.labels"
    message: a simulation needs the label demo.fieldplane.dev/simulated. To end it, run `plant simulate --end`
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: simulation-label}
spec: {policyName: simulation-label, validationActions: [Deny]}
