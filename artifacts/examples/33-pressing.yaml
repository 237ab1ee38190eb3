# A press with an OPC UA server. It works while it has a setpoint. One of its cylinders is too warm, which raises an alarm.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: press, namespace: site-a}
spec:
  unitRef: {name: pressing}
  tags:
  - {name: setpoint, ioModuleRef: {name: press}, address: "nsu=urn:fieldplane:plant;s=Press/Force/Setpoint", dataType: float64,
     access: ReadWrite, safeValue: "0", engineeringUnit: kN, description: Force setpoint}
  # The press clears its setpoint if this bit is frozen for 20 s.
  - {name: watchdog, ioModuleRef: {name: press}, address: "nsu=urn:fieldplane:plant;s=Press/Watchdog", dataType: bool,
     access: ReadWrite, role: Watchdog, description: Press watchdog}
  - {name: force, ioModuleRef: {name: press}, address: "nsu=urn:fieldplane:plant;s=Press/Force", dataType: float64,
     engineeringUnit: kN, range: {low: 0, high: 1000}, description: Press force}
  - {name: cycles, ioModuleRef: {name: press}, address: "nsu=urn:fieldplane:plant;s=Press/Cycles", dataType: float64,
     description: Stroke count}
  - {name: door-closed, ioModuleRef: {name: press}, address: "nsu=urn:fieldplane:plant;s=Press/Doors/Front/Closed", dataType: bool,
     description: The front door is closed}
  - name: oil-temperature
    ioModuleRef: {name: press}
    address: "nsu=urn:fieldplane:plant;s=Press/Cylinders/3/Temperature"
    dataType: float64
    engineeringUnit: "°C"
    range: {low: 0, high: 100}
    description: Cylinder 3 oil temperature
    alarm:
      high: 60
      highHigh: 95
      deadband: 2
      delay: 1s
      priority: Medium
      instruction: Clean the oil cooler of cylinder 3.
      perLimit:
      - {limit: HighHigh, priority: High, instruction: Stop the press.}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: pressing, namespace: site-a}
spec:
  description: Hydraulic press
  area: Production
  keyValues: [press/oil-temperature, press/force, press/cycles]
  interlocks:
  - {name: door-open, tag: press/door-closed, in: ["false"], instruction: Close the front door.}
  - {name: no-force, tag: press/force, below: 1, for: 5s, armed: Running, manual: Ignore}
  safeWhen:
  - {tag: press/force, below: 1}
  safeWithin: 5s
  sequences:
    start: &work
    - write: {tag: press/setpoint, value: "815"}
    - until: {tag: press/force, above: 700, timeout: 10s}
    restart: *work
