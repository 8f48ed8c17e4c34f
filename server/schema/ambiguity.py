"""Reject regular expressions that can make a backtracking engine take exponential time.

This happens if the same text can be matched in two ways along the same loop: n characters then have 2^n possible
matches. The states of the automaton are the characters of the pattern (Glushkov). A loop is ambiguous if two different
paths with the same text lead from a state back to itself, which shows in the product of the automaton with itself
(Weber and Seidl 1991).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import lru_cache
from itertools import combinations, product

from .cycles import cycles

Ranges = tuple[tuple[int, int], ...]

#: Limit on the characters of a pattern, with fixed repeats written out.
MAX_STATES = 200
MAX_COPIES = 40
#: The limit if one character may lead to several states, because even a linear-time engine then follows all of them.
MAX_NONDETERMINISTIC_STATES = 32
#: Limit on unbounded repeats that accept the same character. Each one multiplies the time by the length of the text.
MAX_LOOPS = 4
#: Limit on optional parts that accept the same character. Each one doubles the time.
MAX_CHOICES = 16
#: Limit on the ways from one character to another. The analysis takes time proportional to its square.
MAX_EDGES = 700


class SlowPattern(Exception):
    """The pattern may be too slow. The message says why."""


@dataclass(frozen=True)
class CharacterSet:
    ranges: Ranges


@dataclass(frozen=True)
class Anchor:
    pass


@dataclass(frozen=True)
class Concatenation:
    nodes: tuple[Node, ...]


@dataclass(frozen=True)
class Alternation:
    nodes: tuple[Node, ...]


@dataclass(frozen=True)
class Repeat:
    node: Node
    low: int
    high: int | None


Node = CharacterSet | Anchor | Concatenation | Alternation | Repeat


def check_speed(tree: Node) -> None:
    """Raises SlowPattern if matching could take too long."""
    states = _Automaton()
    whole = states.add(tree)
    _check_overlap(states.loops, MAX_LOOPS, "unbounded repeats")
    _check_overlap(states.choices, MAX_CHOICES, "optional parts")
    if len(states.edges) > MAX_EDGES:
        raise SlowPattern("too many alternatives follow each other")
    if _is_ambiguous(states):
        raise SlowPattern("a repeat inside of a repeat can match the same text in many ways")
    if size(tree) > MAX_NONDETERMINISTIC_STATES and not _is_deterministic(tree, whole.first, states):
        raise SlowPattern(
            f"more than {MAX_NONDETERMINISTIC_STATES} characters, without ^ at the start, "
            "or with several ways to continue"
        )


def size(node: Node) -> int:
    """Number of characters in a pattern, with repeats written out."""
    if isinstance(node, Repeat):
        return size(node.node) * (node.high or max(node.low, 1))
    if isinstance(node, Concatenation | Alternation):
        return sum(map(size, node.nodes))
    return int(isinstance(node, CharacterSet))


@dataclass
class _Fragment:
    first: list[int]
    last: list[int]
    empty: bool


class _Automaton:
    """The Glushkov automaton. Edges are counted, because a backtracking engine tries an edge that arises in two ways
    twice."""

    def __init__(self) -> None:
        self.sets: list[Ranges] = []
        self.edges: Counter[tuple[int, int]] = Counter()
        self.loops: list[Ranges] = []
        self.choices: list[Ranges] = []

    def successors(self) -> dict[int, list[int]]:
        """The states after each state."""
        follow: dict[int, list[int]] = {state: [] for state in range(len(self.sets))}
        for one, other in self.edges:
            follow[one].append(other)
        return follow

    def add(self, node: Node) -> _Fragment:
        if isinstance(node, CharacterSet):
            if len(self.sets) >= MAX_STATES:
                raise SlowPattern(f"more than {MAX_STATES} characters, repeats written out")
            self.sets.append(node.ranges)
            return _Fragment([len(self.sets) - 1], [len(self.sets) - 1], False)
        if isinstance(node, Concatenation):
            return self._sequence(map(self.add, node.nodes))
        if isinstance(node, Alternation):
            return self._alternatives([self.add(inner) for inner in node.nodes])
        return self._repeat(node) if isinstance(node, Repeat) else _Fragment([], [], True)

    def _sequence(self, parts: Iterable[_Fragment]) -> _Fragment:
        whole = _Fragment([], [], True)
        for part in parts:
            self._connect(whole.last, part.first)
            whole = _Fragment(
                whole.first + part.first if whole.empty else whole.first,
                whole.last + part.last if part.empty else part.last,
                whole.empty and part.empty,
            )
        return whole

    def _alternatives(self, parts: list[_Fragment]) -> _Fragment:
        first = [state for part in parts for state in part.first]
        last = [state for part in parts for state in part.last]
        return _Fragment(first, last, any(part.empty for part in parts))

    def _repeat(self, node: Repeat) -> _Fragment:
        before = len(self.sets)
        part = self.add(node.node)
        width = max(len(self.sets) - before, 1)
        characters = merge_ranges([span for ranges in self.sets[before:] for span in ranges])
        if node.high is not None and node.high <= 1:
            self.choices += [characters] if node.low < node.high else []
            return (
                _Fragment(part.first, part.last, part.empty or node.low == 0) if node.high else _Fragment([], [], True)
            )
        if part.empty:
            raise SlowPattern("a repeated part can be empty")
        if node.low == node.high and width * node.low <= MAX_COPIES:
            return self._sequence([part, *(self.add(node.node) for _ in range(node.low - 1))])
        self.loops.append(characters)
        self._connect(part.last, part.first)
        return _Fragment(part.first, part.last, node.low == 0)

    def _connect(self, last: list[int], first: list[int]) -> None:
        self.edges.update((one, other) for one in last for other in first)


def _is_ambiguous(states: _Automaton) -> bool:
    """Whether the same text can lead from some state back to itself in two ways."""
    follow = states.successors()
    loop_of = {state: number for number, group in enumerate(cycles(follow, follow.__getitem__)) for state in group}
    inside = {one: [other for other in follow[one] if loop_of.get(other) == loop] for one, loop in loop_of.items()}
    if any(states.edges[one, other] > 1 for one, others in inside.items() for other in others):
        return True

    def next_pairs(pair: tuple[int, int]) -> Iterator[tuple[int, int]]:
        """The pairs of states that two paths can reach with the same next character."""
        pairs = product(inside[pair[0]], inside[pair[1]])
        return (after for after in pairs if ranges_overlap(states.sets[after[0]], states.sets[after[1]]))

    groups = cycles([(state, state) for state in inside], next_pairs)
    return any(len({one == other for one, other in group}) == 2 for group in groups)


def _is_deterministic(tree: Node, first: list[int], states: _Automaton) -> bool:
    """Whether the pattern is anchored at the start and each character leads to at most one state."""
    pairs = (pair for nexts in (first, *states.successors().values()) for pair in combinations(nexts, 2))
    anchored = isinstance(tree, Concatenation) and bool(tree.nodes) and isinstance(tree.nodes[0], Anchor)
    return (
        anchored
        and max(states.edges.values(), default=1) == 1
        and not any(ranges_overlap(states.sets[one], states.sets[other]) for one, other in pairs)
    )


def _check_overlap(sets: list[Ranges], limit: int, what: str) -> None:
    for point in {low for ranges in sets for low, _ in ranges}:
        if sum(ranges_overlap(ranges, ((point, point),)) for ranges in sets) > limit:
            raise SlowPattern(f"more than {limit} {what} can match the same character")


@lru_cache(100_000)
def ranges_overlap(one: Ranges, other: Ranges) -> bool:
    """Whether two sorted sets of ranges have a character in common."""
    first = second = 0
    while first < len(one) and second < len(other):
        if one[first][1] < other[second][0]:
            first += 1
        elif other[second][1] < one[first][0]:
            second += 1
        else:
            return True
    return False


def merge_ranges(ranges: Iterable[tuple[int, int]]) -> Ranges:
    """Sort ranges and merge those that overlap."""
    found: list[tuple[int, int]] = []
    for low, high in sorted(ranges):
        if found and low <= found[-1][1] + 1:
            found[-1] = (found[-1][0], max(found[-1][1], high))
        else:
            found.append((low, high))
    return tuple(found)
