"""The regular expressions that a contract may use: those that have the same meaning, and stay fast, in every engine.

The accepted syntax is the intersection of ECMAScript patterns with the `u` flag and Rust's `regex`. The server's engine
matches all of them in linear time. Browsers backtrack, so patterns that could take exponential time are rejected as
well (ambiguity.py).
"""

from __future__ import annotations

import re
import sys
from functools import lru_cache
from typing import NoReturn

import jsonschema_rs

from .ambiguity import (
    Alternation,
    Anchor,
    CharacterSet,
    Concatenation,
    Node,
    Ranges,
    Repeat,
    SlowPattern,
    check_speed,
    merge_ranges,
)

MAX_LENGTH = 1000
MAX_REPEAT = 1000
MAX_CODE_POINT = sys.maxunicode

_SYNTAX = set("^$\\.*+?()[]{}|/")
_CONTROL = {"n": "\n", "r": "\r", "t": "\t", "f": "\f", "v": "\v", "0": "\0"}
_LINE_ENDS: Ranges = ((0x0A, 0x0A), (0x0D, 0x0D), (0x2028, 0x2029))
_SPACE: Ranges = (
    (0x09, 0x0D), (0x20, 0x20), (0xA0, 0xA0), (0x1680, 0x1680), (0x2000, 0x200A), (0x2028, 0x2029), (0x202F, 0x202F),
    (0x205F, 0x205F), (0x3000, 0x3000), (0xFEFF, 0xFEFF),
)  # fmt: skip
_SHORTHANDS: dict[str, Ranges] = {"d": ((48, 57),), "w": ((48, 57), (65, 90), (95, 95), (97, 122)), "s": _SPACE}
#: General categories and scripts, by the names that both Rust and ECMAScript accept.
_PROPERTY = re.compile(
    r"\{(L[ultmo]?|M[nce]?|N[dlo]?|P[cdseifo]?|S[mcko]?|Z[slp]?|(Script|sc)=[A-Z][a-z]+(_[A-Z][a-z]+)*)\}"
)
_NAME = re.compile(r"\?<([A-Za-z_][A-Za-z0-9_]*)>")
_QUANTIFIER = re.compile(r"\{(\d{1,5})(,(\d{0,5}))?\}")
_CODE = {"x": re.compile(r"[0-9a-fA-F]{2}"), "u": re.compile(r"[0-9a-fA-F]{4}|\{[0-9a-fA-F]{1,6}\}")}


class PatternRejected(ValueError):
    """The pattern is not allowed. The message says why."""


@lru_cache(maxsize=1000)
def engine_pattern(pattern: str) -> str:
    """Translate a pattern for the server's engine, with every character class written out. Raises PatternRejected."""
    if len(pattern) > MAX_LENGTH:
        raise PatternRejected(f"the pattern has {len(pattern):,} characters, the limit is {MAX_LENGTH:,}")
    _, text = read_pattern(pattern)
    try:
        jsonschema_rs.validator_for({"pattern": text}, pattern_options=jsonschema_rs.RegexOptions())
    except ValueError:
        raise PatternRejected(f"the pattern {pattern!r} is too large for the engine") from None
    return text


def read_pattern(pattern: str) -> tuple[Node, str]:
    """Parse an allowed pattern into a syntax tree and the text for the server's engine. Raises PatternRejected."""
    tree, text = _PatternParser(pattern).read()
    try:
        check_speed(tree)
    except SlowPattern as problem:
        raise PatternRejected(f"the pattern {pattern!r} could make a browser hang: {problem}") from None
    return tree, text


class _PatternParser:
    """Parses a pattern into a syntax tree and the equivalent text for the server's engine."""

    def __init__(self, pattern: str) -> None:
        self._pattern = pattern
        self._position = 0
        self._names: set[str] = set()

    def read(self) -> tuple[Node, str]:
        found = self._alternatives()
        if self._position < len(self._pattern):
            self._reject("a ) without a (")
        return found

    def _reject(self, why: str) -> NoReturn:
        raise PatternRejected(
            f"the pattern {self._pattern!r} is not supported: {why} at character {self._position + 1}"
        )

    def _peek(self, text: str) -> bool:
        return self._pattern.startswith(text, self._position)

    def _accept(self, text: str) -> bool:
        found = self._peek(text)
        self._position += len(text) if found else 0
        return found

    def _alternatives(self) -> tuple[Node, str]:
        nodes = []
        texts = []
        while True:
            node, text = self._sequence()
            nodes.append(node)
            texts.append(text)
            if not self._accept("|"):
                return (nodes[0], texts[0]) if len(nodes) == 1 else (Alternation(tuple(nodes)), "|".join(texts))

    def _sequence(self) -> tuple[Node, str]:
        nodes = []
        texts = []
        while self._position < len(self._pattern) and not (self._peek("|") or self._peek(")")):
            node, text = self._quantified()
            nodes.append(node)
            texts.append(text)
        return Concatenation(tuple(nodes)), "".join(texts)

    def _quantified(self) -> tuple[Node, str]:
        node, text = self._atom()
        quantifier = self._quantifier()
        if quantifier is None:
            return node, text
        if isinstance(node, Anchor):
            self._reject("^ and $ cannot be repeated")
        low, high, sign = quantifier
        lazy = "?" if self._accept("?") else ""
        if self._quantifier() is not None:
            self._reject("a repeat of a repeat")
        return Repeat(node, low, high), text + sign + lazy

    def _quantifier(self) -> tuple[int, int | None, str] | None:
        for sign, low, high in (("*", 0, None), ("+", 1, None), ("?", 0, 1)):
            if self._accept(sign):
                return low, high, sign
        found = _QUANTIFIER.match(self._pattern, self._position)
        if found is None:
            return None
        self._position = found.end()
        low = int(found[1])
        upper = found[3]
        maximum = low if found[2] is None else int(upper) if upper else None
        if max(low, maximum or 0) > MAX_REPEAT or (maximum is not None and maximum < low):
            self._reject(f"a count that is out of order or beyond {MAX_REPEAT:,}")
        return low, maximum, found[0]

    def _atom(self) -> tuple[Node, str]:
        if self._accept("("):
            return self._group()
        if self._accept("["):
            return self._class()
        for anchor in "^$":
            if self._accept(anchor):
                return Anchor(), anchor
        if self._accept("."):
            return CharacterSet(_negated(_LINE_ENDS)), f"[^{_format_ranges(_LINE_ENDS)}]"
        if self._accept("\\"):
            ranges, text = self._escape(in_class=False)
            return CharacterSet(ranges), f"[{text}]"
        letter = self._pattern[self._position]
        if letter in _SYNTAX - {"/"}:
            self._reject(f"{letter} has no meaning here; write \\{letter} for the character itself")
        self._position += 1
        return CharacterSet(((ord(letter), ord(letter)),)), f"[{_format_ranges(((ord(letter), ord(letter)),))}]"

    def _group(self) -> tuple[Node, str]:
        if named := _NAME.match(self._pattern, self._position):
            if named[1] in self._names:
                self._reject(f"a second group named {named[1]}")
            self._names.add(named[1])
            self._position = named.end()
        elif not self._accept("?:") and self._peek("?"):
            ahead = self._pattern[self._position : self._position + 3]
            is_lookaround = ahead.startswith(("?=", "?!", "?<=", "?<!"))
            self._reject("looking ahead or behind" if is_lookaround else "a flag, or this name of a group,")
        node, text = self._alternatives()
        if not self._accept(")"):
            self._reject("a ( without a )")
        return node, f"(?:{text})"

    def _class(self) -> tuple[Node, str]:
        negated = self._accept("^")
        ranges: list[tuple[int, int]] = []
        texts = []
        while not self._accept("]"):
            if self._position >= len(self._pattern):
                self._reject("a [ without a ]")
            found, text = self._class_item()
            ranges += found
            texts.append(text)
        if not ranges:
            self._reject("an empty class")
        whole = merge_ranges(ranges)
        return CharacterSet(_negated(whole) if negated else whole), f"[{'^' if negated else ''}{''.join(texts)}]"

    def _class_item(self) -> tuple[Ranges, str]:
        first, text = self._class_atom()
        if not self._peek("-") or self._pattern.startswith("-]", self._position):
            return first, text
        self._position += 1
        last, _ = self._class_atom()
        (low, end) = first[0]
        (start, high) = last[-1]
        if len(first) > 1 or len(last) > 1 or low != end or start != high or high < low:
            self._reject("a range that does not go from one character up to another")
        return ((low, high),), _format_ranges(((low, high),))

    def _class_atom(self) -> tuple[Ranges, str]:
        if self._accept("\\"):
            return self._escape(in_class=True)
        if self._position >= len(self._pattern):
            self._reject("a [ without a ]")
        code = ord(self._pattern[self._position])
        self._position += 1
        return ((code, code),), _format_ranges(((code, code),))

    def _escape(self, in_class: bool) -> tuple[Ranges, str]:
        letter = self._pattern[self._position : self._position + 1]
        self._position += 1
        if letter.lower() in _SHORTHANDS and letter:
            ranges = _SHORTHANDS[letter] if letter.islower() else _negated(_SHORTHANDS[letter.lower()])
            return ranges, _format_ranges(ranges)
        if letter in ("p", "P"):
            return self._property(letter == "P")
        if letter in ("x", "u"):
            found = _CODE[letter].match(self._pattern, self._position)
            code = int(found[0].strip("{}"), 16) if found else MAX_CODE_POINT + 1
            if found is None or code > MAX_CODE_POINT or 0xD800 <= code <= 0xDFFF:
                self._reject("no character has that code")
            self._position = found.end()
        elif letter in _SYNTAX or (letter == "-" and in_class):
            code = ord(letter)
        elif letter in _CONTROL and not (
            letter == "0" and self._pattern[self._position : self._position + 1].isdecimal()
        ):
            code = ord(_CONTROL[letter])
        else:
            self._position -= 1
            self._reject("a reference to a group" if letter.isdecimal() or letter == "k" else f"\\{letter}")
        return ((code, code),), _format_ranges(((code, code),))

    def _property(self, negated: bool) -> tuple[Ranges, str]:
        found = _PROPERTY.match(self._pattern, self._position)
        if found is None:
            self._reject("only categories such as \\p{L} and scripts such as \\p{Script=Han}, not this property")
        try:
            ranges = _characters(found[0])
        except ValueError:
            self._reject(f"there is no script {found[1].partition('=')[2]}")
        self._position = found.end()
        return (_negated(ranges), f"\\P{found[0]}") if negated else (ranges, f"\\p{found[0]}")


@lru_cache(maxsize=64)
def _characters(name: str) -> Ranges:
    """Characters with a Unicode property, according to the server's engine. Raises ValueError."""
    schema = {"pattern": f"^\\p{name}$"}
    has = jsonschema_rs.validator_for(schema, pattern_options=jsonschema_rs.RegexOptions()).is_valid
    codes = (*range(0xD800), *range(0xE000, MAX_CODE_POINT + 1))
    return merge_ranges([(code, code) for code in codes if has(chr(code))])


def _negated(ranges: Ranges) -> Ranges:
    found = []
    start = 0
    for low, high in ranges:
        if start < low:
            found.append((start, low - 1))
        start = high + 1
    if start <= MAX_CODE_POINT:
        found.append((start, MAX_CODE_POINT))
    return tuple(found)


def _format_ranges(ranges: Ranges) -> str:
    """Format ranges for use inside a character class. Code points are written as numbers, so nothing needs escaping."""
    return "".join(
        _format_code_point(low) if low == high else f"{_format_code_point(low)}-{_format_code_point(high)}"
        for low, high in ranges
    )


def _format_code_point(code: int) -> str:
    return chr(code) if chr(code).isascii() and chr(code).isalnum() else f"\\u{{{code:x}}}"
