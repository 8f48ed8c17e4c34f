"""The slots that this shard owns. Its catalog is the only authority on that: no configuration file names slots."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ..common.errors import WrongShard
from ..common.model import Change
from .catalog_records import SlotRecord
from .catalog_rows import CatalogRows, WriteCatalog, row_operation, to_record


class SlotRegistry:
    """A server that has never been a shard has no records, and owns all slots. A new shard has none either, and owns
    no slot. Methods raise Unavailable if the catalog cannot be read. Event loop's thread."""

    def __init__(self, rows: CatalogRows, write: WriteCatalog, is_shard: bool) -> None:
        self._rows = rows
        self._write = write
        self._is_shard = is_shard
        self._records: dict[str, SlotRecord] | None = None
        rows.on_change.insert(0, self._invalidate)

    @property
    def records(self) -> Mapping[str, SlotRecord]:
        """The slots that are here, or have been."""
        if self._records is None:
            self._records = {row["id"]: to_record(row, SlotRecord) for row in self._rows.select("SELECT * FROM slot")}
        return self._records

    def owns(self, slot: str) -> bool:
        record = self.records.get(slot)
        return not self._is_shard if record is None else record.state == "owned"

    def require(self, slot: str) -> None:
        """Raises WrongShard."""
        if not self.owns(slot):
            raise WrongShard(slot)

    async def put(self, records: Iterable[SlotRecord], by: str) -> None:
        """Store records in one commit. Raises NotProcessed."""
        await self._write(by, *[row_operation("slot", ("id",), record) for record in records])

    def _invalidate(self, change: Change | None) -> None:
        if change is None or change.table == "slot":
            self._records = None
