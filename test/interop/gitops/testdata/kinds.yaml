# Each kind that users declare, as people and charts write it: short durations, empty values and omitted defaults.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Controller
metadata: {name: edge}
spec: {nodeName: absent.example, simulation: false}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: DeviceProfile
metadata: {name: meter}
spec:
  protocol: modbus
  devices: []
  modbus: {requestDelay: 0.01s, closeAfterPoll: false, maxReadGap: 0, writeBlocks: []}
  channels:
  - {name: power, address: "input:0", dataType: uint16, scaling: {factor: 0.50, offset: 0.0}, noValue: [], texts: {}, description: ""}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: DeviceScan
metadata: {name: hall}
spec:
  addresses: [192.0.2.1]
  cidrs: []
  protocols: [{protocol: modbus}]
  nodeSelector: {zone: absent}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: meter}
spec:
  protocol: modbus
  controllerRef: {name: edge}
  profileRef: {name: meter}
  modbus: {endpoint: "tcp://192.0.2.2:502", connectDelay: 0ms, framing: ""}
  probe: {period: 1500ms, timeout: 0.5s}
  channels: []
  allowedIdentities: []
  description: ""
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: feed}
spec:
  unitRef: {name: line}
  tagsFrom: [{ioModuleRef: {name: meter}, channels: [power], prefix: ""}]
  tags:
  - {name: temperature, ioModuleRef: {name: meter}, address: "input:1", dataType: int16, period: 2000ms, range: {low: 0, high: 1.0e+2},
     alarm: {high: 80.0, deadband: 0.50, delay: 1m, instruction: Check the fan., perLimit: []}}
  - {name: on-off, ioModuleRef: {name: meter}, address: "coil:0", dataType: bool, access: ReadWrite, safeValue: "false", texts: {}}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: line}
spec:
  nodeSelector: {zone: absent}
  unknownHoldAfter: 60s
  safeWithin: 1m
  keyValues: []
  parameters: []
  interlocks:
  - {name: hot, tag: feed/temperature, above: 90.50, for: 0.5s, in: [], and: []}
  - {name: cold, tag: feed/temperature, below: 0}
  sequences:
    start: [{wait: 90s}]
    restart: [{wait: 90s}]
    hold: []
  publish: {broker: "mqtt://192.0.2.3:1883", tags: ["feed/*"], deadbands: [], includeSourceTime: false}
---
apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosCluster
metadata: {name: plant}
spec:
  controlPlaneEndpoint: https://192.0.2.4:6443
  secretsRef: {name: bundle}
  versionContract: v1.13
  kubernetesVersion: v1.36.1
  paused: false
  configPatches: []
  discovery: {cidrs: []}
  upgrade:
    windows: [{days: [], start: "02:00", duration: 4h}]
---
apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosMachine
metadata: {name: 00000000-0000-4000-8000-000000000001}
spec:
  clusterRef: {name: plant}
  identity: {uuid: 00000000-0000-4000-8000-000000000001, serial: S1, macAddresses: []}
  role: worker
  install: {disk: /dev/sda, wipe: false}
  nodeLabels: {}
  nodeTaints: []
  acceptSharedHardware: false
