apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: oven-io}
spec:
  protocol: modbus
  modbus: {endpoint: "tcp://$REAL"}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: plc}
spec:
  protocol: s7
  s7: {endpoint: "tcp://$REAL"}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: oven}
spec:
  unitRef: {name: baking}
  tags:
  - {name: door-open, ioModuleRef: {name: oven-io}, address: "discrete:0", dataType: bool}
  - {name: heater, ioModuleRef: {name: oven-io}, address: "coil:0", dataType: bool, access: ReadWrite, safeValue: "false"}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: baking}
spec:
  interlocks:
  - {name: door, tag: oven/door-open, in: ["true"]}
  publish: {broker: "mqtt://$REAL", format: JSON, tags: ["*"]}
