# A fan whose drive has the control word and the status word of CiA 402. See docs/howto/run-equipment.md.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: drive, namespace: site-a}
spec:
  unitRef: {name: cooling}
  tags:
  - {name: control, ioModuleRef: {name: fan}, address: "holding:8501", dataType: uint16, access: ReadWrite, role: Command,
     description: Control word}
  - {name: setpoint, ioModuleRef: {name: fan}, address: "holding:8602", dataType: int16, access: ReadWrite, role: Setpoint,
     engineeringUnit: rpm, range: {low: 300, high: 1500}, description: Fan speed setpoint}
  # The drive trips if this value is frozen for 20 s while it is enabled. Keep it: a drive that refuses its stop can start later.
  - {name: watchdog, ioModuleRef: {name: fan}, address: "holding:100", dataType: uint16, access: ReadWrite, role: Watchdog,
     description: Drive watchdog}
  # Bits of the status word.
  - {name: ready, ioModuleRef: {name: fan}, address: "holding:3201.0", dataType: bool, description: The drive can be switched on}
  - {name: switched-on, ioModuleRef: {name: fan}, address: "holding:3201.1", dataType: bool, description: The drive is switched on}
  - {name: enabled, ioModuleRef: {name: fan}, address: "holding:3201.2", dataType: bool, description: The drive powers the motor}
  - {name: fault, ioModuleRef: {name: fan}, address: "holding:3201.3", dataType: bool, description: The drive has tripped,
     alarm: {in: ["true"], priority: Medium, summary: The drive of the fan has tripped, instruction: Check that the fan turns freely.}}
  - {name: speed, ioModuleRef: {name: fan}, address: "holding:8604", dataType: int16, engineeringUnit: rpm, range: {low: 0, high: 1600},
     description: Fan speed}
  - {name: current, ioModuleRef: {name: fan}, address: "holding:3204", dataType: uint16, scaling: {factor: 0.1},
     engineeringUnit: A, range: {low: 0, high: 10}, description: Motor current}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: cooling, namespace: site-a}
spec:
  description: Cooling fan
  area: Production
  keyValues: [drive/speed, drive/current]
  interlocks:
  - {name: drive-fault, tag: drive/fault, in: ["true"], armed: Running, needsReset: true,
     instruction: Check that the fan turns freely.}
  safeWhen:
  - {tag: drive/speed, below: 1}
  safeWithin: 15s # The motor may have to coast.
  sequences:
    start: &enable
    - write: {tag: drive/control, value: "6"} # Shutdown
    - until: {tag: drive/ready, in: ["true"], timeout: 5s}
    - write: {tag: drive/control, value: "7"} # Switch on
    - until: {tag: drive/switched-on, in: ["true"], timeout: 5s}
    - write: {tag: drive/control, value: "15"} # Enable operation
    - until: {tag: drive/enabled, in: ["true"], timeout: 5s}
    restart: *enable
    stop:
    - write: {tag: drive/control, value: "7"} # Disable operation
    - until: {tag: drive/speed, below: 1, timeout: 10s}
    - write: {tag: drive/control, value: "0"} # Disable voltage. A motor that still turns coasts.
    abort:
    - write: {tag: drive/control, value: "2"} # Quick stop
    - until: {tag: drive/speed, below: 1, timeout: 5s}
    - write: {tag: drive/control, value: "0"}
    reset:
    - write: {tag: drive/control, value: "128"} # Fault reset. The bit rises, because each stop ends with 0.
    - until: {tag: drive/fault, in: ["false"], timeout: 5s}
    - write: {tag: drive/control, value: "0"}
