# Eastron SDM630-Modbus energy meter (Modbus RTU: use a gateway). The SDM630 does not report an identity.
# Source: Eastron, SDM630 Protocol, 2018 v2.0, chapter 1.2; compared with github.com/volkszaehler/mbmd. A negative power is an export. The
# energies count from their last reset.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: DeviceProfile
metadata:
  name: eastron-sdm630
  annotations:
    kubernetes.io/description: Eastron SDM630 energy meter
spec:
  protocol: modbus
  modbus:
    wordOrder: ABCD
    # The protocol allows 40 values in one request. ESPHome's sdm_meter reads all of input:0 to input:79 in this way.
    maxReadRegisters: 80
    maxReadGap: 6
  channels:
  - {name: voltage-l1, address: "input:0", dataType: float32, engineeringUnit: V}
  - {name: voltage-l2, address: "input:2", dataType: float32, engineeringUnit: V}
  - {name: voltage-l3, address: "input:4", dataType: float32, engineeringUnit: V}
  - {name: voltage-l1-l2, address: "input:200", dataType: float32, engineeringUnit: V}
  - {name: voltage-l2-l3, address: "input:202", dataType: float32, engineeringUnit: V}
  - {name: voltage-l3-l1, address: "input:204", dataType: float32, engineeringUnit: V}
  - {name: current-l1, address: "input:6", dataType: float32, engineeringUnit: A}
  - {name: current-l2, address: "input:8", dataType: float32, engineeringUnit: A}
  - {name: current-l3, address: "input:10", dataType: float32, engineeringUnit: A}
  - {name: current-n, address: "input:224", dataType: float32, engineeringUnit: A}
  - {name: current, address: "input:48", dataType: float32, engineeringUnit: A}
  - {name: power, address: "input:52", dataType: float32, engineeringUnit: W}
  - {name: power-l1, address: "input:12", dataType: float32, engineeringUnit: W}
  - {name: power-l2, address: "input:14", dataType: float32, engineeringUnit: W}
  - {name: power-l3, address: "input:16", dataType: float32, engineeringUnit: W}
  - {name: apparent-power, address: "input:56", dataType: float32, engineeringUnit: VA}
  - {name: reactive-power, address: "input:60", dataType: float32, engineeringUnit: var}
  - {name: power-factor, address: "input:62", dataType: float32}
  - {name: frequency, address: "input:70", dataType: float32, engineeringUnit: Hz}
  - {name: energy-import, address: "input:72", dataType: float32, engineeringUnit: kWh}
  - {name: energy-export, address: "input:74", dataType: float32, engineeringUnit: kWh}
  - {name: reactive-energy-import, address: "input:76", dataType: float32, engineeringUnit: kvarh}
  - {name: reactive-energy-export, address: "input:78", dataType: float32, engineeringUnit: kvarh}
