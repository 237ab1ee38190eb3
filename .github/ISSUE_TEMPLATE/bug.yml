name: Bug
description: fieldplane does not do what its documents say.
labels: [bug]
body:
  - type: textarea
    attributes:
      label: What happened, and what did you expect?
      description: If a Unit is concerned, say which values the outputs had at the device.
    validations:
      required: true
  - type: textarea
    attributes:
      label: Steps to repeat it
      description: Add commands, manifests and logs. Remove passwords and keys first.
    validations:
      required: true
  - type: textarea
    attributes:
      label: Versions
      description: The versions of fieldplane, Kubernetes and Talos.
    validations:
      required: true
