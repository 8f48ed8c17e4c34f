"""Finds what differs between two texts. client-js/src/text/diff.ts has the same algorithm.

It is a patience diff, because `difflib` takes quadratic time for a word that was replaced in many lines.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections import Counter, defaultdict, deque
from collections.abc import Iterator, Sequence
from itertools import accumulate, chain
from typing import NamedTuple

TOKEN = re.compile(r"[0-9A-Za-z]+|.", re.DOTALL)
#: How often the gaps between matches are searched for further matches.
MAX_ROUNDS = 8
#: Each replacement takes time in proportion to the text. More than these become one.
MAX_REPLACEMENTS = 2_000

Pairs = list[tuple[int, int]]


class Replacement(NamedTuple):
    start: int
    end: int
    text: str


def replacements(old: str, new: str) -> list[Replacement]:
    """The changes that turn `old` into `new`, in order and by word."""
    whole = _trimmed(old, Replacement(0, len(old), new))
    before = TOKEN.findall(old[whole.start : whole.end])
    after = TOKEN.findall(whole.text)
    offsets = list(accumulate(map(len, before), initial=whole.start))
    found = [
        _trimmed(old, Replacement(offsets[gone.start], offsets[gone.stop], "".join(after[come.start : come.stop])))
        for gone, come in _gaps(_word_matches(before, after), len(before), len(after))
        if before[gone.start : gone.stop] != after[come.start : come.stop]
    ]
    return found if len(found) <= MAX_REPLACEMENTS else [whole]


def pair_lines(old: Sequence[str], new: Sequence[str]) -> dict[int, int]:
    """For each new line that continues an old one, the number of that one: equal, else similar, else next in order."""
    pairs = _matches(old, new)
    for gone, come in list(_gaps(pairs, len(old), len(new))):
        similar = _similar_lines(old[gone.start : gone.stop], new[come.start : come.stop])
        pairs += [(gone[one], come[other]) for one, other in similar]
    for gone, come in list(_gaps(sorted(pairs), len(old), len(new))):
        pairs += zip(gone, come, strict=False)
    return {other: one for one, other in pairs}


def _similar_lines(old: Sequence[str], new: Sequence[str]) -> Pairs:
    """Pairs of lines in which at least half of the shorter one matches."""
    before, after = ([TOKEN.findall(line) for line in lines] for lines in (old, new))
    old_line, new_line = ([at for at, words in enumerate(lines) for _ in words] for lines in (before, after))
    old_size, new_size = ([len(words) - words.count(" ") for words in lines] for lines in (before, after))
    matches = _word_matches([*chain(*before)], [*chain(*after)])
    pairs: Pairs = []
    best = 0
    for (one, other), count in Counter((old_line[one], new_line[other]) for one, other in matches).items():
        if 2 * count < min(old_size[one], new_size[other]):
            continue
        if pairs and (one == pairs[-1][0] or other == pairs[-1][1]):
            if count <= best:
                continue
            pairs.pop()
        pairs.append((one, other))
        best = count
    return pairs


def _word_matches(old: Sequence[str], new: Sequence[str]) -> Pairs:
    """Spaces do not count, so that a rewritten sentence is one change."""
    before, after = ([at for at, word in enumerate(each) if word != " "] for each in (old, new))
    matches = _matches([old[at] for at in before], [new[at] for at in after])
    return [(before[one], after[other]) for one, other in matches]


def _matches(old: Sequence[str], new: Sequence[str], rounds: int = MAX_ROUNDS) -> Pairs:
    """The positions of a common subsequence."""
    start = _common_length(old, new)
    end = _common_length(old[start:][::-1], new[start:][::-1])
    before = old[start : len(old) - end]
    after = new[start : len(new) - end]
    middle = _anchors(before, after) if rounds and before and after else []
    for gone, come in list(_gaps(middle, len(before), len(after))) if middle else ():
        inner = _matches(before[gone.start : gone.stop], after[come.start : come.stop], rounds - 1)
        middle += [(gone[one], come[other]) for one, other in inner]
    return [
        *((at, at) for at in range(start)),
        *((start + one, start + other) for one, other in sorted(middle)),
        *((len(old) - back, len(new) - back) for back in range(end, 0, -1)),
    ]


def _anchors(old: Sequence[str], new: Sequence[str]) -> Pairs:
    """The longest ordered series of elements that are unique in both. Without any, repeated ones pair up in order."""
    places = defaultdict[str, deque[int]](deque)
    for at, element in enumerate(new):
        places[element].append(at)
    counts = Counter(old)
    unique = [(at, places[each][0]) for at, each in enumerate(old) if counts[each] == len(places.get(each, ())) == 1]
    pairs = unique or [(at, places[each].popleft()) for at, each in enumerate(old) if places.get(each)]
    ends: Pairs = []
    previous = {}
    for pair in pairs:
        length = bisect_left(ends, pair[1], key=lambda end: end[1])
        previous[pair] = ends[length - 1] if length else None
        ends[length : length + 1] = [pair]
    series = ends[-1:]
    while series and (earlier := previous[series[-1]]):
        series.append(earlier)
    return series[::-1]


def _gaps(pairs: Pairs, old_length: int, new_length: int) -> Iterator[tuple[range, range]]:
    """The ranges before, between and after sorted pairs."""
    start = (0, 0)
    for end in (*pairs, (old_length, new_length)):
        if start != end:
            yield range(start[0], end[0]), range(start[1], end[1])
        start = end[0] + 1, end[1] + 1


def _trimmed(old: str, replacement: Replacement) -> Replacement:
    start, end, text = replacement
    head = _common_length(old[start:end], text)
    tail = _common_length(old[start + head : end][::-1], text[head:][::-1])
    return Replacement(start + head, end - tail, text[head : len(text) - tail])


def _common_length(one: Sequence[str], other: Sequence[str]) -> int:
    return next((at for at, (a, b) in enumerate(zip(one, other, strict=False)) if a != b), min(len(one), len(other)))
