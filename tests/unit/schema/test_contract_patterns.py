"""The regular expressions that contracts may use."""

from __future__ import annotations

import itertools
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sharelite.common.errors import Rejected
from sharelite.schema.validation.json_schema import SchemaValidator
from sharelite.schema.validation.pattern_matching import read_pattern
from sharelite.schema.validation.patterns import PatternRejected
from sharelite.schema.validation.validation_limits import limit_validation

NOT_SUPPORTED = [
    "(?<=a)", "(?<!a)", "(a)\\1", "(?<n>a)\\k<n>", "a(?i)", "(?s).", "a**", "a+*", "^*", "(?=a)+", "a{2,1}", "a{,2}",
    "x{5000}", "(a{50}){50}", "[z-a]", "[]", "[^]", "[a", "(", "(a", "a)", "\\", "\\ud83d", "\\u{110000}", "\\xg0",
    "\\cA", "\\01", "[\\b]", "\\p{Script=greek}", "\\p{Script=Klingon}", "(?=\\p{Script=Klingon})", "\\p{Greek}",
    "(?<1>a)", "\\p{Letter}", "\\pL", "*", "+a", "a" * 2000, "(" * 400 + ")" * 400, "(abcdefghijk){1000}",
]  # fmt: skip


def errors(pattern: str, text: str) -> list[str]:
    return [error.message for error in SchemaValidator({"pattern": pattern}, {}).errors(text, "")]


@pytest.mark.parametrize(
    ("pattern", "good", "bad"),
    [
        ("^#[0-9a-f]{6}$", "#00ff7f", "#00ff7f\n"),
        ("^\\p{L}+( \\p{Script=Han}+)*$", "Zoë 上海", "Zoë Oslo"),
        ("[&&a~~b-]", "~", "c"),
        ("^(?<year>\\d{4})-(?P<month>\\d\\d)$", "2026-01", "٢٠٢٦-01"),
        ("^[\\w-.]+\\@\\ x]$", "a-b.c@ x]", "a/b@ x]"),
        ("(?i)\\Aab\\b.\\Z", "AB!", "ABC"),
        ("^(?=.*[A-Z])(?=.*\\d).{8,}$", "passWord1", "password1"),
        ("^(?!\\.)(?!.*\\.\\.)[a-z.]+$", "a.b", "a..b"),
        ("^(?!^[-+.]*$)[+-]?0*(?:\\d{0,3}|(?=[\\d.]{1,6}0*$)\\d{0,3}\\.\\d{0,2}0*$)$", "-0123.450", "1.234"),
    ],
)
def test_a_pattern_is_enforced(pattern: str, good: str, bad: str) -> None:  # C5
    assert errors(pattern, good) == []
    assert errors(pattern, bad) == [f"does not match the pattern {pattern}"]


@pytest.mark.parametrize("pattern", NOT_SUPPORTED, ids=lambda pattern: pattern[:20])
def test_a_pattern_that_differs_between_engines_is_rejected(pattern: str) -> None:  # C1
    with pytest.raises(PatternRejected):
        read_pattern(pattern).compile()


@pytest.mark.parametrize("pattern", ["^(a+)+$", "^(a|aa)*$", "^(?=(a+)+$)", "^(?:(?=(a*)*!?)((a*)*)*)*$"])
def test_a_pattern_that_stalls_a_backtracking_engine_is_harmless(pattern: str) -> None:  # C6
    with limit_validation(5):
        assert errors(pattern, "a" * 5000 + "!") == [f"does not match the pattern {pattern}"]


def test_the_size_of_a_pattern_limits_the_length_of_a_text() -> None:  # C6
    assert errors("(?=a).{997}", "a" * 1000) == []
    assert errors("(?=a).{997}", "a" * 1001) == ["is too long for its pattern, which accepts at most 1000 characters"]


def test_matching_stops_when_its_time_is_used_up() -> None:  # C6
    validator = SchemaValidator({"items": {"not": {"pattern": "^(?=b)(a*)*$"}}}, {})
    with pytest.raises(Rejected, match="took more than 0.01 s"), limit_validation(0.01):
        validator.is_valid(["a" * 5000] * 10_000)


ATOMS = st.sampled_from(["a", "b", "[ab]", "[^a]", "^", "$", "\\b", "(?:a|)"])
GROUPS = [
    "(?={})",
    "(?!{})",
    "(?:{}|b)",
    "(?:{})*",
    "(?:{})+",
    "(?:{})?",
    "(?:{}){{2}}",
    "(?:{}){{1,2}}",
    "(?:{}){{2,}}",
]
PATTERNS = st.recursive(
    ATOMS,
    lambda inner: st.builds(str.format, st.sampled_from(GROUPS), st.lists(inner, min_size=1, max_size=3).map("".join)),
    max_leaves=6,
)
TEXTS = ["".join(letters) for length in range(5) for letters in itertools.product("ab", repeat=length)] + ["a b"]


@given(PATTERNS, PATTERNS)
def test_lookaheads_match_as_in_a_backtracking_engine(first: str, second: str) -> None:  # C5
    pattern = f"^{first}(?=.?){second}$"
    matches = SchemaValidator({"pattern": pattern}, {}).is_valid
    assert [text for text in TEXTS if matches(text)] == [text for text in TEXTS if re.search(pattern, text)]
