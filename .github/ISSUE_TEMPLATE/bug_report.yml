name: Bug report
description: Report something that does not work as the manual says
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >
        Report a vulnerability privately, on the **Security** tab. Issues are public, so remove passwords, tokens and
        private names from everything that you paste.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
      description: If data was lost or a site is down, say so first.
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: How can it be reproduced?
      description: The commands with their output, and the Dockerfile, Compose file or manifests.
    validations:
      required: true
  - type: textarea
    id: versions
    attributes:
      label: Versions and servers
      description: The output of `wherry version`, `docker --version` and `uname -rm`, the distribution, and the number of servers.
    validations:
      required: true
  - type: textarea
    id: diagnosis
    attributes:
      label: Diagnosis
      description: The output of `wherry status` and `wherry doctor`, and the relevant lines of `journalctl -u wherry`.
      render: text
