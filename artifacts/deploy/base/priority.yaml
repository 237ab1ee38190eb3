# Priority levels for the kube-apiserver and for this server, which follows the same objects.
#
# Commands to Units and timed overrides have seats that other requests cannot take. All users share these seats, with fair queueing.
# So a user who deliberately keeps many commands open can delay a HOLD, also in another namespace.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata:
  name: fieldplane-commands
  labels:
    app.kubernetes.io/part-of: fieldplane
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 10
    lendablePercent: 0
    limitResponse:
      type: Queue
      queuing:
        queues: 64
        handSize: 6
        queueLengthLimit: 50
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: fieldplane-commands
  labels:
    app.kubernetes.io/part-of: fieldplane
spec:
  priorityLevelConfiguration:
    name: fieldplane-commands
  matchingPrecedence: 700
  distinguisherMethod:
    type: ByUser
  rules:
  - subjects:
    - kind: Group
      group:
        name: system:authenticated
    resourceRules:
    - apiGroups: [physical.fieldplane.dev]
      resources: [iomodules/override, units/command, units/override]
      verbs: [create]
      namespaces: ["*"]
---
# This server's requests to the kube-apiserver. Without this it shares its seats with all other ServiceAccounts.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata:
  name: fieldplane-apiserver
  labels:
    app.kubernetes.io/part-of: fieldplane
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 20
    lendablePercent: 50
    limitResponse:
      type: Queue
      queuing:
        queues: 1
        handSize: 1
        queueLengthLimit: 1000
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: fieldplane-apiserver
  labels:
    app.kubernetes.io/part-of: fieldplane
spec:
  priorityLevelConfiguration:
    name: fieldplane-apiserver
  matchingPrecedence: 710
  rules:
  - subjects:
    - kind: ServiceAccount
      serviceAccount:
        name: fieldplane-apiserver
        namespace: fieldplane-system
    resourceRules:
    - apiGroups: ["*"]
      resources: ["*"]
      verbs: ["*"]
      namespaces: ["*"]
      clusterScope: true
    nonResourceRules:
    - nonResourceURLs: ["*"]
      verbs: ["*"]
