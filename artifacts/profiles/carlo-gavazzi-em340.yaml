# Carlo Gavazzi energy meters EM330, EM340, ET330 and ET340 (Modbus RTU: use a gateway). They do not report an identity.
#
# The EM24 with Ethernet (EM24DIN…E1) has the same registers for power, energy, currents and voltages to neutral. Set its application to H.
# The EM24 with a serial port has other registers.
#
# Source: Carlo Gavazzi, EM300 Series and ET300 Series Communication Protocol, Version 2 Revision 6; compared with
# github.com/volkszaehler/mbmd and github.com/victronenergy/dbus-modbus-client. A negative power is an export.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: DeviceProfile
metadata:
  name: carlo-gavazzi-em340
  annotations:
    kubernetes.io/description: Carlo Gavazzi energy meters EM330, EM340, ET330, ET340, and EM24 with Ethernet
spec:
  protocol: modbus
  modbus:
    wordOrder: CDAB
  channels:
  - {name: voltage-l1, address: "input:0", dataType: int32, scaling: {factor: 0.1}, noValue: ["0x7FFFFFFF"], engineeringUnit: V}
  - {name: voltage-l2, address: "input:2", dataType: int32, scaling: {factor: 0.1}, noValue: ["0x7FFFFFFF"], engineeringUnit: V}
  - {name: voltage-l3, address: "input:4", dataType: int32, scaling: {factor: 0.1}, noValue: ["0x7FFFFFFF"], engineeringUnit: V}
  - {name: voltage-l1-l2, address: "input:6", dataType: int32, scaling: {factor: 0.1}, noValue: ["0x7FFFFFFF"], engineeringUnit: V}
  - {name: voltage-l2-l3, address: "input:8", dataType: int32, scaling: {factor: 0.1}, noValue: ["0x7FFFFFFF"], engineeringUnit: V}
  - {name: voltage-l3-l1, address: "input:10", dataType: int32, scaling: {factor: 0.1}, noValue: ["0x7FFFFFFF"], engineeringUnit: V}
  - {name: current-l1, address: "input:12", dataType: int32, scaling: {factor: 0.001}, noValue: ["0x7FFFFFFF"], engineeringUnit: A}
  - {name: current-l2, address: "input:14", dataType: int32, scaling: {factor: 0.001}, noValue: ["0x7FFFFFFF"], engineeringUnit: A}
  - {name: current-l3, address: "input:16", dataType: int32, scaling: {factor: 0.001}, noValue: ["0x7FFFFFFF"], engineeringUnit: A}
  - {name: power, address: "input:40", dataType: int32, scaling: {factor: 0.1}, noValue: ["0x7FFFFFFF"], engineeringUnit: W}
  - {name: power-l1, address: "input:18", dataType: int32, scaling: {factor: 0.1}, noValue: ["0x7FFFFFFF"], engineeringUnit: W}
  - {name: power-l2, address: "input:20", dataType: int32, scaling: {factor: 0.1}, noValue: ["0x7FFFFFFF"], engineeringUnit: W}
  - {name: power-l3, address: "input:22", dataType: int32, scaling: {factor: 0.1}, noValue: ["0x7FFFFFFF"], engineeringUnit: W}
  - {name: apparent-power, address: "input:42", dataType: int32, scaling: {factor: 0.1}, noValue: ["0x7FFFFFFF"], engineeringUnit: VA}
  - {name: reactive-power, address: "input:44", dataType: int32, scaling: {factor: 0.1}, noValue: ["0x7FFFFFFF"], engineeringUnit: var}
  - {name: power-factor, address: "input:49", dataType: int16, scaling: {factor: 0.001}}
  - {name: frequency, address: "input:51", dataType: int16, scaling: {factor: 0.1}, engineeringUnit: Hz}
  - {name: energy-import, address: "input:52", dataType: int32, scaling: {factor: 0.1}, engineeringUnit: kWh}
  - {name: energy-import-l1, address: "input:64", dataType: int32, scaling: {factor: 0.1}, engineeringUnit: kWh}
  - {name: energy-import-l2, address: "input:66", dataType: int32, scaling: {factor: 0.1}, engineeringUnit: kWh}
  - {name: energy-import-l3, address: "input:68", dataType: int32, scaling: {factor: 0.1}, engineeringUnit: kWh}
  - {name: energy-export, address: "input:78", dataType: int32, scaling: {factor: 0.1}, engineeringUnit: kWh}
  - {name: reactive-energy-import, address: "input:54", dataType: int32, scaling: {factor: 0.1}, engineeringUnit: kvarh}
  - {name: reactive-energy-export, address: "input:80", dataType: int32, scaling: {factor: 0.1}, engineeringUnit: kvarh}
