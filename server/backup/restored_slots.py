"""Which slots a restored shard has, and where their rows of the catalog come from (SPEC K32). Blocking.

Only content goes back in time. A slot stays with its newest owner, which gets the rows from the shard that had the slot
at the requested time. So shards can be restored one by one, beside running ones, and to different times.
"""

from __future__ import annotations

import secrets
from collections.abc import Collection, Mapping
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Literal, NamedTuple

import apsw

from ..catalog.catalog_records import CONTRACT, SlotRecord
from ..catalog.catalog_rows import Row, select, to_record
from ..catalog.slot_registry import read_slot_rows, slot_operation
from ..common.errors import NotFound
from ..common.model import Operation
from ..common.names import CATALOG_ID
from ..common.slots import SLOTS, slot_of_workspace
from ..schema.contract import Contract
from ..storage.files import Files
from ..storage.object_store import ObjectStore
from .backup_parts import ProjectCopies
from .project_restorer import NotCreatedYet, Restorer
from .restore_point import RestorePoint

SlotRecords = Mapping[str, SlotRecord]


class CatalogCopy(NamedTuple):
    """The catalog of a shard at some time, in a temporary folder."""

    shard: int
    folder: Path
    rows: apsw.Connection
    slots: SlotRecords


class BackedUpCatalogs:
    """Restores the catalogs of the shards to a folder, each when it is first needed. `at` is in ms since 1970; None
    stands for the newest version."""

    def __init__(self, backup: ObjectStore, parts: Mapping[int, ObjectStore], files: Files, folder: Path) -> None:
        self._files = files
        self._folder = folder
        #: What the backup has of the catalog of each shard.
        self.stored: dict[int, ProjectCopies] = {}
        for shard, part in parts.items():
            with suppress(NotFound):
                self.stored[shard] = ProjectCopies(backup, CATALOG_ID, [part])
        self._restored: dict[tuple[int, int | None], CatalogCopy] = {}
        self._connections = ExitStack()

    def get(self, shard: int, at: int | None) -> CatalogCopy:
        """The catalog of a shard that was added later is empty. Raises Unrestorable."""
        if (shard, at) not in self._restored:
            folder = self._folder / f"catalog-{shard}-{at}"
            restorer = Restorer(self.stored[shard].objects, self._files, self.stored[shard].index)
            try:
                restorer.restore(RestorePoint(at=at), folder, CATALOG_ID, secrets.token_hex(16))
            except NotCreatedYet:
                if shard == 0:
                    raise
                restorer.restore(RestorePoint(version=1), folder, CATALOG_ID, secrets.token_hex(16))
            rows = self._connections.enter_context(closing(self._files.data(folder / "data.db", "read")))
            slots = {row["id"]: to_record(row, SlotRecord) for row in select(rows, "SELECT * FROM slot")}
            self._restored[shard, at] = CatalogCopy(shard, folder, rows, slots)
        return self._restored[shard, at]

    def with_slot(self, slot: str, at: int | None, likely: int) -> CatalogCopy | None:
        """The catalog that had the rows of a slot. Others are restored only if the shard `likely` did not own it."""
        first = self.get(likely, at)
        if (claim := _claim(likely, first.slots, slot)) is not None and claim[1]:
            return first
        catalogs = [self.get(shard, at) for shard in self.stored]
        claims = {claim: each for each in catalogs if (claim := _claim(each.shard, each.slots, slot)) is not None}
        return claims[max(claims)] if claims else None

    def close(self) -> None:
        """The folders remain."""
        self._connections.close()


def restored_records(shard: int, known: Mapping[int, SlotRecords]) -> dict[str, SlotRecord]:
    """The records that a shard gets. `known`: the newest ones of each shard; its own may lack the last moves."""
    records = {slot: _restored_record(shard, slot, known) for slot in SLOTS}
    return {slot: record for slot, record in records.items() if record is not None}


def _restored_record(shard: int, slot: str, known: Mapping[int, SlotRecords]) -> SlotRecord | None:
    own = known[shard].get(slot)
    claims = {number: each[slot] for number, each in known.items() if slot in each and each[slot].state != "arriving"}
    if not claims:
        return own
    states = ("leaving", "left", "owned")
    number, newest = max(claims.items(), key=lambda item: (item[1].generation, states.index(item[1].state)))
    owner = number if newest.state == "owned" else newest.shard
    if number == shard or (own is None and owner != shard):
        return own
    if owner != shard:
        assert own is not None
        is_waiting = own.state == "arriving" and own.generation > newest.generation
        return own if is_waiting else SlotRecord(slot, "left", newest.generation, owner)
    if newest.state == "leaving" and not newest.is_final:  # the source still has the files, so the move is repeated
        return SlotRecord(slot, "arriving", newest.generation, number, is_final=True)
    return SlotRecord(slot, "owned", newest.generation)


class SlotSources:
    """For each slot that a restored shard needs, the catalog that had its rows at some time. `records`: see
    `restored_records`."""

    def __init__(self, catalogs: BackedUpCatalogs, shard: int, at: int | None, records: SlotRecords) -> None:
        self._own = own = catalogs.get(shard, at)
        self._backed_up = catalogs
        self._records = records
        needed = [slot for slot in SLOTS if _claim(shard, records, slot) is not None]
        # If the clocks of two shards differ, neither may seem to have a slot at the time of its move.
        self._sources = {
            slot: catalogs.with_slot(slot, at, shard) or catalogs.with_slot(slot, None, shard) or own for slot in needed
        }
        self._catalogs = list({each.folder: each for each in self._sources.values()}.values())

    def rows(self, slot: str) -> apsw.Connection:
        return self._sources[slot].rows

    def select(self, sql: str) -> list[Row]:
        """The rows of a query that belong to these slots. It must have a column `workspace`."""
        return [
            row
            for catalog in self._catalogs
            for row in select(catalog.rows, sql)
            if self._sources.get(slot_of_workspace(row["workspace"])) is catalog
        ]

    def operations(self) -> list[Operation]:
        """What gives the shard's own catalog of that time its records, and exactly the rows of their slots."""
        own = self._own
        operations = [Operation("d", "slot", (slot,), {}) for slot in own.slots.keys() - self._records.keys()]
        operations += [slot_operation(each) for slot, each in self._records.items() if each != own.slots.get(slot)]
        if operations:
            operations += self._identity()
        operations += _slot_rows(own, {slot for slot in SLOTS if self._sources.get(slot) is not own}, "d")
        for catalog in self._catalogs:
            if catalog is not own:
                slots = {slot for slot, each in self._sources.items() if each is catalog}
                operations += _missing_contracts(own, catalog) + _slot_rows(catalog, slots, "s")
        return operations

    def _identity(self) -> list[Operation]:
        """A shard learns the id of its deployment with its first slots, which may be later."""
        for shard in (self._own.shard, *self._backed_up.stored):
            for row in select(self._backed_up.get(shard, None).rows, "SELECT * FROM shard WHERE deployment NOT NULL"):
                return [Operation("s", "shard", (row.pop("id"),), row | {"number": self._own.shard})]
        return []


def _slot_rows(catalog: CatalogCopy, slots: Collection[str], op: Literal["s", "d"]) -> list[Operation]:
    return [Operation(*row) for row in read_slot_rows(catalog.rows, Contract.parse(CONTRACT, "catalog"), slots, op)]


def _missing_contracts(own: CatalogCopy, other: CatalogCopy) -> list[Operation]:
    known = set(own.rows.execute("SELECT name, version FROM contract"))
    rows = {(row.pop("name"), row.pop("version")): row for row in select(other.rows, "SELECT * FROM contract")}
    return [Operation("s", "contract", key, row) for key, row in rows.items() if key not in known]


def _claim(shard: int, records: SlotRecords, slot: str) -> tuple[int, bool] | None:
    """None unless a catalog with these records has all rows of a slot. Otherwise the generation, and whether the shard
    serves the slot; greater claims are newer."""
    record = records.get(slot)
    if record is None:
        return (0, True) if shard == 0 and not records else None  # a single server
    has_rows = record.state in ("owned", "leaving") and not record.is_final
    return (record.generation, record.state == "owned") if has_rows else None
