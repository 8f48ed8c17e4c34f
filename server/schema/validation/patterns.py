"""Parse the regular expressions that a contract may use: those that mean the same on the server and in browsers.

The syntax is that of ECMAScript with the `u` flag, without lookbehind and references to groups. It also has the
spellings that are common in Python and in JavaScript without that flag, such as `\\A`, `(?i)` and `\\-`. The browser
client reads the same syntax in validate/pattern-syntax.ts.
"""

from __future__ import annotations

import re
import sys
from dataclasses import dataclass
from typing import NamedTuple, NoReturn

MAX_LENGTH = 1000
#: RE2's limit on a count, and on the product of counts inside each other.
MAX_REPEAT = 1000
MAX_GROUP_DEPTH = 30
#: A Unicode property such as `\p{L}` needs as much memory as this many single characters (measured).
PROPERTY_SIZE = 500
MAX_CODE_POINT = sys.maxunicode

Ranges = tuple[tuple[int, int], ...]

_ASSERTIONS = {"^": "^", "$": "$", "\\A": "^", "\\Z": "$", "\\z": "$", "\\b": "\\b", "\\B": "\\B"}
_CONTROL = {"n": "\n", "r": "\r", "t": "\t", "f": "\f", "v": "\v", "0": "\0"}
_LINE_ENDS: Ranges = ((0x0A, 0x0A), (0x0D, 0x0D), (0x2028, 0x2029))
_SPACE: Ranges = (
    (0x09, 0x0D), (0x20, 0x20), (0xA0, 0xA0), (0x1680, 0x1680), (0x2000, 0x200A), (0x2028, 0x2029), (0x202F, 0x202F),
    (0x205F, 0x205F), (0x3000, 0x3000), (0xFEFF, 0xFEFF),
)  # fmt: skip
_SHORTHANDS: dict[str, Ranges] = {"d": ((48, 57),), "w": ((48, 57), (65, 90), (95, 95), (97, 122)), "s": _SPACE}
#: The Unicode properties that both engines know. Scripts need their full names.
_PROPERTY = re.compile(
    r"\{(L[ultmo]?|M[nce]?|N[dlo]?|P[cdseifo]?|S[mcko]?|Z[slp]?|(Script|sc)=[A-Z][a-z]+(_[A-Z][a-z]+)*"
    r"|Alphabetic|Emoji|Emoji_Component|Extended_Pictographic|Regional_Indicator)\}"
)
_NAME = re.compile(r"\?P?<[A-Za-z_][A-Za-z0-9_]*>")
_QUANTIFIER = re.compile(r"[*+?]|\{([0-9]+)(,([0-9]*))?\}")
_CODE = {"x": re.compile(r"[0-9a-fA-F]{2}"), "u": re.compile(r"[0-9a-fA-F]{4}|\{[0-9a-fA-F]{1,6}\}")}


class PatternRejected(ValueError):
    """The pattern is not allowed. The message says why."""


@dataclass(frozen=True, slots=True)
class Character:
    """One character of a class, which `text` spells for Rust's `regex`."""

    text: str


@dataclass(frozen=True, slots=True)
class Assertion:
    """`^`, `$`, `\\b` or `\\B`."""

    text: str


@dataclass(frozen=True, slots=True)
class Group:
    """Alternatives, each a sequence. `lookahead` is `=` or `!` for a lookahead, and otherwise empty."""

    alternatives: tuple[tuple[Node, ...], ...]
    lookahead: str = ""


@dataclass(frozen=True, slots=True)
class Repeat:
    node: Node
    low: int
    high: int | None

    @property
    def copies(self) -> int:
        """How often an engine writes out the repeated part."""
        return max(1, self.low, self.high or 0)


Node = Character | Assertion | Group | Repeat


class PatternSyntax(NamedTuple):
    root: Group
    ignores_case: bool
    has_lookahead: bool


def parse_pattern(pattern: str) -> PatternSyntax:
    """Raises PatternRejected."""
    if len(pattern) > MAX_LENGTH:
        raise PatternRejected(f"the pattern has {len(pattern):,} characters, the limit is {MAX_LENGTH:,}")
    return _PatternParser(pattern).read()


def size_of(node: Node) -> int:
    """The number of characters, assertions and groups, with counts written out."""
    if isinstance(node, Repeat):
        return node.copies * size_of(node.node)
    return 1 + sum(map(size_of, _children(node)))


def compiled_size_of(node: Node) -> int:
    """Like `size_of`, but by the memory that the engine needs. It works on the bytes of UTF-8."""
    if isinstance(node, Repeat):
        return node.copies * compiled_size_of(node.node)
    if isinstance(node, Character):
        return PROPERTY_SIZE * node.text.lower().count("\\p{") + node.text.count("\\u{")
    return 1 + sum(map(compiled_size_of, _children(node)))


def _copies_of(node: Node) -> int:
    if isinstance(node, Repeat):
        return node.copies * _copies_of(node.node)
    return max(map(_copies_of, _children(node)), default=1)


def _children(node: Node) -> list[Node]:
    return [inner for sequence in node.alternatives for inner in sequence] if isinstance(node, Group) else []


class _PatternParser:
    def __init__(self, pattern: str) -> None:
        self._pattern = pattern
        self._position = 0
        self._has_lookahead = False

    def read(self) -> PatternSyntax:
        ignores_case = self._accept("(?i)")
        root = self._alternatives("", 0)
        if self._position < len(self._pattern):
            self._reject("a ) without a (")
        return PatternSyntax(root, ignores_case, self._has_lookahead)

    def _reject(self, why: str) -> NoReturn:
        raise PatternRejected(
            f"the pattern {self._pattern!r} is not supported: {why} at character {self._position + 1}"
        )

    def _peek(self, *texts: str) -> bool:
        return self._pattern.startswith(texts, self._position)

    def _accept(self, text: str) -> bool:
        found = self._peek(text)
        self._position += len(text) if found else 0
        return found

    def _match(self, expression: re.Pattern[str]) -> re.Match[str] | None:
        found = expression.match(self._pattern, self._position)
        self._position = found.end() if found else self._position
        return found

    def _alternatives(self, lookahead: str, depth: int) -> Group:
        alternatives: list[list[Node]] = [[]]
        while self._position < len(self._pattern) and not self._peek(")"):
            if self._accept("|"):
                alternatives.append([])
            else:
                alternatives[-1].append(self._quantified(depth))
        return Group(tuple(map(tuple, alternatives)), lookahead)

    def _quantified(self, depth: int) -> Node:
        if self._match(_QUANTIFIER):
            self._reject("a repeat of nothing, or of a repeat,")
        node = self._atom(depth)
        found = self._match(_QUANTIFIER)
        if found is None:
            return node
        if isinstance(node, Assertion) or (isinstance(node, Group) and node.lookahead):
            self._reject("a repeat of an anchor or a lookahead")
        self._accept("?")  # a lazy repeat matches the same texts
        if found[1] is None:
            return Repeat(node, int(found[0] == "+"), 1 if found[0] == "?" else None)
        low = int(found[1])
        repeat = Repeat(node, low, low if found[2] is None else int(found[3]) if found[3] else None)
        if repeat.high is not None and repeat.high < low:
            self._reject("a count that is out of order")
        if _copies_of(repeat) > MAX_REPEAT:
            self._reject(f"a count, or a product of counts inside each other, beyond {MAX_REPEAT:,}")
        return repeat

    def _atom(self, depth: int) -> Node:
        if self._accept("("):
            return self._group(depth + 1)
        if self._accept("["):
            return self._class()
        for written, meaning in _ASSERTIONS.items():
            if self._accept(written):
                return Assertion(meaning)
        if self._accept("."):
            return Character(f"[^{_format_ranges(_LINE_ENDS)}]")
        if self._peek("{,"):
            self._reject("a count without a minimum (write {0,...})")
        return Character(f"[{_format_item(self._class_atom())}]")

    def _group(self, depth: int) -> Group:
        if depth > MAX_GROUP_DEPTH:
            self._reject(f"more than {MAX_GROUP_DEPTH} groups inside each other")
        lookahead = "=" if self._accept("?=") else "!" if self._accept("?!") else ""
        self._has_lookahead |= bool(lookahead)
        if not lookahead and not self._match(_NAME) and not self._accept("?:") and self._peek("?"):
            self._reject("a lookbehind" if self._peek("?<=", "?<!") else "a flag, or this name of a group,")
        group = self._alternatives(lookahead, depth)
        if not self._accept(")"):
            self._reject("a ( without a )")
        return group

    def _class(self) -> Character:
        sign = "^" if self._accept("^") else ""
        items = []
        while not self._accept("]"):
            items.append(self._class_item())
        if not items:
            self._reject("an empty class")
        return Character(f"[{sign}{''.join(items)}]")

    def _class_item(self) -> str:
        first = self._class_atom()
        if self._peek("-]") or not self._accept("-"):
            return _format_item(first)
        last = self._class_atom()
        if isinstance(first, str) or isinstance(last, str):  # as in [\w-.]
            return "".join(map(_format_item, (first, ord("-"), last)))
        if last < first:
            self._reject("a range that is out of order")
        return _format_ranges(((first, last),))

    def _class_atom(self) -> int | str:
        """The code of one character, or several characters as they are written inside a class."""
        letter = self._next()
        if letter != "\\":
            return ord(letter)
        letter = self._next()
        if not (letter.isascii() and letter.isalnum()):
            return ord(letter)
        if ranges := _SHORTHANDS.get(letter.lower()):
            return _format_ranges(ranges if letter.islower() else _negated(ranges))
        if letter in "pP":
            found = self._match(_PROPERTY)
            if found is None:
                self._reject("only categories such as \\p{L} and scripts such as \\p{Script=Han}, not this property")
            return f"\\{letter}{found[0]}"
        if letter in _CODE:
            found = self._match(_CODE[letter])
            code = int(found[0].strip("{}"), 16) if found else MAX_CODE_POINT + 1
            if code > MAX_CODE_POINT or 0xD800 <= code <= 0xDFFF:
                self._reject("no character has that code")
            return code
        if letter not in _CONTROL or (letter == "0" and self._peek(*"0123456789")):
            self._position -= 1
            self._reject("a reference to a group" if letter.isdecimal() or letter == "k" else f"\\{letter}")
        return ord(_CONTROL[letter])

    def _next(self) -> str:
        if self._position >= len(self._pattern):
            self._reject("an unfinished class or escape")
        self._position += 1
        return self._pattern[self._position - 1]


def _negated(ranges: Ranges) -> Ranges:
    starts = (0, *(high + 1 for _, high in ranges))
    ends = (*(low - 1 for low, _ in ranges), MAX_CODE_POINT)
    return tuple(zip(starts, ends, strict=True))


def _format_item(item: int | str) -> str:
    return item if isinstance(item, str) else _format_ranges(((item, item),))


def _format_ranges(ranges: Ranges) -> str:
    """Format ranges for use inside a character class. Code points are written as numbers, so nothing needs escaping."""
    return "".join(f"\\u{{{low:x}}}" + ("" if low == high else f"-\\u{{{high:x}}}") for low, high in ranges)
