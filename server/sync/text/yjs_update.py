"""Reads the items and deletions of a Yjs update (format 1). pycrdt has no function for this."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from io import BytesIO
from math import inf
from typing import NamedTuple

import msgspec

#: Kinds of items.
COLLECTED = 0
DELETED = 1
BINARY = 3
STRING = 4
EMBED = 5
FORMAT = 6
TYPE = 7
VALUES = 8
HAS_LEFT = 0x80
HAS_RIGHT = 0x40
HAS_KEY = 0x20
KIND = 0x1F
#: Kinds of types.
XML_ELEMENT = 3
XML_HOOK = 5
XML_TEXT = 6
#: Tags of values (`writeAny` of lib0), and the sizes of those that have a fixed one.
BYTES = 116
ARRAY = 117
OBJECT = 118
TEXT = 119
INTEGER = 125
SIZES = {120: 0, 121: 0, 122: 8, 123: 8, 124: 4, 126: 0, 127: 0}
#: Yjs, pycrdt and the editors process nested types and values recursively.
MAX_DEPTH = 100
#: pycrdt counts with 32 bits, JavaScript with 53.
MAX_CLOCK = 2**31 - 1
MAX_NUMBER = 2**53 - 1


class ItemId(NamedTuple):
    """Each author numbers their insertions with a clock. A string counts in units of UTF-16."""

    author: int
    clock: int


class YjsItem(NamedTuple):
    """An insertion. Only one without neighbours has `key`, and `parent`: a type or the name of a root."""

    author: int
    clock: int
    end: int
    kind: int
    left: ItemId | None = None
    right: ItemId | None = None
    parent: ItemId | str | None = None
    key: str | None = None
    type: int | None = None

    @property
    def references(self) -> list[ItemId]:
        return [each for each in (self.left, self.right, self.parent) if isinstance(each, ItemId)]


class ReadBudget:
    """Limits the time of parsing. Each byte of a number, and each string, counts as one read."""

    def __init__(self, reads: float) -> None:
        self.left = reads

    @property
    def is_spent(self) -> bool:
        return self.left < 0


class YjsUpdate:
    """A parsed update. Raises ValueError."""

    def __init__(self, data: bytes, budget: ReadBudget | None = None) -> None:
        self._budget = budget or ReadBudget(inf)
        self.data = data
        self._reader = BytesIO(data)
        #: The strings that have surrogate pairs, with their range in `data`.
        self._wide_strings: list[tuple[ItemId, str, int, int]] = []
        #: The range of each item in `data`, by its id.
        self._ranges: dict[tuple[int, int], tuple[int, int]] = {}
        #: Items whose neighbour or parent was discarded. `TextStructure` adds them.
        self.orphans: list[YjsItem] = []
        self.items: dict[int, list[YjsItem]] = {}
        #: The start and end of the deleted ranges, by author.
        self.deletions: defaultdict[int, list[tuple[int, int]]] = defaultdict(list)
        for _ in range(self._number()):
            self._read_items()
        for _ in range(self._number()):
            author = self._number()
            for _ in range(self._number()):
                start = self._number()
                self.deletions[author].append((start, _checked_end(start, self._number())))

    def needs(self) -> dict[int, int]:
        """The clocks that a document must have reached before this update."""
        used = defaultdict[int, int](int)
        for items in self.items.values():
            for author, clock in (reference for item in items for reference in item.references):
                used[author] = max(used[author], clock + 1)
        for author, ranges in self.deletions.items():
            used[author] = max(used[author], *(end for _, end in ranges))
        starts = {author: items[0].clock for author, items in self.items.items()}
        return starts | {
            author: end for author, end in used.items() if author not in starts or end > self.items[author][-1].end
        }

    def cuts(self) -> Iterator[tuple[int, int]]:
        """The authors and clocks at which this update may split an item."""
        for author, items in self.items.items():
            yield from ((author, items[0].clock), (author, items[-1].end))
            yield from ((item.left.author, item.left.clock + 1) for item in items if item.left)
            yield from (item.right for item in items if item.right)
        for author, ranges in self.deletions.items():
            yield from ((author, clock) for both in ranges for clock in both)

    def as_yjs_applies_it(self, cuts: Mapping[int, Sequence[int]]) -> bytes:
        """The update with the changes that Yjs makes while it applies it, and pycrdt does not.

        Yjs discards orphans; pycrdt keeps one that has another neighbour. If one of the sorted `cuts` splits a
        surrogate pair, Yjs puts U+FFFD for both halves; pycrdt keeps the character whole and miscounts the clocks.
        """
        patches = [
            (*self._ranges[item.author, item.clock], bytes([COLLECTED]) + encode_number(item.end - item.clock))
            for item in self.orphans
        ]
        for (author, clock), text, start, end in self._wide_strings:
            if (changed := _without_cut_pairs(text, clock, cuts.get(author, ()))) != text:
                patches.append((start, end, encode_number(len(changed.encode())) + changed.encode()))
        parts = []
        copied = 0
        for start, end, patch in sorted(patches):
            if start >= copied:  # otherwise it is the string of an orphan
                parts += [self.data[copied:start], patch]
                copied = end
        return b"".join([*parts, self.data[copied:]])

    def has_content_in(self, deletions: Mapping[int, Sequence[tuple[int, int]]]) -> bool:
        """Whether the update still has the content of something in these sorted ranges."""
        for author, items in self.items.items():
            ranges = deletions.get(author, ())
            for item in items:
                before = bisect_left(ranges, (item.end,))
                if item.kind not in (COLLECTED, DELETED) and before and ranges[before - 1][1] > item.clock:
                    return True
        return False

    def _read_items(self) -> None:
        count = self._number()
        author = self._number()
        clock = self._number()
        if author in self.items or not count:
            raise ValueError("an author must have one list of items")
        items = self.items[author] = []
        for _ in range(count):
            start = self._reader.tell()
            items.append(self._item(ItemId(author, clock)))
            self._ranges[author, clock] = start, self._reader.tell()
            clock = items[-1].end

    def _item(self, id: ItemId) -> YjsItem:
        (info,) = self._bytes(1)
        kind = info & KIND
        if info == COLLECTED:
            return YjsItem(*id, _checked_end(id.clock, self._number()), kind)
        left = self._id() if info & HAS_LEFT else None
        right = self._id() if info & HAS_RIGHT else None
        parent: ItemId | str | None = None
        key = None
        if left is None and right is None:
            parent = self._string() if self._flag() else self._id()
            key = self._string() if info & HAS_KEY else None
        if kind == TYPE:
            return YjsItem(*id, _checked_end(id.clock, 1), kind, left, right, parent, key, self._type())
        return YjsItem(*id, _checked_end(id.clock, self._content(id, kind)), kind, left, right, parent, key)

    def _type(self) -> int:
        found = self._number()
        if found > XML_TEXT or found == XML_HOOK:
            raise ValueError(f"a text cannot have a type of kind {found}")
        if found == XML_ELEMENT:
            self._string()
        return found

    def _content(self, id: ItemId, kind: int) -> int:
        """Read the content of an item, and return its length."""
        length = 1
        if kind == DELETED:
            length = self._number()
        elif kind == STRING:
            start = self._reader.tell()
            text = self._string()
            length = len(text.encode("utf-16-be")) // 2
            if length > len(text):
                self._wide_strings.append((id, text, start, self._reader.tell()))
        elif kind == VALUES:
            for _ in range(length := self._number()):
                self._value(1)
        elif kind == BINARY:
            self._bytes(self._number())
        elif kind in (EMBED, FORMAT):
            if kind == FORMAT:
                self._string()
            self._json()
        else:
            raise ValueError(f"a text cannot have content of kind {kind}")
        return length

    def _json(self) -> None:
        try:
            msgspec.json.decode(self._string())
        except (msgspec.DecodeError, RecursionError) as problem:
            raise ValueError(f"invalid formatting: {problem}") from None

    def _value(self, depth: int) -> None:
        (tag,) = self._bytes(1)
        if tag in SIZES:
            self._bytes(SIZES[tag])
        elif tag == INTEGER:
            self._number()
        elif tag == BYTES:
            self._bytes(self._number())
        elif tag == TEXT:
            self._string()
        elif tag in (ARRAY, OBJECT) and depth < MAX_DEPTH:
            for _ in range(self._number()):
                if tag == OBJECT:
                    self._string()
                self._value(depth + 1)
        else:
            raise ValueError(f"a value has the unknown tag {tag}, or is nested too deeply")

    def _id(self) -> ItemId:
        return ItemId(self._number(), self._number())

    def _flag(self) -> bool:
        if (number := self._number()) > 1:
            raise ValueError("a flag must be 0 or 1")
        return number == 1

    def _string(self) -> str:
        return self._bytes(self._number()).decode()

    def _number(self) -> int:
        number = 0
        for shift in range(0, 56, 7):
            (byte,) = self._bytes(1)
            number |= (byte & 0x7F) << shift
            if byte < 0x80 and number <= MAX_NUMBER:
                return number
        raise ValueError("a number is too large")

    def _bytes(self, count: int) -> bytes:
        self._budget.left -= 1
        if self._budget.left < 0:
            raise ValueError("the update has too many parts")
        if len(found := self._reader.read(count)) < count:
            raise ValueError("the update ends too early")
        return found


def _without_cut_pairs(text: str, clock: int, cuts: Sequence[int]) -> str:
    units = bytearray(text.encode("utf-16-be"))
    for cut in cuts[bisect_right(cuts, clock) : bisect_left(cuts, clock + len(units) // 2)]:
        at = 2 * (cut - clock)
        if 0xDC <= units[at] <= 0xDF:
            units[at - 2 : at + 2] = b"\xff\xfd\xff\xfd"
    return units.decode("utf-16-be")


def _checked_end(clock: int, length: int) -> int:
    if not 0 < length <= MAX_CLOCK - clock:
        raise ValueError("a range is empty or too long")
    return clock + length


def encode_number(number: int) -> bytes:
    return bytes([number & 0x7F | 0x80]) + encode_number(number >> 7) if number > 0x7F else bytes([number])


def state_after(updates: Sequence[YjsUpdate]) -> bytes:
    """The encoded state vector of a document that has these updates."""
    clocks = defaultdict[int, int](int)
    for update in updates:
        for author, items in update.items.items():
            clocks[author] = max(clocks[author], items[-1].end)
    return b"".join(map(encode_number, [len(clocks), *(number for both in clocks.items() for number in both)]))
