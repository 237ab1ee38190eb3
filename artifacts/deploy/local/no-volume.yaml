apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: fieldplane-apiserver
  namespace: fieldplane-system
$patch: delete
