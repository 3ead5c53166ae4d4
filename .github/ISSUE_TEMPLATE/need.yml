name: Something is missing
description: You cannot do what you need, or cannot find out how.
labels: [enhancement]
body:
  - type: markdown
    attributes:
      value: pinfold is wide enough, so a new command or kind of pin needs a strong case. Please describe your need before a solution.
  - type: textarea
    id: need
    attributes:
      label: What do you want to do, and what have you tried?
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Output of `pinfold version`
    validations:
      required: false
  - type: textarea
    id: health
    attributes:
      label: Output of `pinfold health`
      description: It can name your members and files. Replace what is private.
      render: text
    validations:
      required: false
