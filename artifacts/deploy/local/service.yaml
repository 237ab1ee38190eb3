apiVersion: v1
kind: Service
metadata:
  name: fieldplane-apiserver
  namespace: fieldplane-system
spec:
  $patch: replace
  type: ExternalName
  externalName: 127.0.0.1
  ports:
  - name: https
    port: 18443
