# An approved control plane of the demo: see docs/howto/gitops.md. The demo does not apply this directory.
# Copy the name, clusterRef, identity and endpoint from the discovered TalosMachine. The other fields are your decisions.
apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosMachine
metadata: {name: 3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c01, namespace: site-a}
spec:
  clusterRef: {name: plant}
  identity: {uuid: 3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c01, serial: ADV2345001, macAddresses: ["c4:00:ad:10:50:01"]}
  endpoint: 127.0.50.1
  approved: true
  role: controlplane
  # This disk will be erased. status.hardware.disks lists the serial numbers. For a SATA disk, use wwid.
  install:
    diskSelector: {serial: S64KNX0T100001}
  network: {hostname: control-1}
  trust:
    mode: Fingerprint
    # Replace it with the one on the machine's console. Until then, the server sends nothing.
    fingerprint: AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=
