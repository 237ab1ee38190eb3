# Schneider Electric Altivar Machine ATV320 variable frequency drive, over VW3A3616 (Modbus TCP) or its serial port (Modbus RTU: use a
# gateway). In the drive, set the command and reference channels to this port, and ttO to the time after which it stops without requests.
#
# To run the motor with the profile "Not separated" or "Separated", write command: 6, then 7, then 15. 7 stops it. 128 resets a fault.
#
# The vendor's manuals are ATV320 Modbus Serial Link Manual, NVE41308, and ATV320 Communication Parameters, NVE41316. Registers, types,
# scales and texts are from the description of the same drive in github.com/hilch/ac_invlib (ACOPOSinverter P76, EDS product 320), compared
# with other software for the ATV320.
apiVersion: physical.fieldplane.dev/v1alpha1
kind: DeviceProfile
metadata:
  name: schneider-atv320
  annotations:
    kubernetes.io/description: Schneider Electric ATV320 drive
spec:
  protocol: modbus
  devices:
  - {product: "ATV320*"}
  channels:
  # Control
  - {name: command, address: "holding:8501", dataType: uint16, access: ReadWrite}
  - {name: frequency-reference, address: "holding:8502", dataType: int16, access: ReadWrite, scaling: {factor: 0.1},
     range: {low: -599, high: 599}, engineeringUnit: Hz}
  - {name: speed-reference, address: "holding:8602", dataType: int16, access: ReadWrite, range: {low: -32767, high: 32767},
     engineeringUnit: rpm}
  # State
  - {name: status-word, address: "holding:3201", dataType: uint16, access: Read}
  - {name: running, address: "holding:3201.2", dataType: bool, access: Read}
  - {name: fault, address: "holding:3201.3", dataType: bool, access: Read}
  - {name: warning, address: "holding:3201.7", dataType: bool, access: Read}
  - name: state
    address: "holding:3240"
    dataType: uint16
    access: Read
    texts:
      "0": Autotuning
      "1": DC injection braking
      "2": Ready
      "3": Freewheel stop
      "4": Running
      "5": Accelerating
      "6": Decelerating
      "7": Current limitation
      "8": Fast stop
      "9": Motor fluxing
      "11": No mains voltage
      "13": Controlled stop
      "14": Deceleration adapted
      "15": Output cut
      "17": Undervoltage
      "18": Test in progress
      "19": Self-test
      "20": Self-test failed
      "21": Self-test passed
      "22": EEPROM test
      "23": Fault
      "28": SS1 active
      "29": SLS active
      "30": STO active
      "31": SMS active
      "32": GDL active
  - name: last-fault
    address: "holding:7121"
    dataType: uint16
    access: Read
    texts:
      "0": None
      "2": EEPROM control
      "3": Incorrect configuration
      "4": Invalid configuration
      "5": Modbus communication
      "6": Internal link to the option
      "7": Fieldbus communication
      "8": External fault (input)
      "9": Overcurrent
      "10": Capacitor precharge
      "11": Speed feedback lost
      "12": Load slipping
      "16": Drive overheating
      "17": Motor overload
      "18": DC bus overvoltage
      "19": Mains overvoltage
      "20": One output phase lost
      "21": Input phase lost
      "22": Undervoltage
      "23": Motor short circuit
      "24": Motor overspeed
      "25": Autotuning
      "26": "Internal 1: rating"
      "27": "Internal 2: incompatible boards"
      "28": "Internal 3: communication"
      "29": "Internal 4: manufacturing data"
      "30": EEPROM power
      "32": Ground short circuit
      "33": Three output phases lost
      "34": CANopen communication
      "35": Brake control
      "38": External fault (fieldbus)
      "41": Brake feedback
      "42": PC communication
      "44": Torque or current limitation
      "45": HMI communication
      "49": PTC sensor
      "50": PTC overheating
      "51": "Internal 9: current measurement"
      "52": "Internal 10: mains circuit"
      "53": "Internal 11: temperature sensor"
      "54": IGBT overheating
      "55": IGBT short circuit
      "56": Motor short circuit (at power-on)
      "58": Output contactor closed
      "59": Output contactor open
      "64": Input contactor
      "67": IGBT desaturation
      "68": "Internal 6: option"
      "69": "Internal 14: CPU"
      "71": AI3 4-20 mA lost
      "73": Board pairing
      "76": Load variation
      "77": Configuration transfer
      "99": Channel switching
      "100": Process underload
      "101": Process overload
      "105": Angle
      "107": Safety function
      "108": Function blocks
      "109": Function blocks stopped
  # Measured values
  - {name: frequency, address: "holding:3202", dataType: int16, access: Read, scaling: {factor: 0.1}, engineeringUnit: Hz}
  - {name: speed, address: "holding:8604", dataType: int16, access: Read, engineeringUnit: rpm}
  - {name: current, address: "holding:3204", dataType: uint16, access: Read, scaling: {factor: 0.1}, engineeringUnit: A}
  - {name: torque, address: "holding:3205", dataType: int16, access: Read, scaling: {factor: 0.1}, engineeringUnit: "%"}
  - {name: mains-voltage, address: "holding:3207", dataType: uint16, access: Read, scaling: {factor: 0.1}, engineeringUnit: V}
  - {name: thermal-state-drive, address: "holding:3209", dataType: uint16, access: Read, engineeringUnit: "%"}
  - {name: thermal-state-motor, address: "holding:9630", dataType: uint16, access: Read, engineeringUnit: "%"}
