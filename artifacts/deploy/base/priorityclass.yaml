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
