apiVersion: v1
kind: Service
metadata:
  name: fieldplane-apiserver
  namespace: fieldplane-system
spec:
  # Other replicas serve the requests.
  publishNotReadyAddresses: false
