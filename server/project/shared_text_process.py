"""The process that merges the Yjs updates of shared texts. Clients write them, so they may crash or block it."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from pycrdt import Doc, Text, XmlElement, XmlFragment, XmlText

from ..platforms import system
from ..worker_process import Request, serve
from .shared_text import Compaction, StoredText, TextUpdate
from .yjs_update import Clocks, YjsUpdate

MAX_MEMORY_BYTES = 2 << 30
#: Processor time of the whole process. The server limits each request.
CPU_SECONDS = 86_400
#: A text with this many compacted rows is rewritten as one row. Doing it each time would fill the log with copies.
MAX_COMPACTED = 20


class TextCompactor:
    def compact(self, request: Request, stored: StoredText) -> Compaction:
        """Sends the id of each update before reading it, so that the server knows which one ended the process."""
        return compact(stored, request.send)


def compact(stored: StoredText, on_read: Callable[[str | None], None]) -> Compaction:
    """Merge the new updates of a text, and a value that was written to its property."""
    loader = UpdateLoader(on_read)
    doc = loader.doc
    content = RichContent(doc) if stored.is_rich else PlainContent(doc)
    old = loader.apply([row for row in stored.updates if row.compacted])
    before = doc.get_state()
    is_replaced = content.read() != stored.value
    if is_replaced and not old:
        loader.apply([TextUpdate("", _first_update(stored), True)])
    elif is_replaced:
        content.write(stored.value)
    new = loader.apply([row for row in stored.updates if not row.compacted])
    if loader.invalid or not (new or is_replaced):
        return Compaction(stored.value, tuple(loader.invalid))
    if len(old) >= MAX_COMPACTED:
        return Compaction(content.read(), (*old, *new), doc.get_update())
    return Compaction(content.read(), tuple(new), doc.get_update(before))


def _first_update(stored: StoredText) -> bytes:
    """The same update as `firstUpdate` of the client, which may be storing it at this moment."""
    digest = hashlib.sha256(f"{stored.is_rich:d}{stored.value}".encode()).digest()
    doc: Doc[Any] = Doc(client_id=int.from_bytes(digest[:4]))
    (RichContent if stored.is_rich else PlainContent)(doc).write(stored.value)
    return doc.get_update()


class UpdateLoader:
    """Applies each update after those that it builds on. If one of them is missing, it waits, as in the client."""

    def __init__(self, on_read: Callable[[str | None], None]) -> None:
        self.doc: Doc[Any] = Doc()
        self.invalid: list[str] = []
        self._on_read = on_read
        self._clocks = Clocks(int)
        self._waiting: list[tuple[YjsUpdate, TextUpdate]] = []

    def apply(self, rows: Sequence[TextUpdate]) -> list[str]:
        """Returns the ids of the rows that were applied."""
        for row in rows:
            try:
                self._waiting.append((YjsUpdate(row.data), row))
            except (ValueError, RecursionError):
                self.invalid.append(row.id)
        applied: list[str] = []
        while True:
            waiting = sorted(self._waiting, key=lambda each: each[0].start)
            self._waiting = []
            for update, row in waiting:
                if any(clock > self._clocks[author] for author, clock in update.needs.items()):
                    self._waiting.append((update, row))
                    continue
                self._on_read(row.id)
                try:
                    self.doc.apply_update(row.data)
                except ValueError:
                    self.invalid.append(row.id)
                    continue
                applied.append(row.id)
                self._clocks.update({author: max(end, self._clocks[author]) for author, end in update.adds.items()})
            self._on_read(None)
            if len(waiting) == len(self._waiting):
                return applied


class PlainContent:
    def __init__(self, doc: Doc[Any]) -> None:
        self._text = doc.get("text", type=Text)

    def read(self) -> str:
        return str(self._text)

    def write(self, value: str) -> None:
        _replace(self._text, self.read(), value)


class RichContent:
    """A ProseMirror document, read as one line for each paragraph."""

    def __init__(self, doc: Doc[Any]) -> None:
        self._blocks = doc.get("default", type=XmlFragment).children

    def read(self) -> str:
        return "\n".join(map(_plain_text, self._blocks))

    def write(self, value: str) -> None:
        """Replace the blocks from the first to the last difference by paragraphs."""
        blocks = [_plain_text(block).split("\n") for block in self._blocks]
        lines = value.split("\n")
        start = 0
        end = len(blocks)
        while start < end and lines[: len(blocks[start])] == blocks[start]:
            del lines[: len(blocks[start])]
            start += 1
        while start < end and lines[-len(blocks[end - 1]) :] == blocks[end - 1]:
            end -= 1
            del lines[-len(blocks[end]) :]
        if end - start == len(lines) == 1 and isinstance(block := self._blocks[start], XmlElement):
            match list(block.children):
                case [XmlText() as text]:  # keeps its formatting, and what others type into it
                    return _replace(text, _plain_text(text), lines[0])
        del self._blocks[start:end]
        for at, line in enumerate(lines, start):
            self._blocks.insert(at, XmlElement("paragraph", None, [XmlText(line)] if line else []))


def _plain_text(node: XmlText | XmlElement | XmlFragment) -> str:
    return "\n".join(_lines(node))


def _lines(node: XmlText | XmlElement | XmlFragment) -> Iterator[str]:
    """The texts in a node; as in client-js/src/text/content.ts. Not recursive, because clients choose the depth."""
    stack = [node]
    while stack:
        if isinstance(node := stack.pop(), XmlText):
            yield "".join(part for part, _ in node.diff() if isinstance(part, str))
        else:
            stack += reversed(list(node.children))


def _replace(text: Text | XmlText, old: str, new: str) -> None:
    """Replace the part from the first to the last difference. pycrdt counts bytes of UTF-8."""
    start = _common_prefix_length(old, new)
    end = _common_prefix_length(old[start:][::-1], new[start:][::-1])
    at = len(old[:start].encode())
    del text[at : len(old[: len(old) - end].encode())]
    text.insert(at, new[start : len(new) - end])


def _common_prefix_length(one: str, other: str) -> int:
    return next((at for at, (a, b) in enumerate(zip(one, other, strict=False)) if a != b), min(len(one), len(other)))


def main() -> None:
    system.limit_resources(CPU_SECONDS, memory=MAX_MEMORY_BYTES)
    serve(TextCompactor())
