{{- /* The objects of artifacts/station/station.yaml, which has the comments. The name of a station is the prefix of its objects. */}}
{{- range $station := .Values.stations }}
{{- $well := printf "%s-well" $station.name }}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: {{ $well }}}
spec:
  description: Level transmitter of the well
  protocol: modbus
  modbus: {endpoint: {{ quote $station.well }}}
  faultTime: 10s
  heartbeat: {address: "input:1", dataType: uint16, timeout: 3s}
  channels:
  - {name: level, address: "input:0", dataType: uint16, scaling: {factor: 0.01}, engineeringUnit: m, range: {low: 0, high: 5},
     validRange: {high: 5.5}}
{{- range $index, $endpoint := $station.pumps }}
{{- $number := add1 $index }}
{{- $pump := printf "%s-pump-%d" $station.name $number }}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: {{ $pump }}}
spec:
  description: Drive of pump {{ $number }}
  protocol: modbus
  modbus: {endpoint: {{ quote $endpoint }}}
  faultTime: 10s
  heartbeat: {address: "input:1", dataType: uint16, timeout: 3s}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: {{ $pump }}}
spec:
  unitRef: {name: {{ $pump }}}
  tags:
  - {name: run, ioModuleRef: {name: {{ $pump }}}, address: "coil:0", dataType: bool, access: ReadWrite, safeValue: "false",
     description: Run signal}
  - {name: speed, ioModuleRef: {name: {{ $pump }}}, address: "holding:0", dataType: uint16, access: ReadWrite, role: Setpoint,
     engineeringUnit: "%", range: {low: 0, high: 100}, description: Speed setpoint}
  - {name: watchdog, ioModuleRef: {name: {{ $pump }}}, address: "holding:100", dataType: uint16, access: ReadWrite, role: Watchdog,
     description: Sign of life for the drive}
  - {name: flow, ioModuleRef: {name: {{ $pump }}}, address: "input:0", dataType: uint16, scaling: {factor: 0.1},
     engineeringUnit: m³/h, range: {low: 0, high: 60}, description: Flow}
  - {name: fault, ioModuleRef: {name: {{ $pump }}}, address: "discrete:0", dataType: bool, description: Fault of the drive,
     alarm: {in: ["true"], priority: Medium, summary: The drive of pump {{ $number }} has tripped,
             instruction: Check the pump. Reset the drive.}}
  - name: level
    ioModuleRef: {name: {{ $well }}}
    channel: level
    description: Level of the well
    {{- if eq $number 1 }}
    alarm:
      low: 1
      high: 4.5
      deadband: 0.1
      priority: Medium
      instruction: Check the inflow of the well.
      perLimit:
      - {limit: High, instruction: Start the second pump.}
    {{- end }}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: {{ $pump }}}
spec:
  description: Pump {{ $number }}
  keyValues: [{{ $pump }}/flow, {{ $pump }}/level]
  parameters:
  - {name: speed, default: 80, range: {low: 30, high: 100}, engineeringUnit: "%", description: Speed of the pump}
  interlocks:
  - {name: dry-run, tag: {{ $pump }}/level, below: 0.5, for: 2s}
  - {name: drive-fault, tag: {{ $pump }}/fault, in: ["true"]}
  - {name: no-flow, tag: {{ $pump }}/flow, below: 5, for: 10s, and: [{tag: {{ $pump }}/run, in: ["true"]}]}
  safeWhen:
  - {tag: {{ $pump }}/flow, below: 1}
  sequences:
    start: &start
    - write: {tag: {{ $pump }}/speed, valueParameter: speed}
    - write: {tag: {{ $pump }}/run, value: "true"}
    - until: {tag: {{ $pump }}/flow, above: 5, timeout: 10s}
    restart: *start
  {{- with $.Values.broker }}
  publish:
    broker: {{ quote . }}
    {{- with $.Values.credentialsKey }}
    credentialsKey: {{ quote . }}
    {{- end }}
    format: JSON
    tags: [{{ $pump }}/flow, {{ $pump }}/level, {{ $pump }}/run]
  {{- end }}
{{- end }}
{{- end }}
