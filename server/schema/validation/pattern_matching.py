"""Match texts against the patterns of a contract, without backtracking and within limits (SPEC C6).

Rust's `regex` does the matching. It has no lookahead, which Zod and Pydantic generate; `_LookaheadSearch` adds that.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache

import jsonschema_rs

from .patterns import (
    Assertion,
    Character,
    Group,
    Node,
    PatternRejected,
    Repeat,
    compiled_size_of,
    parse_pattern,
    size_of,
)
from .validation_limits import has_time_left, timed

MAX_SIZE = 10_000
#: For `patternProperties`, which jsonschema-rs matches without the limits of this module.
MAX_NAME_PATTERN_SIZE = 128
#: Limits on the size of a pattern times the length of a text. One match then takes a few seconds at worst.
MAX_WORK = 100_000_000
MAX_LOOKAHEAD_WORK = 1_000_000
#: A step of `_LookaheadSearch` takes about as long as this many units of work (validation_limits.py).
LOOKAHEAD_FACTOR = 20
#: Limit on the `compiled_size` of all patterns of a contract together. One unit needs about 100 bytes and 1 µs.
MAX_COMPILED_SIZE = 200_000
#: Only a few patterns above this `compiled_size` stay compiled.
LARGE_COMPILED_SIZE = 2000
#: Limit on the states that the engine remembers for any other pattern.
STATE_CACHE_BYTES = 256 << 10

_WORD = "[0-9A-Za-z_]"


class Pattern:
    """A parsed pattern. `text` spells it for Rust's `regex`. `longest_text` is the length up to which it matches."""

    def __init__(self, source: str) -> None:
        self.source = source
        self._root, ignores_case, self.has_lookahead = parse_pattern(source)
        self._flags = "(?i)" if ignores_case else ""
        self.size = size_of(self._root)
        if self.size > MAX_SIZE:
            raise PatternRejected(f"the pattern {source!r} is too large: with its counts, over {MAX_SIZE:,} characters")
        self.longest_text = (MAX_LOOKAHEAD_WORK if self.has_lookahead else MAX_WORK) // self.size
        #: Work for each character of a text.
        self.weight = self.size * (LOOKAHEAD_FACTOR if self.has_lookahead else 1)
        self.text = self._flags + _engine_text(self._root)
        self.compiled_size = compiled_size_of(self._root)

    def compile(self) -> Callable[[str], bool]:
        """The engine's test. Only caches keep it, so that its memory does not grow with the number of open projects.
        Raises PatternRejected."""
        try:
            return (_compile_large if self.compiled_size > LARGE_COMPILED_SIZE else _compile)(self.text)
        except ValueError:
            raise PatternRejected(f"the pattern {self.source!r} is too large, or names an unknown script") from None

    def check(self, text: str) -> None:
        """Raise ValueError with the reason unless the text matches."""
        if len(text) > self.longest_text:
            raise ValueError(f"is too long for its pattern, which accepts at most {self.longest_text} characters")
        if not has_time_left():
            raise ValueError("there is no time left to check its pattern")
        if not timed(self._matches, text):
            raise ValueError(f"does not match the pattern {self.source}")

    def _matches(self, text: str) -> bool:
        return _LookaheadSearch(text, self._flags).finds(self._root) if self.has_lookahead else self.compile()(text)


@lru_cache(maxsize=1000)
def read_pattern(source: str) -> Pattern:
    """Raises PatternRejected."""
    return Pattern(source)


def name_pattern(source: str) -> str:
    """Translate a pattern of `patternProperties` for jsonschema-rs. Raises PatternRejected."""
    pattern = read_pattern(source)
    if pattern.has_lookahead or pattern.size > MAX_NAME_PATTERN_SIZE or pattern.compiled_size > LARGE_COMPILED_SIZE:
        raise PatternRejected(f"the pattern {source!r} is too complex for `patternProperties`; use `propertyNames`")
    return pattern.text


@lru_cache(maxsize=500)
def _compile(text: str) -> Callable[[str], bool]:
    options = jsonschema_rs.RegexOptions(dfa_size_limit=STATE_CACHE_BYTES)
    return jsonschema_rs.validator_for({"pattern": text}, pattern_options=options).is_valid


@lru_cache(maxsize=16)
def _compile_large(text: str) -> Callable[[str], bool]:
    return jsonschema_rs.validator_for({"pattern": text}, pattern_options=jsonschema_rs.RegexOptions()).is_valid


def _engine_text(node: Node) -> str:
    """A lookahead becomes a plain group, so that the engine still checks its classes."""
    if isinstance(node, Character):
        return node.text
    if isinstance(node, Assertion):
        return node.text if node.text in "^$" else f"(?-u:{node.text})"
    if isinstance(node, Repeat):
        return f"{_engine_text(node.node)}{{{node.low},{'' if node.high is None else node.high}}}"
    return "(?:" + "|".join("".join(map(_engine_text, sequence)) for sequence in node.alternatives) + ")"


class _LookaheadSearch:
    """Follows a pattern from its end to its start, for all positions in the text at once.

    A set of positions is an integer: bit n is the position before character n. Each part of the pattern continues from
    each position only once, so the number of steps is at most the size of the pattern times the length of the text.
    """

    def __init__(self, text: str, flags: str) -> None:
        self._text = text
        self._flags = flags
        self._everywhere = (2 << len(text)) - 1
        self._classes: dict[str, int] = {}
        self._lookaheads: dict[int, int] = {}
        self._visited: dict[tuple[int, ...], int] = {}

    def finds(self, root: Group) -> bool:
        return self._group_starts(root, self._everywhere, ()) != 0

    def _starts(self, node: Node, ends: int, place: tuple[int, ...]) -> int:
        """The positions from which the node matches up to one of `ends`. `place` identifies this copy of the node."""
        if not ends:
            return 0
        if isinstance(node, Character):
            return (ends >> 1) & self._before(self._flags + node.text)
        if isinstance(node, Assertion):
            return ends & self._holds(node.text)
        if isinstance(node, Repeat):
            return self._repeat_starts(node, ends, (*place, id(node)))
        if not node.lookahead:
            return self._group_starts(node, ends, place)
        if id(node) not in self._lookaheads:
            self._lookaheads[id(node)] = self._group_starts(node, self._everywhere, ())
        found = self._lookaheads[id(node)]
        return ends & (found if node.lookahead == "=" else ~found)

    def _group_starts(self, group: Group, ends: int, place: tuple[int, ...]) -> int:
        found = 0
        for sequence in group.alternatives:
            positions = ends
            for node in reversed(sequence):
                positions = self._starts(node, positions, place)
            found |= positions
        return found

    def _repeat_starts(self, repeat: Repeat, ends: int, place: tuple[int, ...]) -> int:
        found = ends if repeat.low == 0 else 0
        last = repeat.copies if repeat.high is None else repeat.high
        count = 0
        while ends and (count < last or repeat.high is None):
            count = min(count + 1, last)
            copy = (*place, count)
            visited = self._visited.get(copy, 0)
            self._visited[copy] = visited | ends
            ends = self._starts(repeat.node, ends & ~visited, copy)
            if count >= repeat.low:
                found |= ends
        return found

    def _holds(self, assertion: str) -> int:
        if assertion in "^$":
            return 1 if assertion == "^" else 1 << len(self._text)
        boundaries = self._before(_WORD) ^ (self._before(_WORD) << 1)
        return boundaries if assertion == "\\b" else ~boundaries

    def _before(self, characters: str) -> int:
        """The positions before a character of a class."""
        if characters not in self._classes:
            contains = _compile(characters)
            bits = {ord(letter): "1" if contains(letter) else "0" for letter in set(self._text)}
            self._classes[characters] = int("0" + self._text.translate(bits)[::-1], 2)
        return self._classes[characters]
