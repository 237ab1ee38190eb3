name: Feature
description: Your plant needs something that fieldplane lacks.
labels: [enhancement]
body:
  - type: textarea
    attributes:
      label: What do you want to do?
      description: Describe the task in your plant.
    validations:
      required: true
  - type: textarea
    attributes:
      label: How do you do it today?
      description: Name other products that do it well.
