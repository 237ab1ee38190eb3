# An approved worker of the demo. control-1.yaml explains the fields.
apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosMachine
metadata: {name: 3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c03, namespace: site-a}
spec:
  clusterRef: {name: plant}
  identity: {uuid: 3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c03, serial: ADV2345003, macAddresses: ["c4:00:ad:10:50:03"]}
  endpoint: 127.0.50.3
  approved: true
  role: worker
  install:
    diskSelector: {serial: S64KNX0T100003}
  network: {hostname: mixer-1}
