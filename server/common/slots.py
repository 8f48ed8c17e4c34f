"""Slots: the 256 groups of workspaces that shards share out. A slot is written as two hexadecimal digits."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable
from itertools import groupby
from pathlib import Path

from .errors import BadRequest

SLOTS = tuple(f"{number:02x}" for number in range(256))
SHARDS_FOLDER = "shards"
RANGE = re.compile(r"([0-9a-f]{2})(?:-([0-9a-f]{2}))?")


def slot_of_workspace(workspace: str) -> str:
    return hashlib.sha256(workspace.encode()).hexdigest()[:2]


def slot_of_id(id: str) -> str:
    """The id of a project or an import begins with the slot of its workspace."""
    return id[:2]


def parse_slots(text: str) -> list[str]:
    """The slots of a text such as `00-3f,80`, in order. Raises BadRequest."""
    slots = set[str]()
    for part in text.lower().split(","):
        found = RANGE.fullmatch(part.strip())
        if found is None or found[1] > (found[2] or found[1]):
            raise BadRequest(f"slots {part[:40]!r}: expected two hexadecimal digits, or a range such as 40-7f")
        slots.update(SLOTS[int(found[1], 16) : int(found[2] or found[1], 16) + 1])
    return sorted(slots)


def format_slots(slots: Iterable[str]) -> str:
    """The inverse of `parse_slots`; empty for no slots."""
    runs = groupby(enumerate(sorted(slots)), key=lambda item: int(item[1], 16) - item[0])
    ranges = [[slot for _, slot in run] for _, run in runs]
    return ",".join(run[0] if len(run) == 1 else f"{run[0]}-{run[-1]}" for run in ranges)


def shard_folder(data: Path, shard: int) -> Path:
    """The data directory of a shard of `serve --shards`."""
    return data / SHARDS_FOLDER / str(shard) if shard else data
