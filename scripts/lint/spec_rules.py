"""Every numbered rule of server/SPEC.md has a test, and tests and comments name only existing rules."""

from __future__ import annotations

import re
from collections.abc import Iterator

from scripts.lint.conventions import EVERYWHERE
from scripts.lint.sources import Sources

SPEC = r"server/SPEC\.md"
RULE = r"^- \*\*([A-Z]\d+)\*\* \S"
IDS = r"[A-Z]\d+(?:[,;] ?[A-Z]\d+)*"
#: The comment after a test's signature, which may span several lines.
PYTHON_TEST = r"^ *(?:async )?def test_\w+\([^)]*\)[^:\n]*:\s*# (.*)"
#: The end of a title: `it('... (S1, S2)'`.
TYPESCRIPT_TEST = rf"\(({IDS})\)['\"`]"
#: A reference in a comment or docstring: to rules, or to the letter of a section.
REFERENCE = r"\bSPEC\b(?!\.md)[:,]? ?((?:[A-Z]\d*(?!\w)(?:, | to | and |))*)"


def rule_numbers(sources: Sources) -> Iterator[str]:
    seen = set()
    section = ""
    for place, match in sources.search(SPEC, rf"{RULE}|^## (.)"):
        rule, heading = match.groups()
        if heading:
            section = heading
        elif rule in seen:
            yield f"{place}: there is another rule {rule}; choose a free number"
        elif rule[0] != section:
            yield f"{place}: move {rule} to section {rule[0]}"
        seen.add(rule)


def rules_of_tests(sources: Sources) -> Iterator[str]:
    rules = _rules(sources)
    tested = set()
    python = sources.search(r"tests/(.*/)?test_\w+\.py", PYTHON_TEST)
    for place, match in (*python, *sources.search(r"client-js/test/.*\.ts", TYPESCRIPT_TEST)):
        if not re.fullmatch(IDS, match[1]):
            yield f"{place}: the comment after a test's signature may only list rules"
        for rule in re.findall(r"[A-Z]\d+", match[1]):
            tested.add(rule)
            if rule not in rules:
                yield f"{place}: there is no rule {rule}"
    yield from (f"{place}: no test names {rule}" for rule, place in rules.items() if rule not in tested)


def references_to_rules(sources: Sources) -> Iterator[str]:
    existing = {name for rule in _rules(sources) for name in (rule, rule[0])}
    for place, match in sources.search(rf"{EVERYWHERE}\.(py|tsx?)", REFERENCE):
        named = re.findall(r"[A-Z]\d*", match[1])
        if not named or not existing.issuperset(named):
            yield f"{place}: {match[0].strip()!r} must name existing rules or sections"


def _rules(sources: Sources) -> dict[str, str]:
    """The place of each rule."""
    return {match[1]: place for place, match in sources.search(SPEC, RULE)}
