# A PackML machine. Its PLC has the state machine. The Unit sends it commands, and follows it. See docs/howto/run-equipment.md.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: plc, namespace: site-a}
spec:
  unitRef: {name: packing}
  tags:
  # The PLC clears this register when it has read a command.
  - {name: command, ioModuleRef: {name: packer}, address: "Program:Packing.CntrlCmd", dataType: int32, access: ReadWrite, role: Command,
     texts: {"0": None, "1": Reset, "2": Start, "3": Stop, "4": Hold, "5": Unhold, "8": Abort, "9": Clear}, description: PackML command}
  # The machine aborts if this value is frozen for 20 s while it produces.
  - {name: watchdog, ioModuleRef: {name: packer}, address: "Program:Packing.Watchdog", dataType: int32, access: ReadWrite, role: Watchdog,
     description: PLC watchdog}
  - {name: batch-size, ioModuleRef: {name: packer}, address: "Program:Packing.BatchSize", dataType: int32, access: ReadWrite,
     role: Setpoint, description: Cartons to pack}
  - {name: cartons, ioModuleRef: {name: packer}, address: "Program:Packing.Cartons", dataType: int32,
     description: Cartons packed in this batch}
  - name: state
    description: PackML state
    ioModuleRef: {name: packer}
    address: "Program:Packing.StateCurrent"
    dataType: int32
    texts: {"1": Clearing, "2": Stopped, "3": Starting, "4": Idle, "5": Suspended, "6": Execute, "7": Stopping, "8": Aborting,
      "9": Aborted, "10": Holding, "11": Held, "12": Unholding, "13": Suspending, "14": Unsuspending, "15": Resetting,
      "16": Completing, "17": Complete}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: packing, namespace: site-a}
spec:
  description: Packs the product into cartons
  area: Shipping
  keyValues: [plc/state, plc/cartons]
  parameters:
  - {name: size, default: 100000, range: {low: 1, high: 1000000}, description: Cartons to pack}
  interlocks:
  - {name: local-hold, tag: plc/state, in: ["10", "11"], armed: Running, manual: Ignore}
  - {name: local-stop, tag: plc/state, in: ["1", "2", "7", "8", "9"], armed: Running, manual: Ignore, needsReset: true}
  - {name: local-reset, tag: plc/state, in: ["4", "15"], armed: Running, manual: Ignore}
  completeWhen: {tag: plc/state, in: ["17"]}
  safeWhen:
  - {tag: plc/state, in: ["2", "4", "9", "11", "17"]}
  safeWithin: 5s
  sequences:
    start:
    - write: {tag: plc/batch-size, valueParameter: size}
    - write: {tag: plc/command, value: "2"} # Start
    - until: {tag: plc/state, in: ["6"], timeout: 10s}
    hold:
    # The machine ignores Hold while it starts.
    - until: {tag: plc/state, in: ["2", "4", "5", "6", "9", "11", "17"], timeout: 5s}
    - write: {tag: plc/command, value: "4"} # Hold
    - until: {tag: plc/state, in: ["2", "4", "9", "11", "17"], timeout: 4s}
    restart:
    - write: {tag: plc/batch-size, valueParameter: size}
    - write: {tag: plc/command, value: "5"} # Unhold
    - until: {tag: plc/state, in: ["6"], timeout: 10s}
    stop:
    - write: {tag: plc/command, value: "3"} # Stop
    - until: {tag: plc/state, in: ["2", "9"], timeout: 10s}
    abort:
    - write: {tag: plc/command, value: "8"} # Abort
    - until: {tag: plc/state, in: ["9"], timeout: 10s}
    reset:
    - write: {tag: plc/command, value: "9"} # Clear. Only an aborted machine reacts to it.
    - until: {tag: plc/state, in: ["2", "4", "17"], timeout: 10s}
    - write: {tag: plc/command, value: "1"} # Reset
    - until: {tag: plc/state, in: ["4"], timeout: 10s}
