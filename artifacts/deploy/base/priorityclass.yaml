# A node that lacks memory or disk space evicts other pods before the server, and the scheduler places the server first.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: fieldplane-apiserver
  labels:
    app.kubernetes.io/part-of: fieldplane
description: For the server of fieldplane, which supervises Units.
# The highest value below the system priority classes.
value: 1000000000
# Preemption could terminate the runtime of a running Unit.
preemptionPolicy: Never
---
# On a full cluster, the successor of a probe or runtime preempts other pods, but never the server.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: fieldplane-field-pods
  labels:
    app.kubernetes.io/part-of: fieldplane
description: For the probes and runtimes of fieldplane, which control equipment.
value: 900000000
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: fieldplane-field-pods-no-preemption
  labels:
    app.kubernetes.io/part-of: fieldplane
description: For new probes and runtimes of fieldplane, while they could preempt older ones that have another class.
value: 900000000
preemptionPolicy: Never
