"""Each check of scripts/lint finds what it is there for."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from scripts.lint import conventions, layers, pages, spec_rules
from scripts.lint.checks import CHECKS
from scripts.lint.sources import Sources

Check = Callable[[Sources], Iterator[str]]

RULE = {"server/SPEC.md": "- **M1** a"}
TEST = "def test_a() -> None:  # M1\n    pass"
TYPES_ONLY = "if TYPE_CHECKING:\n    from a import A\nA()"
CYCLE = {"client-js/src/core/a.ts": "import type { B } from './b.js';", "client-js/src/core/b.ts": "import './a.js';"}
PACKAGE = {"client-js/package.json": '{"exports": {".": {}, "./react": {}}}'}
#: A check, a repository with one fault, and a part of the finding.
FAULTS: list[tuple[Check, dict[str, str], str]] = [
    (layers.server_layers, {"server/sync/a.py": "from ..project.b import B"}, "server/sync/a.py:1: sync must not"),
    (layers.server_layers, {"server/sync/a.py": "from ..storage.b import B"}, "connect the two"),
    (layers.server_layers, {"server/sql/a.py": "from . import b", "server/sql/b.py": "from .a import A"}, "cycle"),
    (layers.server_layers, {"server/new.py": ""}, "belongs to no layer"),
    (
        layers.client_layers,
        {"client-js/src/core/a.ts": "import('../sync/b.js')", "client-js/src/sync/b.ts": ""},
        "higher",
    ),
    (layers.client_layers, CYCLE, "import cycle"),
    (layers.public_entries, {**PACKAGE, "console/src/a.ts": "export * from '../../client-js/dist/a.js'"}, "not public"),
    (layers.public_entries, {**PACKAGE, "demo/src/A.tsx": "import('sharelite/dist/a.js')"}, "not public"),
    (layers.folder_sizes, {f"server/sync/m{number}.py": "" for number in range(30)}, "has 30 modules"),
    (layers.replaceable_libraries, {"server/api/a.py": "import boto3"}, "only server/storage/"),
    (
        layers.installed_packages,
        {"pyproject.toml": "tool.setuptools.packages = []", "server/a/b.py": ""},
        "sharelite.a",
    ),
    (conventions.forbidden_patterns, {"README.md": "\nWhoever asks"}, "README.md:2"),
    (conventions.forbidden_patterns, {"a.sh": "cd /home/ada"}, "one machine"),
    (conventions.forbidden_patterns, {"client-js/test/a.ts": "it.only("}, "run every test"),
    (conventions.unique_names, {"server/a.py": "class A: ...", "server/b.py": "class A(B): ..."}, "also defined"),
    (conventions.log_messages, {"server/a.py": 'logger.info(\n"Started")'}, "lower case"),
    (conventions.packed_assignments, {"a.py": "a, b = b, a\na, b = 1, 2"}, "a.py:2"),
    (conventions.type_checking_imports, {"server/a.py": TYPES_ONLY}, "server/a.py:3"),
    (conventions.folders_of_tests, {"tests/other/test_a.py": ""}, "move this"),
    (conventions.demo_texts, {"demo/src/chinese.ts": "  Save: '保存',"}, "does not use this text"),
    (conventions.demo_texts, {"demo/src/A.tsx": "<p>\n  Save it <b>"}, "'Save it'"),
    (conventions.demo_texts, {"demo/src/A.tsx": "<b aria-label={`Save ${name}`}>"}, "not translated"),
    (spec_rules.rule_numbers, {"server/SPEC.md": "## M: a\n- **M1** a\n- **M3** b"}, "M3 must be M2"),
    (spec_rules.rule_numbers, {"server/SPEC.md": "## M: a", "client-js/SPEC.md": "## M: b"}, "another section M"),
    (spec_rules.rule_lengths, {"server/SPEC.md": "- **M1** a\n " + " word" * 35}, "M1 has 36 words"),
    (spec_rules.rules_of_tests, {"client-js/SPEC.md": "- **S1** a"}, "no test names S1"),
    (spec_rules.rules_of_tests, {"tests/unit/test_a.py": TEST}, "no rule M1"),
    (spec_rules.rules_of_tests, {**RULE, "tests/test_a.py": f"@pytest.mark.long\n{TEST}"}, "no test names M1"),
    (spec_rules.rules_of_tests, {**RULE, "tests/test_a.py": f"pytestmark = pytest.mark.long\n{TEST}"}, "names M1"),
    (spec_rules.references_to_rules, {"server/a.py": "# SPEC M2"}, "existing rules"),
    (pages.links, {"docs/a.md": "[text](missing.md)"}, "leads to no file"),
    (pages.commands, {"Makefile": "test:", "a.md": "`make tests`"}, "no target tests"),
    (pages.commands, {"Makefile": "", "a.md": "`sharelite start`"}, "no command start"),
    (pages.navigation, {"docs/new.md": ""}, "navigation.py"),
    (pages.translations, {"docs/react.md": "# A\n```\na\n```", "docs/react.zh.md": "# A\n```\nb\n```"}, "samples"),
]


def test_each_check_finds_its_fault() -> None:
    missed = [part for check, texts, part in FAULTS if part not in "\n".join(check(Sources(texts)))]
    assert missed == []
    assert {check for check, _, _ in FAULTS} == set(CHECKS)
