# WAGO 750-352 Modbus TCP coupler, with the first 8 digital inputs and outputs of its terminals. It does not report an identity.
#
# Declare further terminals in the channels of the IOModule: digital inputs continue at discrete:8, and digital outputs at coil:520. The
# first analog input is input:0, and the first analog output holding:512; their scaling depends on the terminal.
#
# The coupler switches its outputs off if it gets no requests for watchdog-time. Start this with a tag for watchdog-trigger that has
# role: Watchdog.
#
# Source: WAGO, 750-352/040-000 FC ETHERNET G3 XTR Manual, Version 1.3.0, "MODBUS Register Mapping" and "Modbus Registers"; compared with
# the manuals of 750-841, 750-843 and 750-880, which have the same registers.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: DeviceProfile
metadata:
  name: wago-750-352
  annotations:
    kubernetes.io/description: WAGO 750-352 coupler
spec:
  protocol: modbus
  channels:
  - {name: firmware-index, address: "holding:8208", dataType: uint16, access: Read}
  - {name: series, address: "holding:8209", dataType: uint16, access: Read}
  - {name: item-number, address: "holding:8210", dataType: uint16, access: Read}

  - {name: digital-input-1, address: "discrete:0"}
  - {name: digital-input-2, address: "discrete:1"}
  - {name: digital-input-3, address: "discrete:2"}
  - {name: digital-input-4, address: "discrete:3"}
  - {name: digital-input-5, address: "discrete:4"}
  - {name: digital-input-6, address: "discrete:5"}
  - {name: digital-input-7, address: "discrete:6"}
  - {name: digital-input-8, address: "discrete:7"}
  # At coil:0 the coupler would read its inputs.
  - {name: digital-output-1, address: "coil:512", access: ReadWrite}
  - {name: digital-output-2, address: "coil:513", access: ReadWrite}
  - {name: digital-output-3, address: "coil:514", access: ReadWrite}
  - {name: digital-output-4, address: "coil:515", access: ReadWrite}
  - {name: digital-output-5, address: "coil:516", access: ReadWrite}
  - {name: digital-output-6, address: "coil:517", access: ReadWrite}
  - {name: digital-output-7, address: "coil:518", access: ReadWrite}
  - {name: digital-output-8, address: "coil:519", access: ReadWrite}

  - {name: error-code, address: "holding:4128", dataType: uint16, access: Read}
  - {name: error-argument, address: "holding:4129", dataType: uint16, access: Read}
  - {name: analog-output-bits, address: "holding:4130", dataType: uint16, access: Read}
  - {name: analog-input-bits, address: "holding:4131", dataType: uint16, access: Read}
  - {name: digital-output-bits, address: "holding:4132", dataType: uint16, access: Read}
  - {name: digital-input-bits, address: "holding:4133", dataType: uint16, access: Read}

  - {name: watchdog-time, address: "holding:4096", dataType: uint16, access: ReadWrite, scaling: {factor: 0.1},
     range: {low: 0, high: 6553.5}, engineeringUnit: s}
  - {name: watchdog-trigger, address: "holding:4099", dataType: uint16, access: ReadWrite}
  - {name: watchdog-state, address: "holding:4102", dataType: uint16, access: Read, texts: {"0": Inactive, "1": Active, "2": Expired}}
