# Typical mistakes. Each replaces the first occurrence of right with wrong in a file of artifacts/examples.
# found is the file of the finding, if that is another one. A plausible mistake is correct for other equipment, so no rule can find it.
- {name: port after a dot, file: 10-iomodules, right: "127.0.51.1:5020", wrong: "127.0.51.1.5020"}
- {name: copied device with the same address, file: 10-iomodules, right: "127.0.51.6:5020", wrong: "127.0.51.1:5020"}
- {name: copied device with the same unit id, file: 10-iomodules, right: "unitID: 2", wrong: "unitID: 1"}
- {name: field in another case, file: 10-iomodules, right: "unitID: 2", wrong: "unitId: 2"}
- {name: decimal comma, file: 10-iomodules, right: "factor: 0.1", wrong: "factor: 0,1"}
- {name: type of a PLC, file: 10-iomodules, right: "dataType: int16", wrong: "dataType: INT"}
- {name: scheme of another protocol, file: 10-iomodules, right: "opc.tcp://", wrong: "tcp://"}
- {name: short thumbprint, file: 10-iomodules, right: "70e11f15f", wrong: "70e11f15"}
- {name: timeout without a unit, file: 10-iomodules, right: "timeout: 5s", wrong: "timeout: 5000"}
- {name: heartbeat at the watchdog, file: 10-iomodules, right: 'address: "holding:101"', wrong: 'address: "holding:100"', found: 32-cooling}
- {name: renamed Controller, file: 10-iomodules, right: "name: simulated-line", wrong: "name: simulated-line-1"}
- {name: device in another namespace, file: 10-iomodules, right: "name: tank\n  namespace: site-a",
   wrong: "name: tank\n  namespace: site-b", found: 30-mixing}
- {name: renamed channel, file: 10-iomodules, right: "- name: level", wrong: "- name: fill-level", found: 30-mixing}
- {name: range with bits of the host, file: 20-taloscluster, right: "127.0.50.0/28", wrong: "127.0.50.1/28"}
- {name: version as a number, file: 20-taloscluster, right: "versionContract: v1.15", wrong: "versionContract: 1.15"}
- {name: ControlModule of a wrong Unit, file: 30-mixing, right: "Mixer drive\n  unitRef: {name: mixing}",
   wrong: "Mixer drive\n  unitRef: {name: mixer}"}
- {name: two outputs at one coil, file: 30-mixing, right: '{name: tank}, address: "coil:1"', wrong: '{name: tank}, address: "coil:0"'}
- {name: copied tag with the same address, file: 30-mixing, right: '{name: pump}, address: "input:1"',
   wrong: '{name: pump}, address: "input:0"'}
- {name: long value over the next register, file: 30-mixing, right: '"input:0", dataType: uint16, scaling',
   wrong: '"input:0", dataType: float32, wordOrder: ABCD, scaling'}
- {name: output in the input table, file: 30-mixing, right: '{name: valve}, address: "holding:0"',
   wrong: '{name: valve}, address: "input:2"'}
- {name: safe value off, file: 30-mixing, right: 'safeValue: "false"', wrong: "safeValue: off"}
- {name: safe value that starts, file: 30-mixing, right: "safeValue: \"false\",\n     description: Switches the heater on",
   wrong: "safeValue: \"true\",\n     description: Switches the heater on", plausible: true}
- {name: forgotten access, file: 30-mixing, right: 'channel: speed, access: ReadWrite,', wrong: "channel: speed,"}
- {name: comma in a description, file: 30-mixing, right: "description: Opens the drain", wrong: "description: Opens the drain, slowly"}
- {name: limit in raw units, file: 30-mixing, right: "above: 95, timeout", wrong: "above: 950, timeout"}
- {name: counter without its kind, file: 30-mixing, right: "counter: Batch", wrong: "counter: true"}
- {name: parameter beyond the counter, file: 30-mixing, right: "range: {low: 10, high: 80}", wrong: "range: {low: 10, high: 8000}"}
- {name: tag with a dot, file: 30-mixing, right: "tag: tank/level, above", wrong: "tag: tank.level, above"}
- {name: device instead of ControlModule, file: 30-mixing, right: "mixer-drive/temperature]", wrong: "mixer/temperature]"}
- {name: safe state of the wrong direction, file: 30-mixing, right: "- {tag: dosing/flow, below: 1}",
   wrong: "- {tag: dosing/flow, above: 1}"}
- {name: interlock below zero, file: 30-mixing, right: "tag: dosing/flow, below: 1, for: 3s", wrong: "tag: dosing/flow, below: 0, for: 3s"}
- {name: minutes instead of seconds, file: 30-mixing, right: "below: 1, timeout: 8s", wrong: "below: 1, timeout: 8m"}
- {name: second list of interlocks, file: 31-packing, right: "  safeWithin: 5s", wrong: "  interlocks: []"}
- {name: text instead of its number, file: 31-packing, right: 'completeWhen: {tag: plc/state, in: ["17"]}',
   wrong: 'completeWhen: {tag: plc/state, in: ["Complete"]}'}
- {name: unknown state, file: 31-packing, right: 'completeWhen: {tag: plc/state, in: ["17"]}',
   wrong: 'completeWhen: {tag: plc/state, in: ["71"]}'}
- {name: copied ControlModule with the same name, file: 32-cooling, right: "metadata: {name: drive,", wrong: "metadata: {name: plc,"}
- {name: bit 16, file: 32-cooling, right: "holding:3201.3", wrong: "holding:3201.16"}
- {name: number of a data sheet, file: 32-cooling, right: "holding:8604", wrong: "holding:48605"}
- {name: alarm in Fahrenheit, file: 33-pressing, right: "highHigh: 95", wrong: "highHigh: 203"}
- {name: inverted contact, file: 33-pressing, right: 'door-closed, in: ["false"]', wrong: 'door-closed, in: ["true"]', plausible: true}
- {name: missing separator, file: 34-conveying, right: "---\n", wrong: ""}
