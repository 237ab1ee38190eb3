# Generated from artifacts/deploy/base/rbac-users.yaml by make codegen.
# Roles for users. The first two are part of the cluster's own roles view, edit and admin. Permissions that start machines, move equipment
# or reach undeclared devices or other clusters (approve, override, command, start, endpoint, discover, reboot, consent, reset, replace,
# upgradeplan, backup, config, scan, kubeconfig, talosconfig, escalate) are not: bind them by name to the users who are responsible.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-view
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [physical.fieldplane.dev]
  resources:
  - alarms
  - controllers
  - controllers/status
  - controlmodules
  - controlmodules/status
  - deviceprofiles
  - devicescans
  - devicescans/status
  - iomodules
  - iomodules/channels
  - iomodules/status
  - journalrecords
  - units
  - units/status
  - units/tags
  verbs: [get, list, watch]
- apiGroups: [talos.fieldplane.dev]
  resources:
  - talosclusters
  - talosclusters/status
  - talosmachines
  - talosmachines/status
  verbs: [get, list, watch]
# For kubectl fieldplane device client-certificate. The ConfigMap has no private key.
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [fieldplane-client-certificate]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-edit
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [physical.fieldplane.dev]
  resources: [controllers, controlmodules, deviceprofiles, devicescans, iomodules, units]
  verbs: [create, update, patch, delete, deletecollection]
- apiGroups: [talos.fieldplane.dev]
  resources: [talosclusters, talosmachines]
  verbs: [create, update, patch, delete, deletecollection]
---
# For the account of Flux or Argo CD. It declares objects. It cannot send commands, approve machines or unlock Units.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-gitops
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [physical.fieldplane.dev]
  resources: [controllers, controlmodules, deviceprofiles, devicescans, iomodules, units]
  verbs: [get, list, watch, create, update, patch, delete]
- apiGroups: [talos.fieldplane.dev]
  resources: [talosclusters, talosmachines]
  verbs: [get, list, watch, create, update, patch, delete]
# Argo CD caches all that discovery offers.
- apiGroups: [physical.fieldplane.dev]
  resources: [alarms]
  verbs: [get, list, watch]
# To declare watchdogs, and to edit Units at rest.
- apiGroups: [physical.fieldplane.dev]
  resources: [units/command]
  verbs: [override]
# To set spec.publish.
- apiGroups: [physical.fieldplane.dev]
  resources: [units/tags]
  verbs: [watch]
---
# For users who approve machines. Bind it in the namespaces for which they are responsible. An approval also covers the TalosCluster,
# because its patches and its installer are part of each machine's configuration.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-approver
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [talos.fieldplane.dev]
  resources: [talosclusters, talosmachines]
  verbs: [get, list, watch]
- apiGroups: [talos.fieldplane.dev]
  resources: [talosmachines/approval]
  verbs: [get, update, patch, approve]
# To see a difference before accepting it.
- apiGroups: [talos.fieldplane.dev]
  resources: [talosmachines/config]
  verbs: [get]
# To see the plan of an upgrade before starting it.
- apiGroups: [talos.fieldplane.dev]
  resources: [talosclusters/upgradeplan]
  verbs: [create]
---
# For users who maintain machines. They request a sweep, see configurations, reboot a machine, and give
# consent to the effects of a reboot. Consent for Units also needs fieldplane-unit-override in their namespaces. They cannot approve.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-talos-operator
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [talos.fieldplane.dev]
  resources: [talosclusters, talosmachines]
  verbs: [get, list, watch]
- apiGroups: [talos.fieldplane.dev]
  resources: [talosclusters/discover, talosclusters/backup, talosmachines/reboot, talosmachines/consent]
  verbs: [create]
- apiGroups: [talos.fieldplane.dev]
  resources: [talosmachines/config]
  verbs: [get]
---
# For users who take machines out of their cluster. A reset erases a running machine. A replacement removes a dead one from etcd and
# Kubernetes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-machine-remover
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [talos.fieldplane.dev]
  resources: [talosclusters, talosmachines]
  verbs: [get, list, watch]
- apiGroups: [talos.fieldplane.dev]
  resources: [talosmachines/reset, talosmachines/replace]
  verbs: [create]
---
# For users of the clusters of a namespace. They get a kubeconfig in their own name. RBAC in that cluster decides what it allows.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-kubeconfig
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [talos.fieldplane.dev]
  resources: [talosclusters/kubeconfig]
  verbs: [create]
---
# For users who diagnose machines with talosctl, with the role os:reader. They read the logs of all pods, and the token with which Nodes
# join. It has an effect only in a ClusterRoleBinding.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-talosconfig
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [talos.fieldplane.dev]
  resources: [talosclusters/talosconfig]
  verbs: [create]
---
# For administrators of all TalosClusters. They get any group and any Talos role, such as system:masters and os:admin. Bind it beside one of
# the two roles above. It has an effect only in a ClusterRoleBinding.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-access-escalate
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [talos.fieldplane.dev]
  resources: [talosclusters/kubeconfig, talosclusters/talosconfig]
  verbs: [escalate]
---
# For users and screens that may stop equipment, but not start it. They send HOLD, STOP and ABORT, and see tags.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-unit-stop
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [physical.fieldplane.dev]
  resources: [alarms, controllers, controlmodules, iomodules, units]
  verbs: [get, list, watch]
- apiGroups: [physical.fieldplane.dev]
  resources: [units/command]
  verbs: [create]
- apiGroups: [physical.fieldplane.dev]
  resources: [units/tags]
  verbs: [get, watch]
---
# For the screens of the shared console, without a login. They read all that the console shows, and send HOLD, STOP and ABORT.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-station
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [physical.fieldplane.dev]
  resources: [alarms, controllers, controlmodules, deviceprofiles, devicescans, iomodules, journalrecords, units]
  verbs: [get, list, watch]
- apiGroups: [talos.fieldplane.dev]
  resources: [talosclusters, talosmachines]
  verbs: [get, list, watch]
- apiGroups: [physical.fieldplane.dev]
  resources: [iomodules/channels]
  verbs: [get]
- apiGroups: [physical.fieldplane.dev]
  resources: [units/tags]
  verbs: [get, watch]
- apiGroups: [physical.fieldplane.dev]
  resources: [units/command]
  verbs: [create]
---
# For screens at which anyone may operate Units without a login. It is the sum of fieldplane-station and fieldplane-unit-operator.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-station-operator
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [physical.fieldplane.dev]
  resources: [alarms, controllers, controlmodules, deviceprofiles, devicescans, iomodules, journalrecords, units]
  verbs: [get, list, watch]
- apiGroups: [talos.fieldplane.dev]
  resources: [talosclusters, talosmachines]
  verbs: [get, list, watch]
- apiGroups: [physical.fieldplane.dev]
  resources: [iomodules/channels]
  verbs: [get]
- apiGroups: [physical.fieldplane.dev]
  resources: [units/tags]
  verbs: [get, watch, update]
- apiGroups: [physical.fieldplane.dev]
  resources: [units/command]
  verbs: [create, start, manual]
# Without the verb override, a request to an override subresource can only end an override.
- apiGroups: [physical.fieldplane.dev]
  resources: [alarms/acknowledge, alarms/shelve, iomodules/override, units/override]
  verbs: [create]
---
# For users who operate Units. They stop and start them, also manually, see tags, write values, and acknowledge and shelve alarms.
# They can end a timed override, but cannot begin one, or ignore the cause of a hold.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-unit-operator
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [physical.fieldplane.dev]
  resources: [alarms, controllers, controlmodules, iomodules, units]
  verbs: [get, list, watch]
- apiGroups: [physical.fieldplane.dev]
  resources: [units/command]
  verbs: [create, start, manual]
- apiGroups: [physical.fieldplane.dev]
  resources: [units/tags]
  verbs: [get, watch, update]
- apiGroups: [physical.fieldplane.dev]
  resources: [alarms/acknowledge, alarms/shelve, iomodules/override, units/override]
  verbs: [create]
- apiGroups: [physical.fieldplane.dev]
  resources: [journalrecords]
  verbs: [get, list, watch]
---
# For users who may bypass an interlock, take a device out of service, unlock a Unit for edits, and run a Unit although a required IOModule
# is not Online. Bind it beside fieldplane-unit-operator or fieldplane-edit.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-unit-override
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [physical.fieldplane.dev]
  resources: [units/command]
  verbs: [override]
- apiGroups: [physical.fieldplane.dev]
  resources: [iomodules/override, units/override]
  verbs: [create]
---
# For users who scan for field devices. A scan connects to every address that they declare.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-device-scanner
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [physical.fieldplane.dev]
  resources: [devicescans]
  verbs: [get, list, watch, create, delete, scan]
---
# For auditors, and for tools that export the journal. They see who did what, with previous and new values.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-journal-reader
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [physical.fieldplane.dev]
  resources: [journalrecords]
  verbs: [get, list, watch]
---
# For simulators of Controllers with `heartbeat: External`. Users with this role can make any simulation in the namespace look alive.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: fieldplane-simulator
  labels:
    app.kubernetes.io/part-of: fieldplane
    {{- include "fieldplane.labels" $ | nindent 4 }}
rules:
- apiGroups: [physical.fieldplane.dev]
  resources: [controllers]
  verbs: [get, list, watch]
- apiGroups: [physical.fieldplane.dev]
  resources: [controllers/status]
  verbs: [patch]
