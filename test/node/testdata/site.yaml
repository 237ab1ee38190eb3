apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata:
  name: mixer
  namespace: site
spec:
  protocol: modbus
  modbus:
    endpoint: ENDPOINT
  channels:
  - name: speed
    address: holding:0
    dataType: uint16
    access: ReadWrite
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata:
  name: mixing
  namespace: site
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata:
  name: drive
  namespace: site
spec:
  unitRef:
    name: mixing
  tags:
  - name: speed
    ioModuleRef:
      name: mixer
    channel: speed
    access: ReadWrite
    safeValue: "7"
