# A Unit that exists for one round. Its input is above the limit of its alarm.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: DeviceProfile
metadata: {name: $NAME}
spec:
  protocol: modbus
  channels:
  - {name: input, address: "holding:0", dataType: uint16}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: $NAME}
spec:
  protocol: modbus
  modbus: {endpoint: "$ENDPOINT", maxConnections: 1}
  profileRef: {name: $NAME}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: $NAME}
spec:
  unitRef: {name: $NAME}
  tags:
  - {name: input, ioModuleRef: {name: $NAME}, channel: input, alarm: {high: 50, instruction: Acknowledge it.}}
  - {name: output, ioModuleRef: {name: $NAME}, address: "holding:1", dataType: uint16, access: ReadWrite, safeValue: "0"}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: $NAME}
spec: {}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Controller
metadata: {name: $NAME}
spec: {simulation: true}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: DeviceScan
metadata: {name: $NAME}
spec:
  addresses: [127.0.191.2]
  protocols: [{protocol: modbus, port: 5020}]
