# Energy meters with SunSpec models 201 (single phase), 202 (split phase), 203 (three phases with neutral) or 204 (three phases without).
# Sources: SunSpec Alliance, Device Information Model definitions, models 1 and 201 to 204 (github.com/sunspec/models, April 2026),
# compared with the SMDX definitions of the same models. An energy counter of 0 means that the device does not count: it is Bad_NoData.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: DeviceProfile
metadata:
  name: sunspec-meter
  annotations:
    kubernetes.io/description: Energy meters with SunSpec models 201 to 204
spec:
  protocol: modbus
  channels:
  # A meter behind an inverter has its own model 1.
  - {name: manufacturer, address: "sunspec:1@201-204:2", dataType: string, count: 16, noValue: [""]}
  - {name: model, address: "sunspec:1@201-204:18", dataType: string, count: 16, noValue: [""]}
  - {name: version, address: "sunspec:1@201-204:42", dataType: string, count: 8, noValue: [""]}
  - {name: serial-number, address: "sunspec:1@201-204:50", dataType: string, count: 16, noValue: [""]}

  # Bits: 2 power failure, 3 undervoltage, 4 low power factor, 5 overcurrent, 6 overvoltage, 7 missing sensor. A tag can name one of them,
  # such as "events.7".
  - {name: events, address: "sunspec:201-204:105", dataType: uint32, noValue: ["0xFFFFFFFF"]}

  - {name: power, address: "sunspec:201-204:18", dataType: int16, scaleFrom: power-exponent, noValue: ["0x8000"], engineeringUnit: W}
  - {name: power-l1, address: "sunspec:201-204:19", dataType: int16, scaleFrom: power-exponent, noValue: ["0x8000"], engineeringUnit: W}
  - {name: power-l2, address: "sunspec:201-204:20", dataType: int16, scaleFrom: power-exponent, noValue: ["0x8000"], engineeringUnit: W}
  - {name: power-l3, address: "sunspec:201-204:21", dataType: int16, scaleFrom: power-exponent, noValue: ["0x8000"], engineeringUnit: W}
  - {name: power-exponent, address: "sunspec:201-204:22", dataType: int16, noValue: ["0x8000"]}
  - {name: apparent-power, address: "sunspec:201-204:23", dataType: int16, scaleFrom: apparent-power-exponent,
     noValue: ["0x8000"], engineeringUnit: VA}
  - {name: apparent-power-exponent, address: "sunspec:201-204:27", dataType: int16, noValue: ["0x8000"]}
  - {name: reactive-power, address: "sunspec:201-204:28", dataType: int16, scaleFrom: reactive-power-exponent,
     noValue: ["0x8000"], engineeringUnit: var}
  - {name: reactive-power-exponent, address: "sunspec:201-204:32", dataType: int16, noValue: ["0x8000"]}
  - {name: power-factor, address: "sunspec:201-204:33", dataType: int16, scaleFrom: power-factor-exponent, scaling: {factor: 0.01},
     noValue: ["0x8000"]}
  - {name: power-factor-exponent, address: "sunspec:201-204:37", dataType: int16, noValue: ["0x8000"]}
  - {name: energy-import, address: "sunspec:201-204:46", dataType: uint32, scaleFrom: energy-exponent, scaling: {factor: 0.001},
     noValue: ["0"], engineeringUnit: kWh}
  - {name: energy-export, address: "sunspec:201-204:38", dataType: uint32, scaleFrom: energy-exponent, scaling: {factor: 0.001},
     noValue: ["0"], engineeringUnit: kWh}
  - {name: energy-exponent, address: "sunspec:201-204:54", dataType: int16, noValue: ["0x8000"]}
  - {name: frequency, address: "sunspec:201-204:16", dataType: int16, scaleFrom: frequency-exponent, noValue: ["0x8000"],
     engineeringUnit: Hz}
  - {name: frequency-exponent, address: "sunspec:201-204:17", dataType: int16, noValue: ["0x8000"]}

  - {name: current, address: "sunspec:201-204:2", dataType: int16, scaleFrom: current-exponent, noValue: ["0x8000"], engineeringUnit: A}
  - {name: current-l1, address: "sunspec:201-204:3", dataType: int16, scaleFrom: current-exponent, noValue: ["0x8000"], engineeringUnit: A}
  - {name: current-l2, address: "sunspec:201-204:4", dataType: int16, scaleFrom: current-exponent, noValue: ["0x8000"], engineeringUnit: A}
  - {name: current-l3, address: "sunspec:201-204:5", dataType: int16, scaleFrom: current-exponent, noValue: ["0x8000"], engineeringUnit: A}
  - {name: current-exponent, address: "sunspec:201-204:6", dataType: int16, noValue: ["0x8000"]}
  - {name: voltage-l1, address: "sunspec:201-204:8", dataType: int16, scaleFrom: voltage-exponent, noValue: ["0x8000"], engineeringUnit: V}
  - {name: voltage-l2, address: "sunspec:201-204:9", dataType: int16, scaleFrom: voltage-exponent, noValue: ["0x8000"], engineeringUnit: V}
  - {name: voltage-l3, address: "sunspec:201-204:10", dataType: int16, scaleFrom: voltage-exponent, noValue: ["0x8000"], engineeringUnit: V}
  - {name: voltage-l1-l2, address: "sunspec:201-204:12", dataType: int16, scaleFrom: voltage-exponent, noValue: ["0x8000"],
     engineeringUnit: V}
  - {name: voltage-l2-l3, address: "sunspec:201-204:13", dataType: int16, scaleFrom: voltage-exponent, noValue: ["0x8000"],
     engineeringUnit: V}
  - {name: voltage-l3-l1, address: "sunspec:201-204:14", dataType: int16, scaleFrom: voltage-exponent, noValue: ["0x8000"],
     engineeringUnit: V}
  - {name: voltage-exponent, address: "sunspec:201-204:15", dataType: int16, noValue: ["0x8000"]}
