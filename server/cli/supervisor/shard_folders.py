"""Where the shards of one machine keep their data.

data/                  shard 0, and the assets of all shards
  shards/<k>/          shard k
  shards/shards.toml   their addresses, written at each start; its key is in shards.key
  shards/count         the number of shards over which the slots have been spread
"""

from __future__ import annotations

from pathlib import Path

from ...common.slots import SHARDS_FOLDER, SLOTS, shard_folder


class ShardFolders:
    def __init__(self, data: Path) -> None:
        self.data = data
        self.root = data / SHARDS_FOLDER
        self.table = self.root / "shards.toml"
        self.count = self.root / "count"

    def of(self, number: int) -> Path:
        return shard_folder(self.data, number)

    def existing(self) -> list[int]:
        """Shard 0, and the others that have been started."""
        return [0, *(number for number in range(1, len(SLOTS)) if (self.of(number) / "catalog").exists())]
