# A batch is dosed into a heated tank, with a pump and a valve. docs/quickstart.md shows what to try.
# The ControlModules come first, because the server checks the tags that the Unit names.
# Each device clears its outputs if its watchdog is frozen for 20 s. The valve waits 5 s longer, so that the pump stops first.
#
# The gateway of pump and valve allows one connection. The probe uses it, and reads and writes for the runtime.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: dosing, namespace: site-a}
spec:
  description: Dosing pump and inlet valve
  unitRef: {name: mixing}
  tags:
  - {name: pump-running, ioModuleRef: {name: pump}, address: "coil:0", dataType: bool, access: ReadWrite, safeValue: "false",
     description: Switches the pump on}
  # A Setpoint stays while the Unit holds. Users can also write it before the start.
  - {name: pump-speed, ioModuleRef: {name: pump}, address: "holding:0", dataType: uint16, access: ReadWrite, role: Setpoint,
     engineeringUnit: "%", range: {low: 10, high: 100}, description: Pump speed setpoint}
  - {name: flow, ioModuleRef: {name: pump}, address: "input:0", dataType: uint16, scaling: {factor: 0.1},
     engineeringUnit: l/min, range: {low: 0, high: 400}, description: Inlet flow}
  - {name: dosed, ioModuleRef: {name: pump}, address: "input:1", dataType: uint16, scaling: {factor: 0.1}, engineeringUnit: l,
     period: 500ms, description: Amount dosed in this batch}
  - {name: clear-meter, ioModuleRef: {name: pump}, address: "coil:1", dataType: bool, access: ReadWrite, safeValue: "false",
     description: Sets the dosed amount to 0}
  - {name: valve, ioModuleRef: {name: valve}, address: "holding:0", dataType: uint16, access: ReadWrite, safeValue: "0",
     engineeringUnit: "%", range: {low: 0, high: 100}, description: Inlet valve setpoint}
  - {name: valve-position, ioModuleRef: {name: valve}, address: "input:0", dataType: uint16,
     engineeringUnit: "%", range: {low: 0, high: 100}, description: Inlet valve position}
  - {name: pump-watchdog, ioModuleRef: {name: pump}, address: "holding:100", dataType: uint16, access: ReadWrite, role: Watchdog,
     description: Pump watchdog}
  - {name: valve-watchdog, ioModuleRef: {name: valve}, address: "holding:100", dataType: uint16, access: ReadWrite, role: Watchdog,
     description: Valve watchdog}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: tank, namespace: site-a}
spec:
  description: Heated mixing tank
  unitRef: {name: mixing}
  tags:
  # A tag inherits the data type, scaling and unit of its channel.
  - {name: level, ioModuleRef: {name: tank}, channel: level, range: {low: 0, high: 100}, description: Tank level}
  - {name: heater, ioModuleRef: {name: tank}, address: "coil:0", dataType: bool, access: ReadWrite, safeValue: "false",
     description: Switches the heater on}
  - {name: drain, ioModuleRef: {name: tank}, address: "coil:1", dataType: bool, access: ReadWrite, safeValue: "false",
     description: Opens the drain}
  - {name: watchdog, ioModuleRef: {name: tank}, address: "holding:100", dataType: uint16, access: ReadWrite, role: Watchdog,
     description: Tank I/O watchdog}
---
# HOLD sets the speed of the mixer to its safe value. So START and RESTART must write it before they switch the heater on.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: mixer-drive, namespace: site-a}
spec:
  description: Mixer drive
  unitRef: {name: mixing}
  tags:
  - {name: temperature, ioModuleRef: {name: mixer}, channel: temperature, range: {low: 0, high: 100},
     description: Product temperature}
  - {name: speed, ioModuleRef: {name: mixer}, channel: speed, access: ReadWrite, safeValue: "0", description: Mixer speed setpoint}
  - {name: watchdog, ioModuleRef: {name: mixer}, address: "holding:100", dataType: uint16, access: ReadWrite, role: Watchdog,
     description: Mixer watchdog}
---
# A Unit is equipment that is started and held together. Its runtime, a pod, reads and writes the tags of its ControlModules.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: mixing, namespace: site-a}
spec:
  description: Doses and mixes a batch
  area: Production
  keyValues: [tank/level, dosing/flow, dosing/valve-position, mixer-drive/temperature]
  parameters:
  - {name: size, default: 60, range: {low: 10, high: 80}, engineeringUnit: l, description: Amount to dose}
  interlocks:
  - {name: overfill, tag: tank/level, above: 90, allows: [tank/drain]}
  - {name: dry-run, tag: dosing/flow, below: 1, for: 3s, and: [{tag: dosing/pump-running, in: ["true"]}],
     instruction: Check the supply of the pump.}
  completeWhen: {tag: dosing/dosed, aboveParameter: size, counter: Batch}
  safeWhen:
  - {tag: dosing/flow, below: 1}
  - {tag: dosing/valve-position, below: 1}
  safeWithin: 10s
  sequences:
    start: &open
    - write: {tag: dosing/valve, value: "100"}
    - until: {tag: dosing/valve-position, above: 95, timeout: 10s}
    - write: {tag: dosing/pump-running, value: "true"}
    - write: {tag: mixer-drive/speed, value: "1450"}
    - write: {tag: tank/heater, value: "true"}
    restart: *open
    stop:
    - write: {tag: dosing/pump-running, value: "false"}
    - until: {tag: dosing/flow, below: 1, timeout: 8s}
    - write: {tag: dosing/valve, value: "0"}
    reset:
    - write: {tag: tank/drain, value: "true"}
    - until: {tag: tank/level, below: 0.1, timeout: 20s}
    - write: {tag: tank/drain, value: "false"}
    - write: {tag: dosing/clear-meter, value: "true"}
    - until: {tag: dosing/dosed, below: 0.1, timeout: 5s}
    - write: {tag: dosing/clear-meter, value: "false"}
