"""Finds out what the answers of several shards lack: a shard may be unavailable, and a slot may be between owners."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from msgspec import Struct

from ..catalog.catalog_records import SlotRecord
from ..common.errors import ShareliteError
from ..common.slots import format_slots
from .shard_client import ShardUnavailable


class SlotCoverage(Struct, frozen=True):
    """`owned`: the slots for which a shard's answer is complete. `known`: these, and those that it has had or gets."""

    owned: frozenset[str]
    known: frozenset[str]

    @staticmethod
    def between(before: Mapping[str, SlotRecord], after: Mapping[str, SlotRecord]) -> SlotCoverage:
        """For an answer that was computed between two states of a shard's slots."""
        owned = [
            slot
            for slot, record in after.items()
            if record.state == "owned" and slot in before and before[slot] == record
        ]
        return SlotCoverage(frozenset(owned), frozenset(after))


class Missing(Struct, frozen=True):
    """What an answer that spans shards lacks. `shards`: those that have not answered. `slots`: as in `00-3f,80`, those
    that are known to be left out, because they are on these shards or were moving. `message` is for people."""

    shards: tuple[int, ...]
    slots: str
    message: str


class ShardProblem(NamedTuple):
    """Why a shard has not answered. `why` names no addresses; it is empty if the shard is unavailable."""

    shard: int
    why: str = ""

    @staticmethod
    def of(shard: int, problem: ShareliteError) -> ShardProblem:
        return ShardProblem(shard, "" if isinstance(problem, ShardUnavailable) else str(problem))


def find_missing(coverages: Iterable[SlotCoverage], problems: Iterable[ShardProblem]) -> Missing | None:
    """None if nothing is missing. A slot that no shard knows has never had an owner, so it is empty."""
    known = set[str]()
    owned = set[str]()
    for coverage in coverages:
        known |= coverage.known
        owned |= coverage.owned
    slots = format_slots(known - owned)
    failed = sorted(problems)
    if not failed and not slots:
        return None
    reasons = [f"shard {shard}: {why}" if why else f"shard {shard} is unavailable" for shard, why in failed]
    return Missing(tuple([each.shard for each in failed]), slots, "; ".join(reasons) or f"slots {slots} are moving")


def join_missing(first: Missing | None, later: Missing | None) -> Missing | None:
    """`later`: shards that have failed after their first answer."""
    if first is None or later is None:
        return first or later
    return Missing(tuple(sorted(first.shards + later.shards)), first.slots, f"{first.message}; {later.message}")
