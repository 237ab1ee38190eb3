# A pump station to copy: two pumps draw from one well. docs/howto/build-a-station.md begins with one pump.
# Each pump is a Unit with its own device, so one pump keeps running when the other fails. The addresses are those of the demo.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: well}
spec:
  description: Level transmitter of the well
  protocol: modbus
  modbus: {endpoint: "tcp://127.0.51.13:5020"}
  # A shorter network outage holds no pump. The well must tolerate this time without a level.
  faultTime: 10s
  # The device counts this value up. If it freezes, the level is stale, and both pumps are held.
  heartbeat: {address: "input:1", dataType: uint16, timeout: 3s}
  channels:
  # A failed transmitter can report a high level. Beyond validRange, the level is Bad, and both pumps are held.
  - {name: level, address: "input:0", dataType: uint16, scaling: {factor: 0.01}, engineeringUnit: m, range: {low: 0, high: 5},
     validRange: {high: 5.5}}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: pump-1}
spec:
  description: Drive of pump 1
  protocol: modbus
  modbus: {endpoint: "tcp://127.0.51.11:5020"}
  faultTime: 10s
  heartbeat: {address: "input:1", dataType: uint16, timeout: 3s}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: pump-1}
spec:
  unitRef: {name: pump-1}
  tags:
  # An Output. It gets its safe value whenever the Unit holds.
  - {name: run, ioModuleRef: {name: pump-1}, address: "coil:0", dataType: bool, access: ReadWrite, safeValue: "false",
     description: Run signal}
  - {name: speed, ioModuleRef: {name: pump-1}, address: "holding:0", dataType: uint16, access: ReadWrite, role: Setpoint,
     engineeringUnit: "%", range: {low: 0, high: 100}, description: Speed setpoint}
  # Set the drive to stop if this value is frozen for 20 s.
  - {name: watchdog, ioModuleRef: {name: pump-1}, address: "holding:100", dataType: uint16, access: ReadWrite, role: Watchdog,
     description: Sign of life for the drive}
  - {name: flow, ioModuleRef: {name: pump-1}, address: "input:0", dataType: uint16, scaling: {factor: 0.1},
     engineeringUnit: m³/h, range: {low: 0, high: 60}, description: Flow}
  - {name: fault, ioModuleRef: {name: pump-1}, address: "discrete:0", dataType: bool, description: Fault of the drive,
     alarm: {in: ["true"], priority: Medium, summary: The drive of pump 1 has tripped, instruction: Check the pump. Reset the drive.}}
  # Both Units read the level. Only this one has its alarms, so that one problem raises one alarm. They work in every state.
  - name: level
    ioModuleRef: {name: well}
    channel: level
    description: Level of the well
    alarm:
      low: 1
      high: 4.5
      deadband: 0.1
      priority: Medium
      instruction: Check the inflow of the well.
      perLimit:
      - {limit: High, instruction: Start the second pump.}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: pump-1}
spec:
  description: Pump 1
  keyValues: [pump-1/flow, pump-1/level]
  parameters:
  - {name: speed, default: 80, range: {low: 30, high: 100}, engineeringUnit: "%", description: Speed of the pump}
  interlocks:
  - {name: dry-run, tag: pump-1/level, below: 0.5, for: 2s}
  - {name: drive-fault, tag: pump-1/fault, in: ["true"]}
  - {name: no-flow, tag: pump-1/flow, below: 5, for: 10s, and: [{tag: pump-1/run, in: ["true"]}]}
  safeWhen:
  - {tag: pump-1/flow, below: 1}
  sequences:
    start: &start
    - write: {tag: pump-1/speed, valueParameter: speed}
    - write: {tag: pump-1/run, value: "true"}
    - until: {tag: pump-1/flow, above: 5, timeout: 10s}
    restart: *start
  publish:
    broker: mqtt://127.0.51.14:1883
    format: JSON
    tags: [pump-1/flow, pump-1/level, pump-1/run]
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: pump-2}
spec:
  description: Drive of pump 2
  protocol: modbus
  modbus: {endpoint: "tcp://127.0.51.12:5020"}
  faultTime: 10s
  heartbeat: {address: "input:1", dataType: uint16, timeout: 3s}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: pump-2}
spec:
  unitRef: {name: pump-2}
  tags:
  - {name: run, ioModuleRef: {name: pump-2}, address: "coil:0", dataType: bool, access: ReadWrite, safeValue: "false",
     description: Run signal}
  - {name: speed, ioModuleRef: {name: pump-2}, address: "holding:0", dataType: uint16, access: ReadWrite, role: Setpoint,
     engineeringUnit: "%", range: {low: 0, high: 100}, description: Speed setpoint}
  - {name: watchdog, ioModuleRef: {name: pump-2}, address: "holding:100", dataType: uint16, access: ReadWrite, role: Watchdog,
     description: Sign of life for the drive}
  - {name: flow, ioModuleRef: {name: pump-2}, address: "input:0", dataType: uint16, scaling: {factor: 0.1},
     engineeringUnit: m³/h, range: {low: 0, high: 60}, description: Flow}
  - {name: fault, ioModuleRef: {name: pump-2}, address: "discrete:0", dataType: bool, description: Fault of the drive,
     alarm: {in: ["true"], priority: Medium, summary: The drive of pump 2 has tripped, instruction: Check the pump. Reset the drive.}}
  - {name: level, ioModuleRef: {name: well}, channel: level, description: Level of the well}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: pump-2}
spec:
  description: Pump 2
  keyValues: [pump-2/flow, pump-2/level]
  parameters:
  - {name: speed, default: 80, range: {low: 30, high: 100}, engineeringUnit: "%", description: Speed of the pump}
  interlocks:
  - {name: dry-run, tag: pump-2/level, below: 0.5, for: 2s}
  - {name: drive-fault, tag: pump-2/fault, in: ["true"]}
  - {name: no-flow, tag: pump-2/flow, below: 5, for: 10s, and: [{tag: pump-2/run, in: ["true"]}]}
  safeWhen:
  - {tag: pump-2/flow, below: 1}
  sequences:
    start: &start
    - write: {tag: pump-2/speed, valueParameter: speed}
    - write: {tag: pump-2/run, value: "true"}
    - until: {tag: pump-2/flow, above: 5, timeout: 10s}
    restart: *start
  publish:
    broker: mqtt://127.0.51.14:1883
    format: JSON
    tags: [pump-2/flow, pump-2/level, pump-2/run]
