# Objects of the demo, by kind, with the longest values that its faults and its documents produce.
Alarm:
- metadata: {name: pressing.press.oil-temperature.high-high}
  status: {state: Unacknowledged, priority: Medium, count: 1, summary: "Oil temperature of cylinder 3 is too high: above 95 °C"}
Controller:
- metadata: {name: simulation}
  status: {phase: AwaitingNode, nodeName: control-1}
ControlModule:
- metadata: {name: mixer-drive}
  spec: {unitRef: {name: conveying}}
  status: {conditions: [{type: ReferencesResolved, status: "False", reason: ReferenceNotFound}]}
DeviceProfile:
- metadata: {name: sunspec-inverter-float}
  spec: {protocol: modbus}
DeviceScan:
- metadata: {name: scan-x7k2p}
  status: {phase: Complete}
IOModule:
- metadata: {name: conveyor}
  spec: {protocol: ethernetip, ethernetip: {endpoint: "tcp://127.0.51.5:44818"}}
  status: {state: Unknown, reason: ProbePending}
- metadata: {name: press}
  spec: {protocol: opcua, opcua: {endpoint: "opc.tcp://127.0.51.4:4840"}}
  status: {state: Fault, reason: CertificateUntrusted}
JournalRecord:
- metadata: {name: "1798810829225582"}
  type: Approval
  action: Approved
  object: {kind: TalosMachine, name: 3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c02}
  subject: ADV2345002
  actor: kubernetes-admin
- {type: Machine, action: DiscoveryRequested, object: {kind: TalosCluster, name: plant}}
- {type: Credential, action: Kubeconfig, object: {kind: TalosCluster, name: plant}, outcome: Refused}
- {type: Edit, action: Created, object: {kind: DeviceProfile, name: eastron-sdm630}}
- {type: Command, action: START, object: {kind: Unit, name: conveying}, unit: conveying, outcome: Executed}
- type: Alarm
  action: Acknowledged
  object: {kind: Unit, name: pressing}
  subject: press/oil-temperature HighHigh
TalosCluster:
- metadata: {name: plant}
  spec: {controlPlaneEndpoint: "https://127.0.50.1:6443"}
  status:
    conditions: [{type: Bootstrapped, status: "False", reason: AwaitingControlPlane}]
    upgrade: {kubernetes: {phase: Waiting, done: 3, total: 8}}
TalosMachine:
- metadata: {name: 3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c01}
  spec: {clusterRef: {name: plant}, role: controlplane, endpoint: 127.0.50.1, identity: {serial: ADV2345001}}
  status:
    phase: Installing
    hardware: {manufacturer: Advantech, product: ARK-3534}
    conditions: [{type: Ready, status: "False", reason: LeavingMaintenance}]
Unit:
- metadata: {name: conveying}
  status: {state: Running}
- metadata: {name: packing}
  status:
    state: Held
    hold: {causes: [{cause: Device, object: packer}]}
    sequence: {name: hold, phase: Failed}
    conditions:
    - {type: Ready, status: "False", reason: ModuleFault}
    - {type: SafeState, status: "False", reason: SafeValuesUnreachable}
