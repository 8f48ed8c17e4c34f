"""Plans of moves, and the explanations in the status of the shards. No servers."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Mapping
from itertools import combinations
from pathlib import Path
from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sharelite.catalog.catalog_records import SlotRecord, SlotState
from sharelite.common.errors import BadRequest, Conflict
from sharelite.common.slots import SLOTS, format_slots, parse_slots
from sharelite.shards.rebalancing import even_spread, plan_moves, without_slots
from sharelite.shards.shard_admin import ShardAdmin
from sharelite.shards.shard_client import ShardMessage
from sharelite.shards.shard_reports import ShardReport
from sharelite.shards.shard_status import ShardsStatus, summarize
from sharelite.shards.shard_table import ShardTable, write_table
from sharelite.shards.slot_moves import FetchMoves

NUMBERS = st.integers(0, 7)
KEPT = st.sets(NUMBERS, min_size=1)
#: Runs of slots with the same owner, so that shards differ much in size.
OWNERS = st.dictionaries(st.sampled_from(SLOTS), NUMBERS).map(
    lambda starts: {slot: starts.get(max((s for s in starts if s <= slot), default=""), 0) for slot in SLOTS}
)


@given(OWNERS, KEPT)
def test_a_rebalance_makes_the_fewest_moves_to_an_even_spread(owner: dict[str, int], kept: set[int]) -> None:
    plan = plan_moves(owner, kept, even=True)
    after = Counter((owner | plan).values())
    assert set(after) == kept and max(after.values()) - min(after.values()) <= 1
    before = Counter(owner.values())
    size, extra = divmod(len(SLOTS), len(kept))
    staying = [sum(min(before[n], size + (n in larger)) for n in kept) for larger in combinations(kept, extra)]
    assert len(plan) == len(SLOTS) - max(staying)


@pytest.mark.slow
@given(OWNERS, KEPT, st.booleans(), st.randoms(use_true_random=True))
def test_an_interrupted_plan_needs_no_extra_moves(
    owner: dict[str, int], kept: set[int], even: bool, random: Random
) -> None:
    plan = plan_moves(owner, kept, even=even)
    done = dict(random.sample(sorted(plan.items()), random.randint(0, len(plan))))
    assert len(plan_moves(owner | done, kept, even=even)) == len(plan) - len(done)


@given(OWNERS, KEPT)
def test_a_drain_moves_only_the_drained_slots_and_fills_the_emptiest(owner: dict[str, int], kept: set[int]) -> None:
    plan = plan_moves(owner, kept, even=False)
    assert set(plan) == {slot for slot in SLOTS if owner[slot] not in kept} and set(plan.values()) <= kept
    after = Counter((owner | plan).values())
    assert all(after[target] <= min(after[number] for number in kept) + 1 for target in plan.values())


def records(slots: str, state: SlotState = "owned", generation: int = 1, to: int | None = None) -> list[SlotRecord]:
    return [SlotRecord(slot, state, generation, to) for slot in parse_slots(slots)]


def status_of(*shards: list[SlotRecord] | None) -> ShardsStatus:
    """None stands for a shard that is down."""
    addresses = {number: [f"http://shard-{number}"] for number in range(len(shards))}
    reports = {
        number: ShardReport(addresses, {record.id: record for record in own}, {})
        for number, own in enumerate(shards)
        if own is not None
    }
    return summarize(addresses, reports, {number: "refused" for number in addresses.keys() - reports}, [])


def ranges(plan: Mapping[str, int]) -> dict[int, str]:
    return {target: format_slots(slot for slot in plan if plan[slot] == target) for target in plan.values()}


def test_a_new_deployment_gets_one_range_for_each_shard() -> None:
    status = status_of([], [], [])
    assert not status.initialized and "sharelite shards rebalance" in status.problems[0]
    assert ranges(even_spread()(status)) == {1: "56-aa", 2: "ab-ff"}


def test_a_drain_does_not_refill_a_drained_shard() -> None:
    status = status_of(records("00-7f"), records("80-ff", generation=3), records("80-ff", "left", 3, 1), [])
    assert ranges(without_slots([1])(status)) == {3: "80-ff"}


def test_there_is_no_plan_without_all_shards() -> None:
    with pytest.raises(Conflict, match="shard 1 does not answer"):
        even_spread()(status_of([], None))
    with pytest.raises(Conflict, match="has 1 shards, not 2"):
        even_spread(expected_shards=2)(status_of(records("00-ff")))
    with pytest.raises(BadRequest, match="no shard would be left"):
        without_slots([0])(status_of(records("00-ff")))


GAVE_UP = records("00-7f") + records("80-ff", "leaving", 2, 1)


@pytest.mark.parametrize(
    ("shards", "problem"),
    [
        ((records("00-ff"), records("40-7f")), "slots 40-7f are claimed by shards 0 and 1"),
        ((records("00-ff"), records("40-7f", generation=2)), "slots 40-7f are claimed by shards 0 and 1"),
        ((records("00-7f"), []), "slots 80-ff have no owner: a shard is missing"),
        ((GAVE_UP, []), "slots 80-ff have no owner, although they have moved to shard 1"),
        ((GAVE_UP,), "slots 80-ff have moved to shard 1, which is not in the shard table"),
        ((GAVE_UP, None), "slots 80-ff are unavailable"),
    ],
)
def test_the_status_explains_slots_without_one_owner(
    shards: tuple[list[SlotRecord] | None], problem: str
) -> None:  # K24
    status = status_of(*shards)
    assert not status.consistent and status.problems[-1].startswith(problem)


def test_a_slot_between_two_shards_is_no_problem() -> None:
    assert status_of(GAVE_UP, records("80-ff", "arriving", 2, 0)).problems == []


def test_slots_that_move_between_two_answers_are_no_problem(tmp_path: Path) -> None:
    write_table(tmp_path / "shards.toml", {0: ["http://a"], 1: ["http://b"]})
    table = ShardTable(tmp_path / "shards.toml")
    # Twice, the source answers just before it gives up a slot, and the target just after it has taken it.
    answers = {0: iter(["00-ff", "00-fe", "00-fd"]), 1: iter(["ff", "fe-ff", "fe-ff"])}

    async def ask(shard: int, message: ShardMessage[Any]) -> Any:
        if isinstance(message, FetchMoves):
            return []
        owned = {record.id: record for record in records(next(answers[shard]), generation=shard + 1)}
        return ShardReport({number: list(urls) for number, urls in table.addresses.items()}, owned, {})

    assert asyncio.run(ShardAdmin(table, ask).status()).problems == []
