"""The rules in the two SPEC.md files are short, numbered in order and tested, and only existing ones are named."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

from scripts.lint.conventions import EVERYWHERE
from scripts.lint.sources import Sources

SPEC = r"(server|client-js)/SPEC\.md"
#: A rule's number and its text, which may continue on indented lines.
RULE = r"^- \*\*([A-Z]\d+)\*\* (.+(?:\n +\S.*)*)"
MAX_WORDS = 35
#: Rules about Windows alone. Their tests need Wine, which only the long lane installs.
NEEDS_WINE = ("X3",)
IDS = r"[A-Z]\d+(?:[,;] ?[A-Z]\d+)*"
#: The comment at the end of a test's signature, or a list of rules in the next line.
PYTHON_TEST = rf"^ *(?:async )?def test_\w+\([^)]*\)[^:\n]*:(?: +|\n +(?=# {IDS}$))# (.*)"
#: The end of a title: `it('... (S1, S2)'`.
TYPESCRIPT_TEST = rf"\(({IDS})\)['\"`]"
#: A reference in a comment or docstring: to rules, or to the letter of a section.
REFERENCE = r"\bSPEC\b(?!\.md)[:,]? ?((?:[A-Z]\d*(?!\w)(?:, | to | and |))*)"


def rule_numbers(sources: Sources) -> Iterator[str]:
    """Each section has a letter of its own, in both files together, and counts its rules from 1."""
    sections = set()
    section = ""
    count = 0
    for place, match in sources.search(SPEC, rf"{RULE}|^## ([A-Z]):"):
        rule, _, heading = match.groups()
        if heading:
            if heading in sections:
                yield f"{place}: there is another section {heading}; choose a free letter"
            sections.add(heading)
            section = heading
            count = 0
        else:
            count += 1
            if rule != f"{section}{count}":
                yield f"{place}: {rule} must be {section}{count}; number the rules of a section in order, without gaps"


def rule_lengths(sources: Sources) -> Iterator[str]:
    for place, match in sources.search(SPEC, RULE):
        if (words := len(match[2].split())) > MAX_WORDS:
            yield f"{place}: {match[1]} has {words} words; state one claim in at most {MAX_WORDS}"


def rules_of_tests(sources: Sources) -> Iterator[str]:
    """Each rule needs a test that runs before every merge."""
    rules = _rules(sources)
    long_tests = set(_long_tests(sources))
    tested = set()
    python = sources.search(r"tests/(.*/)?test_\w+\.py", PYTHON_TEST)
    for place, match in (*python, *sources.search(r"client-js/test/.*\.ts", TYPESCRIPT_TEST)):
        if not re.fullmatch(IDS, match[1]):
            yield f"{place}: the comment after a test's signature may only list rules"
        for rule in re.findall(r"[A-Z]\d+", match[1]):
            if place not in long_tests or rule in NEEDS_WINE:
                tested.add(rule)
            if rule not in rules:
                yield f"{place}: there is no rule {rule}"
    for rule, place in rules.items():
        if rule not in tested:
            yield f"{place}: no test names {rule}; tests marked `long` do not count"


def references_to_rules(sources: Sources) -> Iterator[str]:
    existing = {name for rule in _rules(sources) for name in (rule, rule[0])}
    for place, match in sources.search(rf"{EVERYWHERE}\.(py|tsx?)", REFERENCE):
        named = re.findall(r"[A-Z]\d*", match[1])
        if not named or not existing.issuperset(named):
            yield f"{place}: {match[0].strip()!r} must name existing rules or sections"


def _long_tests(sources: Sources) -> Iterator[str]:
    """The places of the functions that are marked `long`, themselves or with their file."""
    for path, nodes in sources.python("tests/"):
        is_long_file = re.search(r"^pytestmark = .*\blong\b", sources.texts[path], re.MULTILINE)
        for node in nodes:
            if isinstance(node, ast.FunctionDef):
                if is_long_file or "pytest.mark.long" in map(ast.unparse, node.decorator_list):
                    yield f"{path}:{node.lineno}"


def _rules(sources: Sources) -> dict[str, str]:
    """The place of each rule."""
    return {match[1]: place for place, match in sources.search(SPEC, RULE)}
