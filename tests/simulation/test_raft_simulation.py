"""Simulated clusters under many kinds of faults, and checks that the simulation detects bugs."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from typing import Any

import pytest

from sharelite.cluster.raft.message_guard import Message, MessageGuard, merge_acks
from sharelite.cluster.raft.raft_node import RaftNode
from tests.simulation.raft_simulation import DRIFT, Plan, Violation, WatchedJournal, World
from tests.support.lanes import long_except

pytestmark = pytest.mark.slow

SEEDS = 200
PARTS = 4


@pytest.fixture(autouse=True)
def quiet() -> Iterator[None]:
    logging.disable(logging.CRITICAL)
    yield
    logging.disable(logging.NOTSET)


@pytest.mark.parametrize("part", [pytest.param(0, marks=pytest.mark.quick), *long_except(range(1, PARTS))])
def test_simulated_faults_lose_no_acknowledged_entry(part: int) -> None:  # K1
    acked = crashes = 0
    for seed in range(part * SEEDS // PARTS, (part + 1) * SEEDS // PARTS):
        counts = World(seed).run().counts
        acked = acked + counts["acked"]
        crashes = crashes + counts["crashes"]
    assert acked > 1000 and crashes > 50


@pytest.mark.long
@pytest.mark.parametrize("part", range(100))
def test_ten_thousand_simulations_lose_no_acknowledged_entry(part: int) -> None:  # K1
    for seed in range(SEEDS + part * 100, SEEDS + (part + 1) * 100):
        World(seed).run()


def test_a_new_member_catches_up_over_slow_links() -> None:  # K1
    """A regression: one of 10,000 worlds had not caught up 20 s after its faults, at 15 entries per round trip."""
    World(3980, drift=0.0).run()


def test_a_simulation_is_reproducible() -> None:
    for seed in (3, 17):
        first = World(seed).run()
        second = World(seed).run()
        assert (first.counts, first.records) == (second.counts, second.records)


def faulty_plan(nodes: int = 3, **more: Any) -> Plan:
    """A world in which every kind of fault is frequent."""
    usual = {
        "seconds": 9.0, "crash": 1.0, "power": 1.0, "cut": 1.0, "pause": 0.5, "delay": 0.15, "trim": 1.0,
        "change": 0.0, "load": 60.0, "batch": 200, "window": 20_000, "segment": 1500,
    }  # fmt: skip
    return Plan(nodes=nodes, **(usual | more))


class SendsBeforeSync(MessageGuard):
    def before_vote(self) -> None:
        return None

    def before_ack(self) -> None:
        self.unsynced = getattr(self, "unsynced", 0) + 1
        if self.unsynced % 50 == 0:
            self._journal.sync()


class CountsVotesTwice(MessageGuard):
    def record_vote(self, peer: str, term: int) -> bool:
        return True

    def _on_response_vote(self, peer: str, message: Message) -> None:
        self._node.receive(peer, message)
        self._node.receive(peer, message)


class CommitsUnverifiedEntries(MessageGuard):
    def _append_new(self, peer: str, message: Message, verified: int, new: list[Any]) -> None:
        if not new and self._journal.last > verified:
            self._acknowledge_only(peer, message, max(verified, message["commit_index"]))
        else:
            super()._append_new(peer, message, verified, new)


class NeverStepsDown(MessageGuard):
    def has_lease(self) -> bool:
        return True


class TruncatesMatchingEntries(MessageGuard):
    def receive_entries(self, peer: str, message: Message) -> None:
        self._node.receive(peer, message)


class TakesEverySnapshot(MessageGuard):
    def receive_snapshot(self, peer: str, message: Message) -> None:
        self._node.receive(peer, self.snapshot_message(message))


class LeaseWithoutSilence(MessageGuard):
    def has_active_leader(self) -> bool:
        return False


class ForgetsVotes(WatchedJournal):
    def set_vote(self, term: int, vote: str | None) -> None:
        self.term = term
        self.vote = vote


CALM: dict[str, Any] = {"crash": 0.0, "power": 0.0, "pause": 0.0, "trim": 0.0, "delay": 0.001}
#: A guard without one of its rules, and a world that needs this rule often.
MUTANTS: list[tuple[type[MessageGuard], dict[str, Any]]] = [
    (SendsBeforeSync, {"crash": 0.5, "cut": 0.3, "trim": 0.0, "delay": 0.02}),
    (CountsVotesTwice, {"crash": 0.3, "cut": 0.5}),
    (CommitsUnverifiedEntries, {**CALM, "cut": 1.0}),
    (NeverStepsDown, {**CALM, "cut": 1.0}),
    (TruncatesMatchingEntries, {"crash": 0.3, "power": 0.5, "cut": 1.0}),
    (TakesEverySnapshot, {"crash": 0.3, "power": 0.5, "cut": 0.5, "trim": 3.0}),
    (LeaseWithoutSilence, {**CALM, "cut": 1.0, "load": 1.0}),
]


def first_violation(
    node_class: type[RaftNode],
    journal_class: type[WatchedJournal] = WatchedJournal,
    honest: bool = True,
    drift: float = DRIFT,
    **plan: Any,
) -> str:
    """The first violation in 100 worlds with faults; empty if there is none."""
    for seed in range(100):
        try:
            World(
                seed, faulty_plan(nodes=5 if seed % 3 == 2 else 3, **plan), node_class, journal_class, honest, drift
            ).run()
        except (Violation, AssertionError, KeyError, IndexError) as violation:
            return repr(violation)
    return ""


@pytest.mark.parametrize(("mutant", "plan"), MUTANTS)
def test_the_simulation_detects_each_missing_guard_rule(mutant: type[MessageGuard], plan: dict[str, Any]) -> None:
    class Unguarded(RaftNode):
        guard_class = mutant

    assert first_violation(Unguarded, **plan)


def test_the_simulation_detects_excessive_clock_drift() -> None:  # K7
    """In all other worlds, a clock runs at most 1.22 times as fast as another."""
    assert "while the lease" in first_violation(RaftNode, drift=0.7, **{**CALM, "cut": 1.0, "load": 1.0})


@pytest.mark.long
def test_the_simulation_detects_a_journal_that_loses_its_vote() -> None:
    assert first_violation(RaftNode, ForgetsVotes)


class NoGuard(MessageGuard):
    """No guard: PySyncObj's plain core."""

    def outgoing(self, peer: str, message: Message) -> None:
        self._send(peer, message)

    def flush(self) -> None:
        self._journal.sync()

    def may_campaign(self) -> bool:
        return True

    def has_lease(self) -> bool:
        return self._node.is_leader()

    def incoming(self, peer: str, message: object) -> None:
        assert isinstance(message, dict)
        violations = (
            {**self.snapshot_message(message), "commit_index": message["commit_index"]}
            if "snapshot" in message
            else message
        )
        self._node.receive(peer, violations)


class StockNode(RaftNode):
    guard_class = NoGuard


@pytest.mark.parametrize("honest", [True, False], ids=["synced", "never synced"])
def test_the_simulation_detects_defects_of_plain_pysyncobj(honest: bool) -> None:
    """With syncs, killed processes suffice. Without syncs, as in the library itself, the power fails, too."""
    assert first_violation(
        StockNode, honest=honest, crash=0.5, power=0.0 if honest else 1.0, cut=0.5, delay=0.02, trim=0.0
    )


def test_the_lowest_retry_index_wins() -> None:  # K10
    def back(index: int) -> Message:
        return {"next_node_idx": index, "reset": True, "success": False, "at": 1, "round": float(index)}

    def append_message(index: int) -> Message:
        return {"next_node_idx": index, "reset": False, "success": True, "at": 1, "round": 0.0}

    assert [ack["next_node_idx"] for ack in merge_acks([back(9), back(4), back(7)])] == [4]
    assert [ack["next_node_idx"] for ack in merge_acks([append_message(5), append_message(8), back(9)])] == [8, 9]
    assert [ack["next_node_idx"] for ack in merge_acks([back(4), append_message(6)])] == [6]
