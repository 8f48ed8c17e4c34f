"""Combines the reports of all shards into one status, and explains what is wrong. No I/O."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec import Struct, field

from ..catalog.catalog_records import SlotRecord
from ..common.slots import SLOTS, format_slots, parse_slots
from .shard_reports import ShardReport, SlotSize
from .shard_table import Addresses
from .slot_moves import MoveState

NO_SLOTS = "no shard has slots yet: run `sharelite shards rebalance` to spread them"
NO_REPORT = ShardReport({}, {}, {})


class ShardState(Struct, frozen=True):
    """`slots`: such as `00-3f,80`. `drained`: it has had slots, and neither they nor their files are left. If it is not
    `reachable`, it seems to have nothing."""

    number: int
    urls: list[str]
    reachable: bool
    slots: str
    slot_count: int
    drained: bool
    workspaces: int
    projects: int
    bytes: int
    open_projects: int
    connections: int
    problem: str | None

    @property
    def slot_list(self) -> list[str]:
        return parse_slots(self.slots) if self.slots else []


class UnfinishedMove(Struct, frozen=True):
    """Slots on their way from one shard to another. `problem`: why the last attempt failed; it is repeated."""

    slots: str
    source: int = field(name="from")
    target: int = field(name="to")
    state: MoveState
    projects: int
    projects_done: int
    bytes: int
    bytes_done: int
    problem: str | None


class ShardsStatus(Struct, frozen=True):
    """`initialized`: false if all shards answer, and none has ever had a slot. `consistent`: all shards answer and have
    the same table, and each slot has one owner or is moving. `sizes`: by slot, for those that have projects."""

    shards: list[ShardState]
    moves: list[UnfinishedMove]
    problems: list[str]
    initialized: bool
    consistent: bool
    sizes: dict[str, SlotSize]


def owners(status: ShardsStatus) -> dict[str, int]:
    """The shard of each slot that one serves."""
    return {slot: shard.number for shard in status.shards for slot in shard.slot_list}


def targets(status: ShardsStatus) -> dict[str, int]:
    """The new shard of each slot that is moving."""
    return {slot: move.target for move in status.moves for slot in parse_slots(move.slots)}


def total_size(sizes: Mapping[str, SlotSize], slots: Iterable[str]) -> SlotSize:
    known = [sizes[slot] for slot in slots if slot in sizes]
    return SlotSize(
        sum(size.workspaces for size in known), sum(size.projects for size in known), sum(size.bytes for size in known)
    )


def summarize(
    addresses: Addresses, reports: Mapping[int, ShardReport], errors: Mapping[int, str], moves: Sequence[UnfinishedMove]
) -> ShardsStatus:
    """Each shard of `addresses` has either a report or an error."""
    shards = [
        _shard_state(number, urls, reports.get(number, NO_REPORT), errors.get(number))
        for number, urls in addresses.items()
    ]
    records = {number: report.records for number, report in reports.items()}
    has_slots = any(records.values())
    problems = [
        f"shard {number} does not answer ({why}): check that it runs, with the same shard table and key"
        for number, why in errors.items()
    ]
    problems += _table_problems(addresses, reports)
    if has_slots:
        problems += slot_problems(addresses, records)
    is_consistent = not problems
    is_initialized = has_slots or not is_consistent
    if not is_initialized:
        problems.append(NO_SLOTS)
    problems += [f"shard {number} is not ready: {each.problem}" for number, each in reports.items() if each.problem]
    problems += [
        f"the move of slots {move.slots} to shard {move.target} is being retried: {move.problem}"
        for move in moves
        if move.problem
    ]
    sizes = {slot: size for report in reports.values() for slot, size in report.sizes.items()}
    return ShardsStatus(shards, list(moves), problems, is_initialized, is_consistent, dict(sorted(sizes.items())))


def _shard_state(number: int, urls: Sequence[str], report: ShardReport, error: str | None) -> ShardState:
    slots = [slot for slot, record in report.records.items() if record.state == "owned"]
    size = total_size(report.sizes, slots)
    return ShardState(
        number=number,
        urls=list(urls),
        reachable=error is None,
        slots=format_slots(slots),
        slot_count=len(slots),
        drained={record.state for record in report.records.values()} == {"left"},
        workspaces=size.workspaces,
        projects=size.projects,
        bytes=size.bytes,
        open_projects=report.load.open_projects,
        connections=report.load.connections,
        problem=report.problem if error is None else error,
    )


def _table_problems(addresses: Addresses, reports: Mapping[int, ShardReport]) -> Iterator[str]:
    for number, report in reports.items():
        theirs = report.addresses
        different = [
            str(shard)
            for shard in sorted({*addresses, *theirs})
            if set(addresses.get(shard, ())) != set(theirs.get(shard, ()))
        ]
        if different:
            yield (
                f"shard {number} has another shard table, which differs for shard {', '.join(different)}: "
                "give all shards and routers the same file"
            )


def slot_problems(addresses: Addresses, records: Mapping[int, Mapping[str, SlotRecord]]) -> list[str]:
    """One text for all slots that have the same problem. `records`: those of the shards that answer."""
    slots_with: dict[str, list[str]] = defaultdict(list)
    for slot in SLOTS:
        if problem := _slot_problem(addresses, {number: each.get(slot) for number, each in records.items()}):
            slots_with[problem].append(slot)
    return [f"slots {format_slots(slots)} {problem}" for problem, slots in slots_with.items()]


def _slot_problem(addresses: Addresses, records: Mapping[int, SlotRecord | None]) -> str | None:
    known = {number: record for number, record in records.items() if record and record.state != "arriving"}
    claims = [number for number, record in known.items() if record.state == "owned"]
    if len(claims) > 1:
        return (
            f"are claimed by shards {' and '.join(map(str, claims))}: one of them runs on a wrong or old data "
            "directory. Stop it, and start it on the right one"
        )
    newest = max(known.values(), key=lambda record: (record.generation, record.state == "owned"), default=None)
    if newest is not None and newest.state == "owned":
        return None
    if newest is not None and newest.shard is not None:
        if newest.shard not in addresses:
            return f"have moved to shard {newest.shard}, which is not in the shard table: add it again"
        if (target := records.get(newest.shard)) and target.state == "arriving":
            return None
    if len(records) < len(addresses):
        return "are unavailable: no shard that answers owns them"
    last_seen = "" if newest is None else f", although they have moved to shard {newest.shard}"
    return (
        f"have no owner{last_seen}: a shard is missing from the table, or runs on an empty or old data directory. "
        "Start it on the right one, or restore its backup"
    )
