"""The navigation of the documentation site."""

from __future__ import annotations

HOME = "docs/.vitepress/home.md"
#: These pages are generated and have no file in the repository.
HTTP = "docs/http.md"
COMMANDS = "docs/commands.md"
#: TypeDoc's output.
CLIENT_REFERENCE = "client-js/reference/"

#: For each section, the files with their English and Chinese labels. The site also has every file that they link to.
NAVIGATION = {
    ("Get started", "入门"): {
        "README.md": ("Overview", "概览"),
        "docs/install.md": ("Install", "安装"),
        "docs/first-steps.md": ("First steps", "快速上手"),
        "docs/react.md": ("React", "React"),
        "docs/vue.md": ("Vue", "Vue"),
        "docs/three.md": ("three.js", "three.js"),
        "docs/bundlers.md": ("Next.js, bundlers, Node", "Next.js、打包工具与 Node"),
        "docs/console.md": ("Console", "控制台"),
        "docs/concepts.md": ("Concepts", "核心概念"),
        "docs/comparison.md": ("Comparison", "选型对比"),
    },
    ("Guides", "指南"): {
        "client-js/GUIDE.md": ("Build an editor", "构建编辑器"),
        "client-js/README.md": ("Browser client", "浏览器客户端"),
        "docs/devtools.md": ("Inspector", "调试面板"),
        "docs/property-panel.md": ("The property panel", "属性面板"),
        "docs/shared-text.md": ("Shared text", "协同文本"),
        "docs/files.md": ("Files", "文件"),
        "docs/formily.md": ("Formily", "Formily"),
        "docs/models.md": ("Pydantic and Zod", "Pydantic 与 Zod"),
        "docs/changing-the-contract.md": ("Changing the contract", "修改数据契约"),
        "docs/login.md": ("Your own login", "接入登录系统"),
        "docs/providers.md": ("Identity providers", "身份提供方"),
        "docs/roles.md": ("Roles and scopes", "角色与数据范围"),
        "docs/saas.md": ("Build a SaaS", "构建 SaaS"),
        "docs/webhooks.md": ("Webhooks", "Webhook"),
        "docs/projects.md": ("SQL, import and history", "SQL、导入与历史"),
    },
    ("Operations", "运维"): {
        "docs/operating.md": ("Running Sharelite", "运行 Sharelite"),
        "docs/deploy.md": ("Deployment", "部署"),
        "docs/shards.md": ("Shards", "分片"),
        "docs/capacity.md": ("Capacity", "容量规划"),
        "SECURITY.md": ("Security", "安全"),
    },
    ("Reference", "参考"): {
        "docs/contract.md": ("Contract", "数据契约"),
        f"{CLIENT_REFERENCE}README.md": ("Client API", "客户端 API"),
        HTTP: ("HTTP API", "HTTP API"),
        "docs/protocol.md": ("Protocol", "协议"),
        COMMANDS: ("Command line", "命令行"),
        "docs/embedding.md": ("Embedded server", "嵌入式服务器"),
        "server/dbapi/README.md": ("Python driver", "Python 驱动"),
        "server/SPEC.md": ("Glossary and server rules", "术语与服务器规则"),
        "client-js/SPEC.md": ("Client rules", "客户端规则"),
    },
    ("Project", "关于项目"): {
        "demo/README.md": ("Demo", "演示"),
        "bench/README.md": ("Benchmarks", "基准测试"),
        "server/DESIGN.md": ("Architecture", "架构"),
        "CONTRIBUTING.md": ("Contributing", "参与开发"),
        "CHANGELOG.md": ("Changelog", "更新日志"),
    },
}
