# Units for the equipment that the demo leaves to its users, so that its faults hold a Unit too.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: oven}
spec:
  protocol: modbus
  modbus: {endpoint: "tcp://127.0.51.7:5020", unitID: 1}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: oven}
spec:
  unitRef: {name: baking}
  tags:
  - {name: door-open, ioModuleRef: {name: oven}, address: "discrete:0", dataType: bool}
  - {name: heater, ioModuleRef: {name: oven}, address: "coil:0", dataType: bool, access: ReadWrite, safeValue: "false"}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: baking}
spec:
  interlocks:
  - {name: door, tag: oven/door-open, in: ["true"], instruction: Close the door.}
  sequences:
    start: &heat
    - write: {tag: oven/heater, value: "true"}
    restart: *heat
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: filler}
spec:
  unitRef: {name: filling}
  tags:
  - {name: run, ioModuleRef: {name: filler}, channel: run, access: ReadWrite, safeValue: "false"}
  - {name: running, ioModuleRef: {name: filler}, channel: running}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: filling}
spec:
  safeWhen:
  - {tag: filler/running, in: ["false"]}
  sequences:
    start: &fill
    - write: {tag: filler/run, value: "true"}
    - until: {tag: filler/running, in: ["true"], timeout: 5s}
    restart: *fill
