# The devices of a site: five Modbus devices, an OPC UA server, an EtherNet/IP controller, a Siemens PLC and a simulation. The shared probe
# of the namespace checks all devices on the network. The pump and the valve are two units behind one gateway, and share a connection to it.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata:
  name: mixer
  namespace: site-a
spec:
  description: Mixer drive
  protocol: modbus
  modbus:
    endpoint: tcp://127.0.51.1:5020
  channels:
  - name: temperature
    address: holding:0
    dataType: int16
    scaling:
      factor: 0.1
    engineeringUnit: "°C"
  - name: speed
    address: holding:1
    dataType: uint16
    engineeringUnit: rpm
---
# The tank is in another network zone. Only nodes with this label reach it.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata:
  name: tank
  namespace: site-a
spec:
  description: Mixing tank I/O
  protocol: modbus
  modbus:
    endpoint: tcp://127.0.51.2:5020
  probePlacement:
    nodeSelector:
      zone: b
  channels:
  - name: level
    address: input:0
    dataType: int16
    scaling:
      factor: 0.1
    engineeringUnit: l
    # 4 to 20 mA are 0 to 100 l. At 3.6 mA (-2.5 l) or less, the sensor has failed.
    validRange:
      low: -2.4
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata:
  name: pump
  namespace: site-a
spec:
  description: Dosing pump, behind the gateway
  protocol: modbus
  modbus:
    endpoint: tcp://127.0.51.3:5020
    unitID: 1
    maxConnections: 1
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata:
  name: valve
  namespace: site-a
spec:
  description: Inlet valve, behind the gateway
  protocol: modbus
  modbus:
    endpoint: tcp://127.0.51.3:5020
    unitID: 2
    maxConnections: 1
---
# The drive of a fan.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata:
  name: fan
  namespace: site-a
spec:
  description: Cooling fan drive
  protocol: modbus
  modbus:
    endpoint: tcp://127.0.51.6:5020
  # The drive counts in this register. If it freezes, the drive executes no commands, and its values are stale.
  heartbeat: {address: "holding:101", dataType: uint16, timeout: 5s}
---
# The press is an OPC UA server. The probe trusts only the certificate with this thumbprint. To see and trust the certificate of a new
# server: kubectl fieldplane device trust press -n site-a. The server lists its channels: kubectl fieldplane device channels press -n site-a
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata:
  name: press
  namespace: site-a
spec:
  description: Press controller
  protocol: opcua
  opcua:
    endpoint: opc.tcp://127.0.51.4:4840
    securityPolicy: Basic256Sha256
    securityMode: SignAndEncrypt
    trustedThumbprint: c18c3dc7134a396657c8e37de13140ec03d9712c1edb129562dada270e11f15f
---
# The packer is a controller in slot 0 of its chassis. Its channels are its tags.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata:
  name: packer
  namespace: site-a
spec:
  description: Carton packer PLC
  protocol: ethernetip
  ethernetip:
    endpoint: tcp://127.0.51.5:44818
    path: "1,0"
  # The PLC program increments this tag.
  heartbeat: {address: "Program:Packing.Heartbeat", dataType: int32, timeout: 5s}
---
# The filler is an S7-1500. It must permit PUT/GET, and its data block must not be optimized. A real CPU has port 102, which is the default.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata:
  name: filler
  namespace: site-a
spec:
  description: Bottle filler PLC
  protocol: s7
  s7:
    endpoint: tcp://127.0.51.8:1102
    rack: 0
    slot: 1
  channels:
  - {name: run, address: DB1.DBX0.0, dataType: bool}
  - {name: running, address: DB1.DBX0.1, dataType: bool, access: Read}
  - {name: speed, address: DB1.DBW2, dataType: uint16, engineeringUnit: 1/min}
  - {name: bottles, address: DB1.DBD4, dataType: uint32, access: Read}
---
# A simulated line: a Controller without a node, which the server keeps alive, and one of its IOModules.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Controller
metadata:
  name: simulated-line
  namespace: site-a
spec:
  simulation: true
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata:
  name: conveyor
  namespace: site-a
spec:
  description: Simulated conveyor
  protocol: simulation
  controllerRef:
    name: simulated-line
  simulation:
    seed: 1
  channels:
  - name: load
    address: load
    dataType: uint16
    engineeringUnit: kg
  - name: running
    address: running
    dataType: bool
