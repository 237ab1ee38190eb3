# A plant with all protocols, unusual addresses, and many ways to reach the outside.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: inverter}
spec:
  protocol: modbus
  profileRef: {name: sunspec-inverter}
  modbus: {endpoint: "tcp://gateway.example", unitID: 3, framing: RTU}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: drive}
spec:
  protocol: modbus
  controllerRef: {name: cabinet}
  allowedIdentities: [{vendor: Acme}]
  heartbeat: {address: "40100.3"}
  modbus:
    endpoint: tcp://gateway.example:502
    unitID: 4
    framing: RTU
    addressing: Reference
    wordOrder: DCBA
    bitWrite: ReadModifyWrite
    readBitsFromZero: true
    writeBlocks: [{address: "40201", count: 100}]
  channels:
  - {name: status, address: "30001", dataType: uint32, noValue: ["0xFFFFFFFF"]}
  - {name: zones, address: "30011", dataType: float32, count: 3}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: server}
spec:
  protocol: opcua
  probePlacement: {nodeSelector: {zone: plant}}
  heartbeat: {address: 'ns=3;s="DB"."Life"'}
  opcua: {endpoint: "opc.tcp://192.0.2.4/ua", securityPolicy: Aes256_Sha256_RsaPss, identity: UserName, userName: me, credentialsKey: pw}
  channels:
  - {name: motor, address: "ns=4;i=7"}
  - {name: status, address: "nsu=urn:a;s=Status", dataType: uint16}
  - {name: zones, address: "nsu=urn:b;s=Zones", dataType: float32, count: 3}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: logix}
spec:
  protocol: ethernetip
  heartbeat: {address: Life}
  ethernetip: {endpoint: "tcp://192.0.2.5", path: "1,2,18,192.0.2.7,1,0"}
  channels:
  - {name: status, address: Status}
  - {name: motor, address: Motor}
  - {name: zones, address: Zones, dataType: float32, count: 3}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: logo}
spec:
  protocol: s7
  heartbeat: {address: VW100}
  s7: {endpoint: "tcp://192.0.2.6", localTSAP: "01.00", remoteTSAP: "02.00", maxReadGap: 200}
  channels:
  - {name: status, address: MW10, dataType: uint16}
  - {name: zones, address: VD4, dataType: float32, count: 3}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: m}
spec:
  unitRef: {name: line}
  tagsFrom:
  - {ioModuleRef: {name: inverter}, channels: ["*"]}
  - {ioModuleRef: {name: drive}, channels: [zones], prefix: drive/}
  - {ioModuleRef: {name: server}, channels: [zones], prefix: server/}
  - {ioModuleRef: {name: logix}, channels: [zones], prefix: logix/}
  - {ioModuleRef: {name: logo}, channels: [zones], prefix: logo/}
  tags:
  - {name: drive-bit, ioModuleRef: {name: drive}, channel: status.9}
  - {name: server-bit, ioModuleRef: {name: server}, channel: status.9}
  - {name: logix-bit, ioModuleRef: {name: logix}, channel: status.9}
  - {name: logo-bit, ioModuleRef: {name: logo}, channel: status.9}
  - {name: server-speed, ioModuleRef: {name: server}, channel: motor.Speed}
  - {name: logix-speed, ioModuleRef: {name: logix}, channel: motor.Speed}
  - {name: level, ioModuleRef: {name: drive}, address: "30021", dataType: uint16, scaling: {factor: 0.00625, offset: -25}}
  - {name: mode, ioModuleRef: {name: drive}, address: "40001.6-9", access: ReadWrite, safeValue: "2"}
  - {name: block, ioModuleRef: {name: drive}, address: "40210", dataType: int16, access: ReadWrite, role: Setpoint, range: {low: 5, high: 9}}
  - {name: far, ioModuleRef: {name: drive}, address: "11500"}
  - {name: door, ioModuleRef: {name: server}, address: "nsu=urn:a;s=Door"}
  - {name: state, ioModuleRef: {name: logix}, address: State}
  - {name: valve, ioModuleRef: {name: logix}, address: "Local:1:O.Data.3", access: ReadWrite, safeValue: "false"}
  - {name: ready, ioModuleRef: {name: logix}, address: "4/100/3[1].2"}
  - {name: pump, ioModuleRef: {name: logo}, address: Q0.1, access: ReadWrite, safeValue: "false"}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: line}
spec:
  nodeSelector: {zone: plant}
  publish: {broker: "mqtts://192.0.2.9", format: JSON}
  interlocks:
  - {name: door, tag: m/door, in: ["true"]}
  - {name: state, tag: m/state, in: [Fault]}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Controller
metadata: {name: cabinet}
spec:
  nodeName: cabinet
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: DeviceScan
metadata: {name: scan}
spec:
  cidrs: [192.0.2.0/28]
  protocols: [{protocol: modbus}]
---
apiVersion: v1
kind: Secret
metadata: {name: fieldplane-device-credentials}
stringData: {pw: example}
