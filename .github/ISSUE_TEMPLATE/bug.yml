name: Bug report
description: The library, the CLI or the docs don't work as described.
labels: [bug]
body:
  - type: textarea
    id: happened
    attributes:
      label: What happened?
      description: What did you expect instead? Paste errors as text, including their code. Remove any passwords.
    validations:
      required: true
  - type: textarea
    id: reproduce
    attributes:
      label: How can we reproduce it?
      description: The shortest script or command that shows the problem.
      render: js
  - type: textarea
    id: check
    attributes:
      label: What does `quorum-lock check` say?
      description: The output lists your backends and their settings, without passwords. Skip this if you don't use any servers.
      render: text
  - type: input
    id: versions
    attributes:
      label: Versions
      placeholder: quorum-lock 0.5.0, Node 24.1, three Redis 7.2
    validations:
      required: true
