"""The Raft port: the guarantees that every implementation gives its owner."""

from __future__ import annotations

from concurrent.futures import Future
from typing import Any

import pytest

from sharelite.cluster.raft_port import RECORD_LIMIT, Member, MembershipRejected, RaftNotLeader, RaftRole
from sharelite.common.errors import TooLarge
from tests.support.memory_cluster import MemoryCluster


class Listener:
    """An owner that records what it receives, in order."""

    def __init__(self, poison: bytes | None = None) -> None:
        self.events: list[Any] = []
        self.futures: list[tuple[str, Future[Any]]] = []
        self._poison = poison

    def on_record(self, index: int, term: int, payload: bytes) -> None:
        if payload == self._poison:
            raise ValueError("poison")
        self.events.append(payload)

    def on_role(self, role: RaftRole) -> None:
        self.events.append(("leads" if role.leader else "follows", [future.done() for _, future in self.futures]))

    def on_manifest(self, index: int, term: int, manifest: bytes) -> None:
        self.events.append(("manifest", manifest))

    def on_failure(self, why: str) -> None:
        self.events.append(("failed", why))

    @property
    def records(self) -> list[bytes]:
        return [one for one in self.events if isinstance(one, bytes)]


def cluster_of(*nodes: str) -> tuple[MemoryCluster, list[Listener]]:
    cluster = MemoryCluster(*nodes)
    listeners = [Listener() for _ in nodes]
    for node, listener in zip(nodes, listeners, strict=True):
        cluster.port(node).start(listener)
    cluster.run()
    return cluster, listeners


def test_all_nodes_receive_the_same_records_in_order() -> None:  # K1
    cluster, listeners = cluster_of("a", "b", "c")
    done = [cluster.port("a").propose(b"%d" % number) for number in range(3)]
    assert not any(future.done() for future in done)
    cluster.run()
    assert [future.result() for future in done] == ["committed"] * 3
    assert [listener.records for listener in listeners] == [[b"0", b"1", b"2"]] * 3


def test_a_follower_rejects_proposals() -> None:
    cluster, listeners = cluster_of("a", "b", "c")
    rejected = cluster.port("b").propose(b"x")
    cluster.run()
    assert rejected.result() == "not_leader"
    assert [listener.records for listener in listeners] == [[], [], []]


def test_futures_of_a_deposed_leader_resolve_before_the_role_change() -> None:  # K1
    cluster, (first, second, _) = cluster_of("a", "b", "c")
    cluster.port("a").propose(b"kept")
    cluster.hold()
    lost = cluster.port("a").propose(b"lost")
    first.futures.append(("lost", lost))
    cluster.elect("b")
    cluster.run()
    assert lost.result() == "unknown"
    assert first.events[-1] == ("follows", [True])
    assert second.events[-2:] == [b"kept", ("leads", [])]


def test_a_restarted_node_receives_all_records_after_the_trim() -> None:  # K1
    cluster, _ = cluster_of("a", "b", "c")
    done = [cluster.port("a").propose(b"%d" % number) for number in range(3)]
    cluster.run()
    assert all(future.result() == "committed" for future in done)
    cluster.port("a").trim(cluster.log.records[1].index, b"two")
    again = Listener()
    cluster.restart("c").start(again)
    cluster.run()
    assert again.events[:2] == [("manifest", b"two"), b"2"]


def test_a_node_behind_the_trim_receives_the_manifest() -> None:  # K10
    cluster, (_, _, third) = cluster_of("a", "b", "c")
    cluster.cut("c")
    cluster.port("a").propose(b"0")
    cluster.run()
    cluster.port("a").trim(cluster.log.last, b"one")
    cluster.port("a").propose(b"1")
    cluster.heal()
    cluster.run()
    assert [one for one in third.events if one[0] != "follows"] == [("manifest", b"one"), b"1"]


def test_only_a_leader_with_a_majority_answers_a_barrier() -> None:  # K6
    cluster, _ = cluster_of("a", "b", "c")
    cluster.port("a").propose(b"0")
    barrier = cluster.port("a").read_barrier(True)
    cluster.run()
    assert barrier.result() == cluster.log.last
    cluster.cut("b", "c")
    rejected = cluster.port("a").read_barrier(False)
    cluster.run()
    with pytest.raises(RaftNotLeader):
        rejected.result()


def test_an_owner_that_raises_is_notified_once() -> None:
    cluster = MemoryCluster("a", "b", "c")
    failing = Listener(poison=b"1")
    for node, listener in (("a", Listener()), ("b", Listener()), ("c", failing)):
        cluster.port(node).start(listener)
    for number in range(3):
        cluster.port("a").propose(b"%d" % number)
    cluster.run()
    assert failing.records == [b"0"]
    assert [one[0] for one in failing.events[-1:]] == ["failed"]


def test_the_first_node_leads_even_if_it_starts_last() -> None:
    cluster = MemoryCluster("a", "b", "c")
    for node in "cba":
        cluster.port(node).start(Listener())
    assert (cluster.leader, cluster.term) == ("a", 1)


def test_records_are_limited_in_size() -> None:
    cluster, _ = cluster_of("a")
    with pytest.raises(TooLarge):
        cluster.port("a").propose(bytes(RECORD_LIMIT + 1))


def test_members_can_be_added_and_removed() -> None:
    cluster, listeners = cluster_of("a", "b", "c")
    cluster.port("a").propose(b"0")
    cluster.port("a").add(Member("d", 1, "memory:4"))
    late = Listener()
    cluster.port("d").start(late)
    cluster.port("a").remove("b")
    cluster.port("a").propose(b"1")
    cluster.run()
    assert (late.records, listeners[1].records) == ([b"0", b"1"], [b"0"])
    with pytest.raises(MembershipRejected):
        cluster.port("a").remove("a").result()


def test_leadership_can_be_handed_over() -> None:
    cluster, (first, second, _) = cluster_of("a", "b", "c")
    transfer = cluster.port("a").transfer()
    cluster.run()
    assert transfer.result() is None
    assert (cluster.port("a").role.leader, cluster.port("b").role.leader) == (False, True)


def test_futures_can_be_awaited_from_other_threads() -> None:
    cluster = MemoryCluster("a", "b", "c")
    with cluster.running():
        listeners = [Listener() for _ in "abc"]
        for node, listener in zip("abc", listeners, strict=True):
            cluster.port(node).start(listener)
        assert cluster.port("a").propose(b"x").result(60) == "committed"
