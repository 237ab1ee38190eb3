# A conveyor with the protocol simulation. It needs no device: its load follows a curve.
# Its values exist only in the runtime, so nothing could obey a watchdog or show that the belt has stopped.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: belt, namespace: site-a}
spec:
  unitRef: {name: conveying}
  tags:
  # A new runtime begins a new simulation, which has forgotten this value.
  - {name: running, ioModuleRef: {name: conveyor}, channel: running, access: ReadWrite, safeValue: "false",
     onDifference: Accept, description: Switches the belt on}
  - {name: load, ioModuleRef: {name: conveyor}, channel: load, range: {low: 0, high: 120}, description: Belt load}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: conveying, namespace: site-a}
spec:
  description: Conveyor belt
  area: Shipping
  keyValues: [belt/load]
  sequences:
    start: &run
    - write: {tag: belt/running, value: "true"}
    restart: *run
