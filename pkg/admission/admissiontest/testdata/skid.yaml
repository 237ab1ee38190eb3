# A batch skid behind a Modbus PLC. Its pump has a start and a stop button. It fills, heats and soaks. RESET drains it.
kind: IOModule
metadata: {name: plc}
spec:
  protocol: modbus
  modbus: {endpoint: "tcp://192.0.2.1"}
  heartbeat: {address: "input:0", dataType: int16}
---
kind: ControlModule
metadata: {name: c}
spec:
  unitRef: {name: skid}
  tags:
  - {name: pump-start, ioModuleRef: {name: plc}, address: "coil:0", access: ReadWrite, role: Command, pulse: 300ms, stoppedBy: [c/pump-stop]}
  - {name: pump-stop, ioModuleRef: {name: plc}, address: "coil:1", access: ReadWrite, role: Command, pulse: 300ms}
  - {name: inlet, ioModuleRef: {name: plc}, address: "coil:3", access: ReadWrite, safeValue: "false"}
  - {name: drain, ioModuleRef: {name: plc}, address: "coil:4", access: ReadWrite, safeValue: "false"}
  - {name: tic-auto, ioModuleRef: {name: plc}, address: "coil:5", access: ReadWrite, safeValue: "false"}
  - {name: clear, ioModuleRef: {name: plc}, address: "coil:6", access: ReadWrite, role: Trigger, pulse: 100ms}
  - {name: pump-runs, ioModuleRef: {name: plc}, address: "discrete:0"}
  - {name: inlet-open, ioModuleRef: {name: plc}, address: "discrete:2"}
  - {name: level, ioModuleRef: {name: plc}, address: "input:1", dataType: int16, scaling: {factor: 0.1}}
  - {name: flow, ioModuleRef: {name: plc}, address: "input:2", dataType: int16, scaling: {factor: 0.1}}
  - {name: total, ioModuleRef: {name: plc}, address: "input:3", dataType: int16, scaling: {factor: 0.1}}
  - {name: temp, ioModuleRef: {name: plc}, address: "input:4", dataType: int16, scaling: {factor: 0.1}}
  - {name: alive, ioModuleRef: {name: plc}, address: "holding:1024", dataType: int16, access: ReadWrite, role: Watchdog}
  - {name: tic-sp, ioModuleRef: {name: plc}, address: "holding:1025", dataType: uint16, access: ReadWrite,
     role: Setpoint, range: {low: 20, high: 70}}
---
kind: Unit
metadata: {name: skid}
spec:
  parameters:
  - {name: size, default: 40, range: {low: 10, high: 80}, engineeringUnit: l}
  - {name: temperature, default: 50, range: {low: 30, high: 60}, engineeringUnit: °C}
  interlocks:
  - {name: overfill, tag: c/level, above: 90, allows: [c/drain]}
  - {name: dry-run, tag: c/flow, below: 1, for: 3s, and: [{tag: c/pump-runs, in: ["true"]}]}
  - {name: overheated, tag: c/temp, aboveTag: c/tic-sp, for: 1m}
  completeWhen: {tag: c/temp, aboveParameter: temperature, for: 10s}
  safeWhen: [{tag: c/pump-runs, in: ["false"]}]
  safeWithin: 5s
  sequences:
    start: &fill
    - write: {tag: c/tic-sp, valueParameter: temperature}
    - write: {tag: c/inlet, value: "true"}
    - until: {tag: c/inlet-open, in: ["true"], timeout: 6s}
    - write: {tag: c/pump-start, value: "true"}
    - until: {tag: c/total, aboveParameter: size, timeout: 60s}
    - write: {tag: c/pump-stop, value: "true"}
    - until: {tag: c/flow, below: 1, timeout: 5s}
    - write: {tag: c/inlet, value: "false"}
    - write: {tag: c/tic-auto, value: "true"}
    restart: *fill
    stop: [{write: {tag: c/pump-stop, value: "true"}}, {until: {tag: c/flow, below: 1, timeout: 5s}}]
    reset:
    - write: {tag: c/drain, value: "true"}
    - until: {tag: c/level, below: 0.5, timeout: 30s}
    - write: {tag: c/drain, value: "false"}
    - write: {tag: c/clear, value: "true"}
