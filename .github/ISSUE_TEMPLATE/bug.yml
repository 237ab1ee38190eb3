name: Bug
description: fieldplane does not behave as documented.
labels: [bug]
body:
  - type: textarea
    attributes:
      label: What happened, and what did you expect?
      description: If a Unit is affected, say which values the outputs had at the device.
    validations:
      required: true
  - type: textarea
    attributes:
      label: Steps to reproduce
      description: Add commands, manifests and logs. Remove passwords and keys first.
    validations:
      required: true
  - type: textarea
    attributes:
      label: Versions
      description: The versions of fieldplane, Kubernetes and Talos.
    validations:
      required: true
