# Generated from artifacts/deploy/base/confinement.yaml by make codegen.
# RBAC cannot limit what an account creates. These policies limit the server's ServiceAccount to its own objects, and its pods to those of
# probes and runtimes. They do not apply to other users. docs/security.md lists what the account can still do.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: fieldplane-server-objects
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
spec:
  failurePolicy: Fail
  # With all defaults. Otherwise `kubectl apply --server-side` after `kubectl apply` has a conflict.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE, UPDATE, DELETE]
      resources: [pods, pods/*, configmaps, secrets, resourcequotas/status]
      scope: "*"
    - apiGroups: [policy]
      apiVersions: [v1]
      operations: [CREATE, DELETE]
      resources: [poddisruptionbudgets]
      scope: "*"
    - apiGroups: [coordination.k8s.io]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [leases]
      scope: "*"
    - apiGroups: [apiregistration.k8s.io]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [apiservices]
      scope: "*"
  # In any namespace, so that the policy also applies if a kustomization moves the server.
  matchConditions:
  - name: server
    expression: request.userInfo.username.matches('^system:serviceaccount:[^:]+:fieldplane-apiserver$')
  variables:
  - name: resource
    expression: request.resource.resource
  # The stored object decides who owns it. Otherwise the server could label any object as its own.
  - name: target
    expression: "request.operation == 'CREATE' ? dyn(object) : dyn(oldObject)"
  - name: written
    expression: dyn(object)
  - name: name
    expression: variables.target.metadata.name
  - name: serverNamespace
    expression: request.userInfo.username.split(':')[2]
  - name: inServerNamespace
    expression: request.namespace == variables.serverNamespace
  - name: ofFieldPod
    expression: >-
      variables.name.matches('^(network-io-probe|controller-io-probe|unit-runtime|unit-takeover|device-scan)($|-)') &&
      has(variables.target.metadata.labels) &&
      'app.kubernetes.io/managed-by' in variables.target.metadata.labels &&
      variables.target.metadata.labels['app.kubernetes.io/managed-by'] == 'fieldplane'
  validations:
  - expression: "!(variables.resource in ['pods', 'poddisruptionbudgets']) || variables.ofFieldPod"
    message: the server may write only the pods and PodDisruptionBudgets of its probes and runtimes
    reason: Forbidden
  - expression: >-
      variables.resource != 'pods' || request.operation != 'UPDATE' ||
      variables.written.spec.containers.map(c, c.image) == variables.target.spec.containers.map(c, c.image)
    message: the server may not change the image of a pod
    reason: Forbidden
  - expression: >-
      variables.resource != 'poddisruptionbudgets' || request.operation != 'CREATE' ||
      'fieldplane.dev/unit-uid' in variables.written.spec.selector.matchLabels
    message: a PodDisruptionBudget of the server must select the runtimes of one Unit
    reason: Forbidden
  - expression: >-
      variables.resource != 'configmaps' || variables.ofFieldPod || variables.name == 'fieldplane-client-certificate' ||
      (variables.inServerNamespace && variables.name in ['fieldplane-installation', 'fieldplane-active-units', 'fieldplane-store-backup'])
    message: the server may write only its own ConfigMaps
    reason: Forbidden
  - expression: >-
      variables.resource != 'secrets' || variables.name in ['fieldplane-tls', 'fieldplane-pull', 'fieldplane-client-certificate'] ||
      (variables.inServerNamespace && variables.name == 'fieldplane-apiserver-tls')
    message: the server may write only its own Secrets
    reason: Forbidden
  # Kubernetes would fill a Secret of the type kubernetes.io/service-account-token with the token of any account.
  - expression: >-
      variables.resource != 'secrets' || variables.target.type in ['Opaque', 'kubernetes.io/tls', 'kubernetes.io/dockerconfigjson']
    message: the server may write only Secrets with certificates or registry credentials
    reason: Forbidden
  - expression: variables.resource != 'leases' || variables.name == 'fieldplane-apiserver'
    message: the server may create only its own Lease
    reason: Forbidden
  - expression: variables.resource != 'apiservices' || variables.written.spec.service.namespace == variables.serverNamespace
    message: an APIService of the server must name a Service in the server's namespace
    reason: Forbidden
  # A write to the status can also change metadata. With a missing owner, the garbage collector would delete the quota.
  - expression: >-
      variables.resource != 'resourcequotas' || (
      ['labels', 'annotations', 'ownerReferences', 'finalizers'].all(field,
      variables.written.metadata[?field] == variables.target.metadata[?field]) &&
      variables.written.status.hard == variables.target.status.hard &&
      variables.target.status.used.all(k,
      k.endsWith('.fieldplane.dev') || variables.written.status.used[k] == variables.target.status.used[k]))
    message: the server may change only the counts of fieldplane's kinds in a ResourceQuota
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: fieldplane-server-objects
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
spec:
  policyName: fieldplane-server-objects
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: fieldplane-server-pods
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
      scope: "*"
  matchConditions:
  - name: server
    expression: request.userInfo.username.matches('^system:serviceaccount:[^:]+:fieldplane-apiserver$')
  variables:
  # It must stay the first variable: kustomizations patch it. Any tag is allowed, because old and new servers coexist during an upgrade.
  - name: registry
    expression: "'{{ .Values.image.registry }}/'"
  - name: pod
    expression: object.spec
  - name: container
    expression: object.spec.containers[0]
  - name: volumes
    expression: "has(object.spec.volumes) ? object.spec.volumes : []"
  - name: secrets
    expression: "['fieldplane-tls', 'fieldplane-device-credentials', 'fieldplane-client-certificate']"
  validations:
  - expression: size(variables.pod.containers) == 1 && !has(variables.pod.initContainers)
    message: a pod of the server must have one container; exclude it from the injection of sidecars
    reason: Forbidden
  - expression: >-
      ['io-probe:', 'io-probe@', 'unit-runtime:', 'unit-runtime@'].exists(name,
      variables.container.image.startsWith(variables.registry + name))
    messageExpression: >-
      'the image must be io-probe or unit-runtime in ' + variables.registry + '; for another registry, change the variable of this policy'
    reason: Forbidden
  - expression: >-
      (!has(variables.pod.serviceAccountName) || variables.pod.serviceAccountName == 'default') &&
      has(variables.pod.automountServiceAccountToken) && !variables.pod.automountServiceAccountToken
    message: a pod of the server must have no ServiceAccount and no token
    reason: Forbidden
  - expression: >-
      !has(variables.pod.hostNetwork) && !has(variables.pod.hostPID) && !has(variables.pod.hostIPC) && !has(variables.pod.resourceClaims) &&
      (!has(variables.container.ports) || variables.container.ports.all(port, !has(port.hostPort)))
    message: a pod of the server must not use the network, the processes, the ports or the devices of its node
    reason: Forbidden
  # The kubelet sends these requests from the network of the node.
  - expression: >-
      !has(variables.container.lifecycle) && !has(variables.container.startupProbe) &&
      (!has(variables.container.livenessProbe) ||
      (has(variables.container.livenessProbe.httpGet) && !has(variables.container.livenessProbe.httpGet.host))) &&
      (!has(variables.container.readinessProbe) ||
      (has(variables.container.readinessProbe.httpGet) && !has(variables.container.readinessProbe.httpGet.host)))
    message: a pod of the server may have only checks of its own address by HTTP, and no hooks
    reason: Forbidden
  # These list what is allowed, so that new fields of Kubernetes are refused. Admission of the host cluster may add fsGroup and a level.
  - expression: >-
      dyn(variables.pod.securityContext).all(field,
      field in ['runAsNonRoot', 'runAsUser', 'runAsGroup', 'seccompProfile', 'fsGroup', 'seLinuxOptions']) &&
      variables.pod.securityContext.runAsNonRoot &&
      variables.pod.securityContext.seccompProfile.type == 'RuntimeDefault' &&
      (!has(variables.pod.securityContext.seLinuxOptions) ||
      dyn(variables.pod.securityContext.seLinuxOptions).all(field, field == 'level'))
    message: a pod of the server must run without root, and with the default profiles of its node
    reason: Forbidden
  - expression: >-
      dyn(variables.container.securityContext).all(field,
      field in ['allowPrivilegeEscalation', 'readOnlyRootFilesystem', 'capabilities']) &&
      !variables.container.securityContext.allowPrivilegeEscalation &&
      variables.container.securityContext.capabilities.drop == ['ALL'] &&
      !has(variables.container.securityContext.capabilities.add)
    message: a container of the server must have no privileges and no capabilities
    reason: Forbidden
  - expression: >-
      variables.volumes.all(volume,
      has(volume.emptyDir) ||
      (has(volume.configMap) && volume.configMap.name.matches('^(network-io-probe|controller-io-probe|unit-runtime|device-scan)($|-)')) ||
      (has(volume.secret) && volume.secret.secretName in variables.secrets) ||
      (has(volume.projected) && volume.projected.sources.all(source, has(source.secret) && source.secret.name in variables.secrets)))
    message: a pod of the server may mount only its configuration, its certificates and the credentials of devices
    reason: Forbidden
  - expression: >-
      !has(variables.container.envFrom) &&
      (!has(variables.container.env) || variables.container.env.all(entry, !has(entry.valueFrom) || has(entry.valueFrom.fieldRef)))
    message: a pod of the server must not take its environment from Secrets or ConfigMaps
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: fieldplane-server-pods
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
spec:
  policyName: fieldplane-server-pods
  validationActions: [Deny]
