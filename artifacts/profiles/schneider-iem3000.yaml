# Schneider Electric energy meters iEM3150, iEM3155, iEM3250, iEM3255, iEM3350 and iEM3355 (Modbus RTU: use a gateway). The iEM3x50 have
# no energy-export and no reactive energy.
# Sources: Schneider Electric, iEM3100 / iEM3200 / iEM3300 series user manual, DOCA0005EN-04, Modbus register list; compared with
# github.com/volkszaehler/mbmd and github.com/htvekov/iem3155_esphome. The manual counts registers from 1. A negative power is an export.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: DeviceProfile
metadata:
  name: schneider-iem3000
  annotations:
    kubernetes.io/description: Schneider Electric energy meters iEM3150, 3155, 3250, 3255, 3350, 3355
spec:
  protocol: modbus
  modbus:
    wordOrder: ABCD
    # The manual lists the register between the voltages, but not all of those in the larger gaps.
    maxReadGap: 2
  devices:
  - {vendor: "Schneider Electric", product: "A9MEM31*"}
  - {vendor: "Schneider Electric", product: "A9MEM32*"}
  - {vendor: "Schneider Electric", product: "A9MEM33*"}
  channels:
  - {name: current-l1, address: "holding:2999", dataType: float32, noValue: ["NaN"], engineeringUnit: A}
  - {name: current-l2, address: "holding:3001", dataType: float32, noValue: ["NaN"], engineeringUnit: A}
  - {name: current-l3, address: "holding:3003", dataType: float32, noValue: ["NaN"], engineeringUnit: A}
  - {name: voltage-l1-l2, address: "holding:3019", dataType: float32, noValue: ["NaN"], engineeringUnit: V}
  - {name: voltage-l2-l3, address: "holding:3021", dataType: float32, noValue: ["NaN"], engineeringUnit: V}
  - {name: voltage-l3-l1, address: "holding:3023", dataType: float32, noValue: ["NaN"], engineeringUnit: V}
  - {name: voltage-l1, address: "holding:3027", dataType: float32, noValue: ["NaN"], engineeringUnit: V}
  - {name: voltage-l2, address: "holding:3029", dataType: float32, noValue: ["NaN"], engineeringUnit: V}
  - {name: voltage-l3, address: "holding:3031", dataType: float32, noValue: ["NaN"], engineeringUnit: V}
  - {name: power, address: "holding:3059", dataType: float32, scaling: {factor: 1000}, noValue: ["NaN"], engineeringUnit: W}
  - {name: power-l1, address: "holding:3053", dataType: float32, scaling: {factor: 1000}, noValue: ["NaN"], engineeringUnit: W}
  - {name: power-l2, address: "holding:3055", dataType: float32, scaling: {factor: 1000}, noValue: ["NaN"], engineeringUnit: W}
  - {name: power-l3, address: "holding:3057", dataType: float32, scaling: {factor: 1000}, noValue: ["NaN"], engineeringUnit: W}
  - {name: reactive-power, address: "holding:3067", dataType: float32, scaling: {factor: 1000}, noValue: ["NaN"], engineeringUnit: var}
  - {name: apparent-power, address: "holding:3075", dataType: float32, scaling: {factor: 1000}, noValue: ["NaN"], engineeringUnit: VA}
  - {name: frequency, address: "holding:3109", dataType: float32, noValue: ["NaN"], engineeringUnit: Hz}
  - {name: energy-import, address: "holding:3203", dataType: int64, scaling: {factor: 0.001}, engineeringUnit: kWh}
  - {name: energy-export, address: "holding:3207", dataType: int64, scaling: {factor: 0.001}, engineeringUnit: kWh}
  - {name: reactive-energy-import, address: "holding:3219", dataType: int64, scaling: {factor: 0.001}, engineeringUnit: kvarh}
  - {name: reactive-energy-export, address: "holding:3223", dataType: int64, scaling: {factor: 0.001}, engineeringUnit: kvarh}
