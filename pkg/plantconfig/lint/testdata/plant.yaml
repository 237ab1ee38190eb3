# A correct plant. The tests write mistakes into it.
kind: Controller
metadata: {name: cabinet}
spec: {nodeName: node-1}
---
kind: DeviceProfile
metadata: {name: meter}
spec:
  protocol: modbus
  modbus: {wordOrder: ABCD}
  channels:
  - {name: power, address: "input:0", dataType: float32, engineeringUnit: kW, range: {low: 0, high: 30}}
  - {name: energy, address: "input:2", dataType: float32}
---
kind: IOModule
metadata: {name: plc}
spec:
  protocol: modbus
  controllerRef: {name: cabinet}
  modbus: {endpoint: "tcp://192.0.2.1", unitID: 1, wordOrder: ABCD}
  heartbeat: {address: "input:0", dataType: int16}
  channels:
  - {name: level, address: "input:1", dataType: uint16, scaling: {factor: 0.01}, engineeringUnit: m, range: {low: 0, high: 5}}
  - {name: total, address: "input:2", dataType: uint32, engineeringUnit: l}
---
kind: IOModule
metadata: {name: supply}
spec:
  protocol: modbus
  profileRef: {name: meter}
  modbus: {endpoint: "tcp://192.0.2.1:502", unitID: 2}
---
kind: ControlModule
metadata: {name: well}
spec:
  unitRef: {name: station}
  tags:
  - {name: level, ioModuleRef: {name: plc}, channel: level, alarm: {low: 1, high: 4, highHigh: 4.5, deadband: 0.1, instruction: Look.}}
  - {name: total, ioModuleRef: {name: plc}, channel: total}
  - {name: temperature, ioModuleRef: {name: plc}, address: "input:4", dataType: int16, range: {low: -20, high: 60}}
  tagsFrom:
  - {ioModuleRef: {name: supply}, channels: [power, "ener*"]}
---
kind: ControlModule
metadata: {name: pump}
spec:
  unitRef: {name: station}
  tags:
  - {name: control, ioModuleRef: {name: plc}, address: "holding:0", dataType: uint16, access: ReadWrite, role: Command}
  - {name: valve, ioModuleRef: {name: plc}, address: "coil:0", access: ReadWrite, safeValue: "false"}
  - {name: speed, ioModuleRef: {name: plc}, address: "holding:2", dataType: uint16, access: ReadWrite, role: Setpoint, engineeringUnit: "%",
     range: {low: 10, high: 100}}
  - {name: flow, ioModuleRef: {name: plc}, address: "input:10", dataType: float32, range: {low: 0, high: 400}}
  - {name: state, ioModuleRef: {name: plc}, address: "input:12", dataType: uint16, range: {low: 0, high: 7}}
  - {name: runs, ioModuleRef: {name: plc}, address: "discrete:0"}
---
kind: Unit
metadata: {name: station}
spec:
  keyValues: [well/level, well/power]
  parameters:
  - {name: target, default: 3, range: {low: 1, high: 4.2}, engineeringUnit: m}
  - {name: rate, default: 50, range: {low: 20, high: 80}, engineeringUnit: "%"}
  interlocks:
  - {name: overflow, tag: well/level, above: 4.8, allows: [pump/valve]}
  - {name: dry, tag: pump/flow, below: 2, for: 3s, armed: Running}
  - {name: fault, tag: pump/state, in: ["7"], and: [{tag: pump/runs, in: ["true"]}]}
  - {name: overload, tag: well/power, above: 25}
  completeWhen: {tag: well/level, aboveParameter: target}
  safeWhen: [{tag: pump/flow, below: 1}]
  sequences:
    start: &start
    - write: {tag: pump/speed, valueParameter: rate}
    - write: {tag: pump/control, value: "1"}
    - until: {tag: pump/flow, above: 10, timeout: 5s}
    restart: *start
    stop: [{write: {tag: pump/control, value: "0"}}]
  metrics: {tags: ["pump/*"]}
  publish:
    broker: mqtt://192.0.2.9:1883
    tags: ["well/*", pump/flow]
    deadbands: [{tags: "well/lev*", absolute: 0.05}]
---
kind: TalosCluster
metadata: {name: edge}
---
kind: TalosMachine
metadata: {name: machine}
spec: {clusterRef: {name: edge}}
