name: Feature request
description: A task that is hard or impossible today.
labels: [idea]
body:
  - type: textarea
    id: task
    attributes:
      label: What do you want to do?
      description: Describe the task rather than a solution. For example, "only one of my workers may send mail".
    validations:
      required: true
  - type: textarea
    id: today
    attributes:
      label: How do you handle it today?
      description: What are the drawbacks?
