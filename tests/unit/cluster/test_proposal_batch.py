"""How entries share a record of the cluster's log."""

from __future__ import annotations

import asyncio
from concurrent.futures import Future

import pytest

from sharelite.cluster.proposal_batch import (
    MAX_IN_FLIGHT,
    MAX_PARTS_IN_FLIGHT,
    STALL_SECONDS,
    TARGET_BYTES,
    PendingProposal,
    ProposalBatcher,
)
from sharelite.cluster.raft_port import RECORD_LIMIT, Proposal
from sharelite.cluster.record_payload import ProposedEntry, pack, unpack
from sharelite.common.errors import Unavailable
from sharelite.sync.log.log_entry import PART_BYTES
from tests.support.memory_cluster import MemoryPort


class Port(MemoryPort):
    """Collects proposals and completes them on request."""

    def __init__(self) -> None:
        self.proposed: list[tuple[bytes, Future[Proposal]]] = []
        self.full = False

    def propose(self, payload: bytes) -> Future[Proposal]:
        if self.full:
            raise Unavailable("full")
        self.proposed.append((payload, Future()))
        return self.proposed[-1][1]


def proposal(body: bytes, project: str = "p", kind: str = "commits") -> PendingProposal:
    return PendingProposal(ProposedEntry(project, "e", b"t", 1, b"d", b"r", 2, kind, 2, body), lambda: None)


def parts(project: str, count: int) -> list[PendingProposal]:
    return [proposal(bytes([number]) * PART_BYTES, project, "part") for number in range(count)]


def test_waiting_entries_share_a_record() -> None:
    port = Port()
    outbox = ProposalBatcher(port)
    tickets = [proposal(b"x", str(number)) for number in range(20)]
    for each in tickets:
        outbox.add([each])
    assert len(port.proposed) == 1
    port.proposed[0][1].set_result("committed")
    _, (payload, _) = port.proposed
    assert [item.project for item in unpack(payload)] == [str(number) for number in range(1, 20)]


def test_imminent_entries_join_the_record(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sharelite.cluster.proposal_batch.GROUP_SECONDS", 60.0)
    port = Port()
    outbox = ProposalBatcher(port)

    async def scenario() -> None:
        with outbox.expecting_entry():
            with outbox.expecting_entry():
                outbox.add([proposal(b"x")])
            outbox.add([proposal(b"x", "q")])

    asyncio.run(scenario())
    ((payload, _),) = port.proposed
    assert [item.project for item in unpack(payload)] == ["p", "q"]


def test_a_record_does_not_wait_for_a_slow_dry_run() -> None:  # W11
    port = Port()
    outbox = ProposalBatcher(port)

    async def scenario() -> None:
        with outbox.expecting_entry():
            outbox.add([proposal(b"x")])
            await asyncio.sleep(2 * STALL_SECONDS)
            assert len(port.proposed) == 1

    asyncio.run(scenario())


def test_full_records_do_not_wait_for_each_other() -> None:
    port = Port()
    outbox = ProposalBatcher(port)
    for _ in range(MAX_IN_FLIGHT + 2):
        outbox.add([proposal(bytes(TARGET_BYTES))])
    assert len(port.proposed) == MAX_IN_FLIGHT


def test_a_large_entry_does_not_delay_other_projects() -> None:  # W11
    port = Port()
    outbox = ProposalBatcher(port)
    outbox.add(parts("large", 20))
    assert len(port.proposed) == MAX_PARTS_IN_FLIGHT
    outbox.add([proposal(b"small", "small")])
    assert unpack(port.proposed[-1][0])[0].project == "small"


def test_large_entries_take_turns_and_keep_the_order_of_their_parts() -> None:  # W11
    port = Port()
    outbox = ProposalBatcher(port)
    outbox.add(parts("a", 4))
    outbox.add(parts("b", 2))
    for place in range(6):
        port.proposed[place][1].set_result("committed")
    sent = [unpack(payload)[0] for payload, _ in port.proposed]
    assert [(item.project, item.body[0]) for item in sent] == [
        ("a", 0), ("a", 1), ("a", 2), ("b", 0), ("a", 3), ("b", 1),
    ]  # fmt: skip


def test_a_record_of_many_entries_stays_small() -> None:
    port = Port()
    outbox = ProposalBatcher(port)
    for _ in range(8):
        outbox.add([proposal(bytes(100_000))])
    port.proposed[0][1].set_result("committed")
    assert len(unpack(port.proposed[-1][0])) == 2 and len(port.proposed[-1][0]) <= TARGET_BYTES


def test_the_largest_part_fits_into_a_record() -> None:
    assert len(pack([proposal(bytes(PART_BYTES + 64), "p" * 32).item])) <= RECORD_LIMIT


@pytest.mark.parametrize(("full", "outcome"), [(True, "not_leader"), (False, "unknown")])
def test_a_proposal_reports_the_outcome(full: bool, outcome: str) -> None:  # K5
    port = Port()
    reported = list[int]()
    port.full = full
    mine = PendingProposal(proposal(b"x").item, lambda: reported.append(1))
    ProposalBatcher(port).add([mine])
    for _, future in port.proposed:
        future.set_exception(OSError("gone"))
    assert mine.status == outcome and reported


def test_a_record_of_another_format_is_rejected() -> None:
    with pytest.raises(ValueError, match="format 9"):
        unpack(b"\x92\x09\x90")
