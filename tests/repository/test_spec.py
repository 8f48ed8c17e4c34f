"""Every numbered rule of server/SPEC.md has a test, and tests name only existing rules."""

from __future__ import annotations

import re
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
IDS = r"[A-Z]\d+(?:[,;] ?[A-Z]\d+)*"
RULE = re.compile(r"^- \*\*([A-Z]\d+)\*\* \S", re.MULTILINE)
#: The comment after a test's signature, which may span several lines.
PYTHON = re.compile(rf"def test_\w+\([^)]*\)[^:\n]*:\s*# ({IDS})\b")
#: What follows `#` after a test's signature.
COMMENT = re.compile(r"def test_\w+\([^)]*\)[^:\n]*:\s*# (.*)")
#: A reference in a comment or docstring: a rule, or the letter of a section.
REFERENCE = re.compile(r"\bSPEC\b(?!\.md)[:,]? ?((?:[A-Z]\d*(?!\w)(?:, | to | and |))*)")
#: The end of a title: `it('... (S1, S2)'`.
TYPESCRIPT = re.compile(rf"\(({IDS})\)['\"`]")


def rules() -> list[str]:
    return RULE.findall((ROOT / "server/SPEC.md").read_text())


def covered_rules() -> set[str]:
    python = [hit for path in (ROOT / "tests").rglob("test_*.py") for hit in PYTHON.findall(path.read_text())]
    client = (ROOT / "client-js/test").rglob("*.ts")
    typescript = [hit for path in client for hit in TYPESCRIPT.findall(path.read_text())]
    return {rule for hit in [*python, *typescript] for rule in re.findall(r"[A-Z]\d+", hit)}


def test_rule_numbers_are_unique() -> None:
    counted = Counter(rules())
    assert counted
    assert [rule for rule, times in counted.items() if times > 1] == []


def test_every_rule_is_named_by_a_test() -> None:
    assert set(rules()) - covered_rules() == set()


def test_every_rule_that_a_test_names_exists() -> None:
    assert covered_rules() - set(rules()) == set()


def test_comments_of_tests_contain_only_rules() -> None:
    comments = [hit for path in (ROOT / "tests").rglob("test_*.py") for hit in COMMENT.findall(path.read_text())]
    assert [comment for comment in comments if not re.fullmatch(IDS, comment)] == []


def test_every_reference_to_the_rules_exists() -> None:
    existing = {*rules(), *(rule[0] for rule in rules())}
    missing = [
        f"{path.relative_to(ROOT)}: {reference[0]}"
        for folder in ("server", "client-js/src", "client-js/test", "demo/src", "tests", "bench", "scripts")
        for path in (ROOT / folder).rglob("*")
        if path.suffix in {".py", ".ts", ".tsx"} and path != Path(__file__)
        for reference in REFERENCE.finditer(path.read_text())
        if not (covered_rules := re.findall(r"[A-Z]\d*", reference[1])) or set(covered_rules) - existing
    ]
    assert missing == []


def test_rules_are_in_the_section_of_their_letter() -> None:
    sections = re.split(r"^## ", (ROOT / "server/SPEC.md").read_text(), flags=re.MULTILINE)[1:]
    strangers = [rule for section in sections for rule in RULE.findall(section) if rule[0] != section[0]]
    assert strangers == []
