apiVersion: apps/v1
kind: Deployment
metadata:
  name: fieldplane-apiserver
  namespace: fieldplane-system
$patch: delete
