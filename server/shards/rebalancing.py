"""Plans which slots to move, and follows the moves to their end.

The shards carry out the moves, and each plan is made from their status. So a run can end at any point, and be repeated.
"""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import NamedTuple, Protocol

from ..common.errors import BadRequest, Conflict, ShareliteError
from ..common.slots import SLOTS, format_slots
from .shard_status import ShardsStatus, owners, targets, total_size

FIRST_POLL_SECONDS = 0.05
MAX_POLL_SECONDS = 1.0
#: Errors that waiting does not resolve.
FINAL_CODES = ("bad_request", "unauthenticated", "forbidden", "not_found")

#: The new shard of each slot that is to move.
Plan = dict[str, int]
#: What is left to do. Raises Conflict if it cannot tell yet, and BadRequest if it is impossible.
Goal = Callable[[ShardsStatus], Plan]


def plan_moves(owner: Mapping[str, int], shards: Collection[int], *, even: bool) -> Plan:
    """The fewest moves after which only `shards` have slots; with `even`, numbers that differ by at most one.

    Shards give up their highest slots, so that ranges stay long. Slots are hashes: the same number of them holds about
    the same number of workspaces.
    """
    counts = Counter(owner.values())
    quota = {shard: counts[shard] for shard in sorted(shards)}
    for _ in range(len(owner) - sum(quota.values())):
        quota[min(quota, key=quota.__getitem__)] += 1
    while even and max(quota.values()) - min(quota.values()) > 1:
        quota[max(reversed(quota), key=quota.__getitem__)] -= 1
        quota[min(quota, key=quota.__getitem__)] += 1
    surplus = []
    for slot in sorted(owner):
        if quota.get(owner[slot], 0):
            quota[owner[slot]] -= 1
        else:
            surplus.append(slot)
    return dict(zip(surplus, Counter(quota).elements(), strict=True))


def even_spread(without: Collection[int] = (), expected_shards: int | None = None) -> Goal:
    """The same number of slots on each shard, except those in `without`, which get none."""

    def goal(status: ShardsStatus) -> Plan:
        if expected_shards not in (None, len(status.shards)):
            raise Conflict(f"the shard table has {len(status.shards)} shards, not {expected_shards}")
        shards = _other_shards(status, without)
        return plan_moves(_future_owners(status), shards, even=True)

    return goal


def without_slots(drained: Collection[int]) -> Goal:
    """No slots on these shards. Shards that were drained before get none, unless there are no others."""

    def goal(status: ShardsStatus) -> Plan:
        shards = _other_shards(status, drained)
        in_service = [shard.number for shard in status.shards if shard.number in shards and not shard.drained]
        return plan_moves(_future_owners(status), in_service or shards, even=False)

    return goal


def slots_on(slots: Sequence[str], target: int) -> Goal:
    """These slots on one shard. Other shards than their owners may be down."""

    def goal(status: ShardsStatus) -> Plan:
        _require_shards(status, [target])
        owner = owners(status) | targets(status)
        return {slot: target for slot in slots if owner.get(slot) != target}

    return goal


def _other_shards(status: ShardsStatus, excluded: Collection[int]) -> list[int]:
    _require_shards(status, excluded)
    others = [shard.number for shard in status.shards if shard.number not in excluded]
    if not others:
        raise BadRequest("no shard would be left for the slots; add one first")
    return others


def _require_shards(status: ShardsStatus, numbers: Collection[int]) -> None:
    for number in sorted(set(numbers) - {shard.number for shard in status.shards}):
        raise BadRequest(f"there is no shard {number} in the shard table; `sharelite shards status` lists the shards")


def _future_owners(status: ShardsStatus) -> dict[str, int]:
    """The shard of each slot after the unfinished moves. Raises Conflict unless all are known."""
    if not status.consistent:
        raise Conflict(status.problems[0])
    return owners(status) | targets(status) if status.initialized else dict.fromkeys(SLOTS, 0)


class ShardOperations(Protocol):
    """A `ShardAdmin`, or the same over HTTP. Methods raise ShareliteError."""

    async def status(self) -> ShardsStatus: ...

    async def initialize(self) -> None: ...

    async def move(self, slots: Sequence[str], target: int) -> None: ...


class RebalanceProgress(NamedTuple):
    """`obstacle`: what the run is waiting for, unless the moves are under way."""

    slots: int = 0
    slots_done: int = 0
    projects: int = 0
    projects_done: int = 0
    obstacle: str | None = None


class RebalanceStopped(ShareliteError):
    code = "conflict"


class Rebalancer:
    """One run towards a goal. It waits out failures of routers and shards, each for up to `patience` seconds."""

    def __init__(self, shards: ShardOperations, goal: Goal, patience: float) -> None:
        self._shards = shards
        self._goal = goal
        self._patience = patience
        #: The moves that the shards have accepted from this run, and that are not finished.
        self._started: Plan = {}
        #: The number of projects in each slot that has been seen moving.
        self._projects: dict[str, int] = {}
        self.progress = RebalanceProgress()

    async def run(self, report: Callable[[RebalanceProgress], None]) -> ShardsStatus:
        """Returns the status at the end. Raises RebalanceStopped, and errors with one of `FINAL_CODES`."""
        pause = FIRST_POLL_SECONDS
        deadline = time.monotonic() + self._patience
        while True:
            before = self.progress
            obstacle = None
            try:
                status = await self._shards.status()
                if await self._step(status):
                    return status
            except ShareliteError as problem:
                if isinstance(problem, RebalanceStopped) or problem.code in FINAL_CODES:
                    raise
                obstacle = str(problem)
            if obstacle is None or self.progress != before:
                deadline = time.monotonic() + self._patience
            elif time.monotonic() >= deadline:
                raise RebalanceStopped(
                    f"{obstacle}\nGave up after {self._patience:g} s. Moves that have begun continue by themselves. "
                    "Run the command again when this is fixed."
                )
            report(self.progress._replace(obstacle=obstacle))
            await asyncio.sleep(pause)
            pause = min(2 * pause, MAX_POLL_SECONDS)

    async def _step(self, status: ShardsStatus) -> bool:
        """Start the moves that are missing. True if the goal is reached."""
        if not status.initialized:
            await self._shards.initialize()
            return False
        moving = targets(status)
        self._measure(status, moving)
        self._check_started(status, moving)
        plan = self._goal(status)
        for target in sorted(set(plan.values())):
            slots = [slot for slot in plan if plan[slot] == target and slot not in moving]
            if slots:
                await self._shards.move(slots, target)
                self._started |= dict.fromkeys(slots, target)
                self._projects |= {slot: total_size(status.sizes, [slot]).projects for slot in slots}
        for move in status.moves:
            if move.problem:
                raise Conflict(f"slots {move.slots} cannot move to shard {move.target}: {move.problem}")
        return not plan and not moving

    def _check_started(self, status: ShardsStatus, moving: Plan) -> None:
        """Raises RebalanceStopped if a move was cancelled: starting it again would defeat the other operator."""
        # The target's own word, because the source may have answered before it gave a slot up.
        owned = {(slot, shard.number) for shard in status.shards for slot in shard.slot_list}
        down = {shard.number: shard.problem for shard in status.shards if not shard.reachable}
        for target in down.keys() & self._started.values():
            raise Conflict(f"shard {target} does not answer ({down[target]})")
        ended = {slot: target for slot, target in self._started.items() if slot not in moving}
        if cancelled := [slot for slot, target in ended.items() if (slot, target) not in owned]:
            raise RebalanceStopped(f"the move of slots {format_slots(cancelled)} was cancelled")
        self._started = {slot: target for slot, target in self._started.items() if slot in moving}

    def _measure(self, status: ShardsStatus, moving: Plan) -> None:
        if not status.consistent:  # the moves to a shard that is down would count as finished
            return
        self._projects |= {slot: total_size(status.sizes, [slot]).projects for slot in moving.keys() - self._projects}
        total = sum(self._projects.values())
        waiting = sum(self._projects[slot] for slot in moving) - sum(move.projects_done for move in status.moves)
        slots = len(self._projects)
        self.progress = RebalanceProgress(slots, slots - len(moving), total, total - max(waiting, 0))
