"""Reads what a Yjs update (format 1) adds and what it builds on.

pycrdt has no function for this, and version 0.14 loses letters if it gets updates out of order.
"""

from __future__ import annotations

from collections import defaultdict
from io import BytesIO

#: Each author numbers their insertions. This maps authors to a number of insertions.
Clocks = defaultdict[int, int]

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
XML_ELEMENT = 3
XML_HOOK = 5
#: Tags of values (`writeAny` of lib0), and the sizes of those that have a fixed one.
BYTES = 116
ARRAY = 117
OBJECT = 118
TEXT = 119
INTEGER = 125
SIZES = {120: 0, 121: 0, 122: 8, 123: 8, 124: 4, 126: 0, 127: 0}


class YjsUpdate:
    """A document must have `needs` before the update, and has `adds` after it. Raises ValueError, RecursionError."""

    def __init__(self, data: bytes) -> None:
        self._data = BytesIO(data)
        self.needs = Clocks(int)
        self.adds = Clocks(int)
        self._used = Clocks(int)
        for _ in range(self._number()):
            count = self._number()
            author = self._number()
            start = self._number()
            self.needs[author] = start
            self.adds[author] = start + sum(self._item() for _ in range(count))
        #: Sorts the updates of one author.
        self.start = sum(self.needs.values())
        for _ in range(self._number()):  # deletions
            author = self._number()
            for _ in range(self._number()):
                self._use(author, self._number() + self._number())
        self.needs.update({author: end for author, end in self._used.items() if end > self.adds.get(author, 0)})

    def _use(self, author: int, end: int) -> None:
        self._used[author] = max(self._used[author], end)

    def _item(self) -> int:
        """Read an insertion and return its length."""
        (info,) = self._bytes(1)
        kind = info & KIND
        neighbours = (info & (HAS_LEFT | HAS_RIGHT)).bit_count()
        if kind == COLLECTED:
            return self._number()
        if not neighbours and self._number() == 1:
            self._string()  # the name of a root
        else:
            for _ in range(neighbours or 1):  # without neighbours, its parent
                self._use(self._number(), self._number() + 1)
        if not neighbours and info & HAS_KEY:
            self._string()
        return self._content(kind)

    def _content(self, kind: int) -> int:
        if kind == DELETED:
            return self._number()
        if kind == STRING:
            return len(self._string().decode().encode("utf-16-le")) // 2
        length = 1
        if kind == VALUES:
            for _ in range(length := self._number()):
                self._value()
        elif kind in (BINARY, EMBED, FORMAT):
            for _ in range(2 if kind == FORMAT else 1):
                self._string()
        elif kind != TYPE:
            raise ValueError(f"a text cannot have content of kind {kind}")
        elif self._number() in (XML_ELEMENT, XML_HOOK):
            self._string()
        return length

    def _value(self) -> None:
        (tag,) = self._bytes(1)
        if tag in SIZES:
            self._bytes(SIZES[tag])
        elif tag == INTEGER:
            self._number()
        elif tag in (BYTES, TEXT):
            self._string()
        elif tag in (ARRAY, OBJECT):
            for _ in range(self._number()):
                if tag == OBJECT:
                    self._string()
                self._value()
        else:
            raise ValueError(f"unknown tag {tag}")

    def _string(self) -> bytes:
        return self._bytes(self._number())

    def _number(self) -> int:
        number = 0
        for shift in range(0, 56, 7):
            (byte,) = self._bytes(1)
            number |= (byte & 0x7F) << shift
            if byte < 0x80:
                return number
        raise ValueError("a number is too large")

    def _bytes(self, count: int) -> bytes:
        if len(found := self._data.read(count)) < count:
            raise ValueError("the update ends too early")
        return found
