name: Something is wrong
description: pinfold does not do what it or its guides say.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        Leave out invites, share links, tokens, secrets and keys.
        **If files seem lost,** delete no data directory, and do not empty the trash. The data is often still there.
  - type: textarea
    id: steps
    attributes:
      label: What did you do, what happened, and what did you expect?
      description: Paste the commands with their output.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Output of `pinfold version`
    validations:
      required: true
  - type: textarea
    id: health
    attributes:
      label: Output of `pinfold health`
      description: It can name your members and files. Replace what is private.
      render: text
    validations:
      required: true
  - type: input
    id: setup
    attributes:
      label: Your computer, IPFS node and cluster
      placeholder: Debian in Docker, Kubo 0.43, three members
