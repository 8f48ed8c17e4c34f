name: Bug report / 问题报告
description: Something does not work as documented. / 实际行为与文档不符。
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        Remove tokens and private data. To report a vulnerability, follow SECURITY.md instead.
        请删除令牌和隐私数据。安全漏洞请按 SECURITY.zh.md 的说明报告。
  - type: textarea
    id: steps
    attributes:
      label: Steps to reproduce / 复现步骤
      description: Include the smallest contract and code that show the problem. / 请附上能复现问题的最小数据契约和代码。
    validations:
      required: true
  - type: textarea
    id: result
    attributes:
      label: Expected and actual result / 预期结果与实际结果
    validations:
      required: true
  - type: input
    id: environment
    attributes:
      label: Environment / 运行环境
      description: "`sharelite --version`, operating system, browser, single server or cluster / 版本、操作系统、浏览器、单机或集群"
    validations:
      required: true
  - type: textarea
    id: logs
    attributes:
      label: Server log and browser console / 服务器日志与浏览器控制台输出
      render: text
