# Each kind that users declare. The test replaces <N> by some spelling of N milliseconds. No object starts a pod.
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
  modbus: {requestDelay: <30>, closeAfterPoll: false, maxReadGap: 0}
  channels: [{name: power, address: "input:0", dataType: uint16, scaling: {factor: 0.50, offset: 0}}]
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: DeviceScan
metadata: {name: hall}
spec:
  addresses: [192.0.2.1]
  protocols: [{protocol: s7, port: 102}]
  parallelism: 1
  nodeSelector: {zone: absent}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: meter}
spec:
  protocol: modbus
  controllerRef: {name: edge}
  profileRef: {name: meter}
  modbus: {endpoint: "tcp://192.0.2.2:502", unitID: 0, connectDelay: <0>}
  faultTime: <6000>
  heartbeat: {address: "input:9", timeout: <3000>}
  probe: {period: <60000>, timeout: <1500>, successThreshold: 2}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: feed}
spec:
  unitRef: {name: line}
  monitorOnly: false
  tagsFrom: [{ioModuleRef: {name: meter}, channels: [power], period: <60000>}]
  tags:
  - {name: temperature, ioModuleRef: {name: meter}, address: "input:1", dataType: int16, access: Read, period: <3000>,
     alarm: {high: 80, deadband: 0, delay: <90000>, priority: Low, when: Always, instruction: Check the fan.}}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: line}
spec:
  nodeSelector: {zone: absent}
  unknownHoldAfter: <60000>
  safeWithin: <120000>
  interlocks: [{name: cold, tag: feed/temperature, below: 0, for: <1500>, armed: Always, needsReset: false}]
  sequences:
    start: [{wait: <90000>}]
    restart: [{until: {tag: feed/temperature, above: 5, timeout: <60000>}}]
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
  upgrade:
    pauseBeforeNextMachine: false
    windows: [{start: "02:00", duration: <14400000>}]
---
apiVersion: talos.fieldplane.dev/v1alpha1
kind: TalosMachine
metadata: {name: 00000000-0000-4000-8000-00000000a001}
spec:
  clusterRef: {name: plant}
  identity: {uuid: 00000000-0000-4000-8000-00000000a001}
  install: {disk: /dev/sda, wipe: false}
  acceptSharedHardware: false
