name: Feature request / 功能建议
description: Something is missing from Sharelite or its documentation. / 缺少某项功能或文档。
labels: [enhancement]
body:
  - type: textarea
    id: goal
    attributes:
      label: What are you trying to do? / 你想实现什么？
    validations:
      required: true
  - type: textarea
    id: workaround
    attributes:
      label: How do you do it today? / 目前是怎么做的？
  - type: textarea
    id: proposal
    attributes:
      label: What would help? / 你希望如何改进？
