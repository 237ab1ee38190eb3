name: Device
description: A field device cannot be read or written correctly.
labels: [device]
body:
  - type: textarea
    attributes:
      label: Device
      description: Vendor, model, firmware and protocol, with a link to the manual.
    validations:
      required: true
  - type: textarea
    attributes:
      label: What is wrong?
      description: Add the IOModule, the value that fieldplane shows, and the right value.
    validations:
      required: true
  - type: textarea
    attributes:
      label: Diagnosis
      description: The output of `kubectl fieldplane device doctor` for the IOModule.
