"""The catalog's rows of some slots, as operations that another catalog can commit."""

from __future__ import annotations

import tempfile
from collections.abc import Collection, Iterable
from itertools import islice
from pathlib import Path
from typing import Any, Literal

import apsw
import msgspec

from ...catalog.catalog import Catalog
from ...catalog.slot_registry import RowChange, read_slot_rows, slot_of_row
from ...common.model import EncodedCommit, Operation
from ...sync.log.apply_changes import POSITION
from ...sync.wire_format import decode_commit

#: Rows in one commit of the catalog. Other writes to it wait meanwhile.
PAGE_ROWS = 200
_decode_page = msgspec.msgpack.Decoder(list[RowChange]).decode


class RowSnapshot:
    """The rows of slots at one `version` of the catalog, in pages that can be committed in order. They wait in a
    temporary file: a slot can have millions, and a long read would hold up the catalog's checkpoints."""

    def __init__(self, folder: Path) -> None:
        self._file = tempfile.TemporaryFile(dir=folder)
        self._sizes: list[int] = []
        self.version = 0

    @staticmethod
    async def take(catalog: Catalog, slots: Collection[str], folder: Path, op: Literal["s", "d"]) -> RowSnapshot:
        """`op`: see `read_slot_rows`. Raises Unavailable."""
        assert catalog.own is not None, "the catalog is loaded before the services start"
        contract = catalog.own.contract
        snapshot = RowSnapshot(folder)

        def write(connection: apsw.Connection) -> None:
            with connection:
                position: Any = connection.execute(POSITION).fetchone()
                snapshot.version = int.from_bytes(position[1], "big")
                rows = read_slot_rows(connection, contract, slots, op)
                while page := list(islice(rows, PAGE_ROWS)):
                    snapshot._sizes.append(snapshot._file.write(msgspec.msgpack.encode(page)))
            snapshot._file.seek(0)
            snapshot._sizes.reverse()

        try:
            await catalog.rows.read(write)
        except BaseException:
            snapshot.close()
            raise
        return snapshot

    @property
    def has_more(self) -> bool:
        return bool(self._sizes)

    def next_page(self) -> list[RowChange]:
        """Blocks."""
        return _decode_page(self._file.read(self._sizes.pop()))

    def close(self) -> None:
        self._file.close()


def changes_in(commits: Iterable[EncodedCommit], slots: Collection[str]) -> tuple[int, list[RowChange]]:
    """What the first of some commits have changed in slots, about a page, and the version after them. Blocks."""
    found: list[RowChange] = []
    version = 0
    for commit in commits:
        changes = [each for each in decode_commit(commit.json).changes if slot_of_row(each.table, each.key) in slots]
        found += [(each.op, each.table, each.key, dict(each.new or {})) for each in changes]
        version = commit.version
        if len(found) >= PAGE_ROWS:
            break
    return version, found


def to_operations(changes: Iterable[RowChange]) -> list[Operation]:
    return [Operation(*change) for change in changes]
