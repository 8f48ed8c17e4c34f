"""Random values and schemas: the server accepts exactly what the browser client (run in Node) accepts."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from random import Random
from typing import Any

import pytest

from sharelite.schema.validation.json_schema import SchemaValidator
from sharelite.schema.validation.pattern_matching import read_pattern
from sharelite.schema.validation.patterns import PatternRejected

SCRIPT = Path(__file__).with_name("validation.mjs")
ATOMS = [
    *["a", "B", "é", "😀", "5", "_", "-", " ", ".", "(a|5)", "(?:a|é)", "(B)", "(?<name>a)", "|"],
    *[r"\d", r"\D", r"\w", r"\W", r"\s", r"\S", r"\.", r"\/", r"\n", r"\0", r"\x41", r"\u00e9", r"\u{1F600}"],
    *[r"\p{L}", r"\P{L}", r"\p{Lu}", r"\p{Nd}", r"\p{Script=Han}", r"[\p{L}5]", r"[^\P{L}]"],
    *["[ab]", "[^ab]", "[a-f]", "[^]]", "[[]", "[&&a]", "[a~~b]", r"[\]\[]"],
    *[r"[\d_]", r"[^\d]", r"[\S]", r"[^\S]", r"[^\s\d]", r"[\D]", r"[\w-]"],
    *[r"\b", r"\B", "^", "$", "(?=a)", r"(?!\d)", "(?=.*5$)", r"(?!(?=\w).a|B)", r"(?:(?!-).)", r"(?:\w?\D*)"],
    *[r"\-", r"\ ", r"[\w-.]", r"[^\W-5]", "]", "}", r"\A", r"\Z", r"\p{Extended_Pictographic}", r"\P{sc=Latin}"],
]
REPEATS = ["", "", "", "", "*", "+", "?", "{2}", "{1,2}", "{0}", "{2,}", "+?"]
LETTERS = "aB5_- .]['&~é😀上A\n\r\u2028\u00a0\ufeff\u0085\u180e\0/٣ſK"
NUMBERS = [0, 1, 1.0, -1, 2, 3, 0.1, 0.3, 0.7, 1.5, 4.35, 1e-7, 1e21, 100, 19.99, 2**53, 1e300]
VALUES = ["a", "é", "e\u0301", True, False, None, [1], [1.0], {"a": 1}, {"a": 1.0}]
STEPS = [1, 1.0, 2, 0.1, 0.01, 0.5, 3, 1e-6]


def differences(cases: list[tuple[dict[str, Any], Any]]) -> list[tuple[dict[str, Any], Any, bool]]:
    """The cases in which they disagree, with the server's result."""
    browser = subprocess.run(["node", SCRIPT], input=json.dumps(cases), capture_output=True, text=True, check=False)
    assert browser.returncode == 0, browser.stderr
    server = [SchemaValidator(schema, schema).is_valid(value) for schema, value in cases]
    pairs = zip(cases, server, json.loads(browser.stdout), strict=True)
    return [(schema, value, ours) for (schema, value), ours, theirs in pairs if ours != theirs]


@pytest.mark.parametrize("rounds", [3_000, pytest.param(50_000, marks=pytest.mark.long)])
def test_patterns_match_the_same_texts(rounds: int) -> None:  # C5
    random = Random(1)
    cases: list[tuple[dict[str, Any], Any]] = []
    while len(cases) < rounds:
        inner = "".join(random.choice(ATOMS) + random.choice(REPEATS) for _ in range(random.randint(1, 4)))
        pattern = random.choice(["{}", "^{}$", "^(?:{})$", "{}$", "^{}", "(?i){}"]).format(inner)
        try:
            read_pattern(pattern).compile()
        except PatternRejected:
            continue
        cases += [({"pattern": pattern}, "".join(random.choices(LETTERS, k=random.randint(0, 4)))) for _ in range(5)]
    assert differences(cases) == []


@pytest.mark.parametrize(
    ("keyword", "limits", "values"),
    [
        ("multipleOf", STEPS, NUMBERS),
        ("const", [*NUMBERS, *VALUES], [*NUMBERS, *VALUES]),
        ("type", ["integer", "number", "string", "boolean"], [*NUMBERS, "1", True, None]),
        ("maxLength", range(5), ["😀😀", "e\u0301", "👨‍👩‍👧", "上海", "ab\0"]),
        ("minLength", range(5), ["😀😀", "e\u0301", "👨‍👩‍👧", "上海", "ab\0"]),
        ("maximum", NUMBERS, NUMBERS),
        ("exclusiveMinimum", NUMBERS, NUMBERS),
        ("uniqueItems", [True, False], [[1, 1.0], [1, True], [{"a": 1, "b": 2}, {"b": 2, "a": 1}], [[], {}], "aa"]),
        ("pattern", ["^(?=a)a{0,999}", "(a+)+$"], ["a" * 996, "a" * 998, "a" * 5000 + "!"]),
        ("format", ["date", "email", "uri", "uuid"], ["", "no date", "2026-02-30"]),
    ],
)  # fmt: skip
def test_keywords_accept_the_same_values(keyword: str, limits: list[Any], values: list[Any]) -> None:  # C5
    assert differences([({keyword: limit}, value) for limit in limits for value in values]) == []
