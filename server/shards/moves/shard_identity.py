"""Which shard of which deployment a data directory is. A wrong option must never hide or duplicate projects (SPEC K24).

The catalog records the shard's number, and the id of its *deployment*: shard 0 chooses that when it gets all slots, and
it travels with them. The key of the shard table can change, so it cannot be that id. But a new key is a sign that the
directory may have met other shards, which are then asked.
"""

from __future__ import annotations

import hashlib
import logging
import secrets
from pathlib import Path
from typing import ClassVar

from msgspec import Struct
from msgspec.structs import replace

from ...catalog.catalog import Catalog
from ...catalog.catalog_records import SlotRecord
from ...catalog.catalog_rows import row_operation, to_record
from ...catalog.slot_registry import MOVE_USER, slot_operation
from ...common.errors import Conflict, ShareliteError, Unavailable
from ...common.slots import SLOTS, format_slots
from ..shard_client import ShardMessage
from ..shard_links import ShardLinks
from ..slot_moves import ClaimAllSlots
from .slot_replicas import reason

logger = logging.getLogger(__name__)
HAS_DATA = "SELECT 1 FROM workspace UNION ALL SELECT 1 FROM tombstone LIMIT 1"


class ShardRecord(Struct, frozen=True):
    """`deployment`: None until the shard gets slots."""

    number: int
    key_hash: str
    deployment: str | None = None
    id: str = "shard"


class Deployment(Struct, frozen=True):
    id: str | None
    has_had_slots: bool


class FetchDeployment(ShardMessage[Deployment], frozen=True):
    needs_leader: ClassVar[bool] = True
    seconds: ClassVar[float] = 3.0


class WrongDirectory(ShareliteError):
    """The data directory does not fit the options that the server was started with."""

    def __init__(self, data: Path, why: str) -> None:
        self.message = f"{data} {why}"


def check_without_table(catalog: Catalog, data: Path) -> None:
    """For a server that is no shard. Raises WrongDirectory if it was one, and lacks slots."""
    if not catalog.rows.select("SELECT 1 FROM sqlite_schema WHERE name='slot'"):  # its leader has not upgraded it yet
        return
    records = catalog.slots.records
    owned = [slot for slot, record in records.items() if record.state == "owned"]
    if records and len(owned) < len(SLOTS):
        has = f"only the slots {format_slots(owned)}" if owned else "no slots"
        why = (
            f"belongs to a shard that has {has}, so it would hide the other workspaces. Start it as before, with "
            "--shards, or with --shard and --shard-table. To return to one server, first move all slots to it: "
            "start once with --shards 1, or run `sharelite shards drain` for the other shards"
        )
        raise WrongDirectory(data, why)


class ShardIdentity:
    """Event loop's thread."""

    def __init__(self, catalog: Catalog, shards: ShardLinks, key: bytes, data: Path) -> None:
        self._catalog = catalog
        self._shards = shards
        self._data = data
        self._blank = ShardRecord(shards.me, hashlib.sha256(b"sharelite shard identity\n" + key).hexdigest())
        shards.handle(FetchDeployment, self._handle_fetch)
        shards.handle(ClaimAllSlots, self._handle_claim)

    @property
    def deployment(self) -> str | None:
        return None if (stored := self._stored()) is None else stored.deployment

    def _stored(self) -> ShardRecord | None:
        return next((to_record(row, ShardRecord) for row in self._catalog.rows.select("SELECT * FROM shard")), None)

    def _was_standalone(self) -> bool:
        return not self._catalog.slots.records and bool(self._catalog.rows.select(HAS_DATA))

    def _has_slots(self) -> bool:
        return any(record.state != "left" for record in self._catalog.slots.records.values())

    async def check(self) -> None:
        """At the start, on every node. Raises WrongDirectory."""
        me = self._shards.me
        stored = self._stored()
        if self._was_standalone():
            if me != 0:
                why = "has the projects of a server without shards, so it must be shard 0. A new shard starts empty"
                raise WrongDirectory(self._data, why)
            for number, other in (await self._ask_others()).items():
                if other.has_had_slots:
                    why = f"has projects of its own, but shard {number} of this table already has slots"
                    raise WrongDirectory(self._data, f"{why}; check the data directory and the shard table")
        elif stored is not None and self._has_slots():
            if stored.number != me:
                raise WrongDirectory(self._data, f"belongs to shard {stored.number}, not {me}; correct --shard")
            others = await self._ask_others() if stored.key_hash != self._blank.key_hash else {}
            for number, other in others.items():
                if other.id not in (None, stored.deployment):
                    why = f"belongs to another deployment than shard {number} of this table"
                    raise WrongDirectory(self._data, f"{why}; check the data directory and the shard table")

    async def _ask_others(self) -> dict[int, Deployment]:
        """Those that answer."""
        answers = await self._shards.request_others(FetchDeployment())
        return {number: answer for number, answer in answers.items() if isinstance(answer, Deployment)}

    async def record(self) -> None:
        """On the leader, after `check`. A former server without shards keeps all its slots. Raises NotProcessed."""
        if self._was_standalone():
            await self._own_all_slots()
        elif (current := replace(self._blank, deployment=self.deployment)) != self._stored():
            await self._store(current)

    async def join(self, source: int) -> None:
        """Before slots come from another shard. Raises Conflict if that would mix two deployments."""
        theirs = (await self._shards.request(source, FetchDeployment())).id
        if theirs != self.deployment:
            if self.deployment is not None and self._has_slots():
                raise Conflict(f"shard {source} belongs to another deployment; check its data directory")
            await self._store(replace(self._blank, deployment=theirs))

    async def _store(self, record: ShardRecord) -> None:
        await self._catalog.write(MOVE_USER, row_operation("shard", ("id",), record))

    async def _own_all_slots(self) -> None:
        operations = [slot_operation(SlotRecord(slot, "owned", 1)) for slot in SLOTS]
        operations.append(row_operation("shard", ("id",), replace(self._blank, deployment=secrets.token_hex(16))))
        await self._catalog.slots.write(dict.fromkeys(SLOTS), operations)
        logger.info("this shard owns all slots")

    async def _handle_fetch(self, message: FetchDeployment) -> Deployment:
        return Deployment(self.deployment, bool(self._catalog.slots.records) or self._was_standalone())

    async def _handle_claim(self, message: ClaimAllSlots) -> None:
        if self._shards.me != 0:
            raise Conflict("only shard 0 begins with all slots")
        if self._catalog.slots.records:
            return
        for number, answer in (await self._shards.request_others(FetchDeployment())).items():
            if not isinstance(answer, Deployment):
                raise Unavailable(f"all shards must run before the first slots are given out: {reason(answer)}")
            if answer.has_had_slots:
                raise Conflict(
                    f"shard {number} has had slots, but shard 0 is empty: it has lost its data, or has the wrong data "
                    "directory. Restore it from its backup"
                )
        await self._own_all_slots()
