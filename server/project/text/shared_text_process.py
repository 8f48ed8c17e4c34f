"""The process that merges the Yjs updates of shared texts. Clients write them, so they may crash or block it."""

from __future__ import annotations

import hashlib
from collections import defaultdict
from collections.abc import Callable, Mapping
from typing import Any

from pycrdt import Doc

from ...platforms import system
from ...processes.worker_process import Request, serve
from ...sync.text.yjs_update import YjsUpdate, state_after
from .shared_text import Compaction, StoredText, is_intact
from .text_content import read_content, write_content
from .text_structure import TextStructure

MAX_MEMORY_BYTES = 2 << 30
#: Processor time of the whole process. The server limits each request.
CPU_SECONDS = 86_400
#: If a text has this many compacted rows, the small ones are rewritten as one.
MAX_COMPACTED = 20

OnRead = Callable[[str | None], None]


class TextCompactor:
    def compact(self, request: Request, stored: StoredText) -> Compaction:
        return compact(stored, lambda id: None)

    def trace(self, request: Request, stored: StoredText) -> Compaction:
        """Sends the id of each update before working on it, so that the server knows which one ended the process."""
        return compact(stored, request.send)


def compact(stored: StoredText, on_read: OnRead) -> Compaction:
    """Merge the new updates of a text, and a value that was written to its property."""
    on_read(None)
    structure = TextStructure(stored.is_rich, on_read)
    old = structure.add({row.id: row.data for row in stored.updates if row.compacted})
    on_read(None)
    written = _written_value(stored, old, on_read)
    rows = {row.id: row.data for row in stored.updates if not row.compacted}
    # This id is longer than all others, so it is not in use.
    written_id = max((row.id for row in stored.updates), key=len, default="") + "+"
    new = structure.add(rows if written is None else {written_id: written, **rows})
    on_read(None)
    if structure.invalid:
        return Compaction(stored.value, tuple(structure.invalid))
    updates = old | new
    repaired = _repaired(updates)
    doc = _load(repaired, on_read)
    kept = _kept_rows(old, repaired, YjsUpdate(doc.get_update(doc.get_state())))
    if len(kept) == len(updates):
        return Compaction(stored.value)
    replaced = tuple(id for id in updates if id not in kept and id != written_id)
    return Compaction(read_content(doc, stored.is_rich), replaced, doc.get_update(state_after([*kept.values()])))


def _written_value(stored: StoredText, old: Mapping[str, YjsUpdate], on_read: OnRead) -> bytes | None:
    """The update that turns the compacted text into the value of the property, if they differ."""
    if old:
        doc = _load(_repaired(old), on_read)
    else:  # the same update as `firstUpdate` of the client, which may be storing it at this moment
        digest = hashlib.sha256(f"{stored.is_rich:d}{stored.value}".encode()).digest()
        doc = Doc(client_id=int.from_bytes(digest[:4]))
    if read_content(doc, stored.is_rich) == stored.value:
        return None
    before = doc.get_state()
    write_content(doc, stored.is_rich, stored.value)
    return doc.get_update(before)


def _repaired(updates: Mapping[str, YjsUpdate]) -> dict[str, bytes]:
    cuts = defaultdict[int, list[int]](list)
    for author, clock in sorted({cut for update in updates.values() for cut in update.cuts()}):
        cuts[author].append(clock)
    return {id: update.as_yjs_applies_it(cuts) for id, update in updates.items()}


def _load(updates: Mapping[str, bytes], on_read: OnRead) -> Doc[Any]:
    doc: Doc[Any] = Doc()
    with doc.transaction():
        for id, data in updates.items():
            on_read(id)
            doc.apply_update(data)
        on_read(None)
    return doc


def _kept_rows(old: Mapping[str, YjsUpdate], repaired: Mapping[str, bytes], last: YjsUpdate) -> dict[str, YjsUpdate]:
    """The first compacted rows, up to one that has deleted content or was changed. `last` has all deletions.

    Rewriting all rows each time would fill the log with copies of the text.
    """
    deletions = {author: sorted(ranges) for author, ranges in last.deletions.items()}
    remaining = sum(len(update.data) for update in old.values())
    kept: dict[str, YjsUpdate] = {}
    for id, update in old.items():
        remaining -= len(update.data)
        if len(old) >= MAX_COMPACTED and (len(update.data) < remaining or len(kept) == MAX_COMPACTED // 2):
            break
        if update.has_content_in(deletions) or repaired[id] != update.data or not is_intact(id, update.data):
            break
        kept[id] = update
    return kept


def main() -> None:
    system.limit_resources(CPU_SECONDS, memory=MAX_MEMORY_BYTES)
    serve(TextCompactor())
