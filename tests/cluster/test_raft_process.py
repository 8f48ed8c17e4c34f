"""Real Raft processes: guarantees of the port, kill -9, members that join, leave, and return without data."""

from __future__ import annotations

import os
import random
import resource
import shutil
import signal
import subprocess
import sys
import textwrap
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from itertools import count
from pathlib import Path

import msgspec
import pytest

from sharelite.cluster.raft.process_pipe import Setup
from sharelite.cluster.raft.raft_client import RaftClient
from sharelite.cluster.raft_port import RECORD_LIMIT, Member, MembershipRejected, Proposal, RaftNotLeader, RaftPort
from sharelite.common.errors import TooLarge, Unavailable
from tests.support.raft_processes import KEY, TIMEOUT, RealCluster, RecordingOwner

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[RealCluster]:
    with RealCluster(tmp_path) as created:
        yield created


def other(cluster: RealCluster, *taken: int) -> int:
    return next(place for place in cluster.members if place not in taken)


def test_all_nodes_receive_the_same_records(cluster: RealCluster) -> None:  # K1
    leader = cluster.leader()
    sent = [b"%d" % number for number in range(500)]
    done = [cluster.handles[leader].propose(payload) for payload in sent]
    assert [future.result(TIMEOUT) for future in done] == ["committed"] * 500
    assert cluster.owners[leader].payloads == sent
    assert cluster.handles[other(cluster, leader)].propose(b"no").result(TIMEOUT) == "not_leader"
    cluster.wait_for_record(sent[-1])
    assert {tuple(owner.payloads) for owner in cluster.owners.values()} == {tuple(sent)}


def test_a_new_leader_first_receives_all_earlier_records(cluster: RealCluster) -> None:  # K1
    first = cluster.leader()
    for number in range(50):
        cluster.handles[first].propose(b"%d" % number)
    cluster.write(b"last")
    cluster.kill(first)
    del cluster.handles[first]
    second = cluster.leader()
    assert b"last" in cluster.owners[second].payloads
    cluster.write(b"goes on")


def test_a_killed_node_receives_all_records_again(cluster: RealCluster) -> None:  # K1
    cluster.write(b"a")
    victim = other(cluster, cluster.leader())
    cluster.kill(victim)
    cluster.write(b"b")
    again = cluster.start(victim)
    cluster.wait_for_record(b"b", victim)
    assert again.payloads == [b"a", b"b"]


def test_a_restarted_node_receives_the_trim_first(cluster: RealCluster) -> None:  # K1
    leader = cluster.leader()
    for payload in (b"a", b"b", b"c"):
        cluster.write(payload)
    upto = cluster.owners[leader].records[1][0]
    cluster.handles[leader].trim(upto, b"manifest of b")
    assert cluster.handles[leader].status().result(TIMEOUT).trimmed == upto
    cluster.handles[leader].stop()
    again = cluster.start(leader)
    again.wait(lambda: b"c" in again.payloads)
    assert (again.manifests, again.payloads) == ([(upto, b"manifest of b")], [b"c"])


def test_a_late_node_gets_the_manifest_and_later_records(cluster: RealCluster) -> None:  # K10, K12
    leader = cluster.leader()
    for _ in range(7):  # Several segments, so that old ones are deleted.
        done = [cluster.handles[leader].propose(os.urandom(1000)) for _ in range(100)]
        assert {future.result(TIMEOUT) for future in done} == {"committed"}
    upto = cluster.owners[leader].records[-1][0]
    cluster.handles[leader].trim(upto, b"so far")
    assert cluster.handles[leader].status().result(TIMEOUT).first > 2
    late = cluster.join()
    cluster.handles[leader].add(cluster.members[late]).result(TIMEOUT)
    cluster.write(b"after")
    cluster.wait_for_record(b"after", late)
    assert cluster.owners[late].manifests == [(upto, b"so far")]
    assert cluster.owners[late].payloads == [b"after"]


def test_members_are_changed_one_at_a_time(cluster: RealCluster) -> None:  # K12
    leader = cluster.leader()
    handle = cluster.handles[leader]
    out = other(cluster, leader)
    with pytest.raises(MembershipRejected):
        handle.remove(cluster.members[leader].node).result(TIMEOUT)
    with pytest.raises(MembershipRejected):
        handle.add(cluster.members[out]).result(TIMEOUT)
    with pytest.raises(RaftNotLeader):
        cluster.handles[out].remove(cluster.members[leader].node).result(TIMEOUT)
    handle.remove(cluster.members[out].node).result(TIMEOUT)
    cluster.handles.pop(out).stop()
    assert len(handle.status().result(TIMEOUT).members) == 2
    cluster.write(b"with two")


def test_a_wiped_raft_node_rejoins_as_a_new_member(cluster: RealCluster) -> None:  # K10
    leader = cluster.leader()
    handle = cluster.handles[leader]
    wiped = other(cluster, leader)
    cluster.write(b"before")
    cluster.handles.pop(wiped).stop()
    back = cluster.join(incarnation=2, node=cluster.members[wiped].node)
    with pytest.raises(MembershipRejected, match="remove it first"):
        handle.add(cluster.members[back]).result(TIMEOUT)
    handle.remove(cluster.members[wiped].node).result(TIMEOUT)
    handle.add(cluster.members[back]).result(TIMEOUT)
    cluster.write(b"after")
    cluster.wait_for_record(b"after", back)
    assert cluster.owners[back].payloads == [b"before", b"after"]


def test_a_node_with_rolled_back_files_does_not_participate(cluster: RealCluster) -> None:  # K17
    node = other(cluster, cluster.leader())
    failure = None
    for attempt in count():  # A new leader may not know what the node had acknowledged.
        owner, lost = start_from_old_files(cluster, node, b"%d" % attempt)
        owner.wait(lambda owner=owner, lost=lost: owner.failure is not None or lost in owner.payloads[-1:])  # type: ignore[misc]
        if (failure := owner.failure) is not None:
            break
    assert failure and "this node acknowledged entry" in failure and "as a new member" in failure
    cluster.handles.pop(node)
    cluster.write(b"the others go on")


def start_from_old_files(cluster: RealCluster, node: int, attempt: bytes) -> tuple[RecordingOwner, bytes]:
    """Start a node with files from before a write that it has acknowledged. Returns the owner and that write.

    Each attempt needs a unique payload, because a restarted node receives all records again."""
    folder = cluster.folder / cluster.members[node].id
    older = cluster.folder / f"older-{attempt.decode()}"
    before = b"before " + attempt
    after = b"after " + attempt
    cluster.write(before)
    cluster.wait_for_record(before, node)
    cluster.handles.pop(node).stop()
    shutil.copytree(folder, older)
    cluster.start(node)
    cluster.write(after)
    cluster.wait_for_record(after, node)
    cluster.handles.pop(node).stop()
    shutil.rmtree(folder)
    shutil.copytree(older, folder)
    return cluster.start(node), after


def test_a_journal_of_a_former_incarnation_is_rejected(cluster: RealCluster) -> None:  # K17
    cluster.write(b"x")
    victim = other(cluster, cluster.leader())
    cluster.handles.pop(victim).stop()
    member = cluster.members[victim]
    setup = cluster.setup(victim)
    again = RaftClient(Setup(setup.folder, "cluster", Member(member.node, 2, member.address), (), KEY))
    owner = RecordingOwner()
    again.start(owner)
    owner.wait(lambda: owner.failure is not None)
    assert owner.failure is not None and "belongs to node" in owner.failure
    again.stop()


def test_a_leadership_transfer_loses_no_write(cluster: RealCluster) -> None:  # K11
    leader = cluster.leader()
    successor = other(cluster, leader)
    cluster.write(b"before")
    cluster.handles[leader].transfer(cluster.members[successor].node).result(TIMEOUT)
    assert cluster.handles[leader].propose(b"no").result(TIMEOUT) == "not_leader"
    cluster.owners[successor].wait(lambda: cluster.handles[successor].role.leader)
    cluster.write(b"after")
    with pytest.raises(MembershipRejected):
        cluster.handles[successor].transfer("missing").result(TIMEOUT)


def test_status_requests_do_not_disturb_proposals(cluster: RealCluster) -> None:  # K1
    leader = cluster.leader()
    handle = cluster.handles[leader]
    owner = cluster.owners[leader]
    found: list[list[Future[Proposal]]] = []

    def propose(name: int) -> None:
        futures = []
        for number in range(200):
            futures.append(handle.propose(b"%d.%d" % (name, number)))
            handle.status()
        found.append(futures)

    threads = [threading.Thread(target=propose, args=(name,)) for name in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(TIMEOUT)
    assert {future.result(TIMEOUT) for futures in found for future in futures} == {"committed"}
    for name in range(4):
        mine = [payload for payload in owner.payloads if payload.startswith(b"%d." % name)]
        assert mine == [b"%d.%d" % (name, number) for number in range(200)]


def test_only_the_leader_answers_read_barriers(cluster: RealCluster) -> None:  # K6
    leader = cluster.leader()
    cluster.write(b"x")
    newest = cluster.owners[leader].records[-1][0]
    for strict in (False, True):
        assert cluster.handles[leader].read_barrier(strict).result(TIMEOUT) >= newest
        with pytest.raises(RaftNotLeader):
            cluster.handles[other(cluster, leader)].read_barrier(strict).result(TIMEOUT)


def test_a_leader_without_a_majority_answers_no_read_barrier(cluster: RealCluster) -> None:  # K6
    leader = cluster.leader()
    for place in cluster.members:
        if place != leader:
            cluster.kill(place)
    handle = cluster.handles[leader]
    barrier = handle.read_barrier(True)
    write = handle.propose(b"never known")
    with pytest.raises(RaftNotLeader):
        barrier.result(TIMEOUT)
    assert write.result(TIMEOUT) in ("unknown", "not_leader")
    assert not handle.role.leader


def test_an_owner_that_raises_ends_its_port(tmp_path: Path) -> None:
    class FailingOwner(RecordingOwner):
        def on_record(self, index: int, term: int, payload: bytes) -> None:
            raise ValueError("poison")

    with RealCluster(tmp_path, nodes=1) as cluster:
        cluster.leader()
        cluster.handles[0].stop()
        handle = RaftClient(cluster.setup(0))
        owner = FailingOwner()
        handle.start(owner)
        owner.wait(lambda: handle.role.leader)
        assert handle.propose(b"x").result(TIMEOUT) == "unknown"
        owner.wait(lambda: owner.failure is not None)
        with pytest.raises(Unavailable):
            handle.status().result(TIMEOUT)
        handle.stop()


def test_a_record_above_the_limit_is_rejected(tmp_path: Path) -> None:
    with RealCluster(tmp_path, nodes=1) as cluster:
        with pytest.raises(TooLarge):
            cluster.handles[0].propose(bytes(RECORD_LIMIT + 1))


def test_a_used_port_and_a_damaged_journal_are_reported(tmp_path: Path) -> None:  # K17
    with RealCluster(tmp_path, nodes=1) as cluster:
        for _ in range(30):
            cluster.write(b"x" * 100)
        second = RaftClient(msgspec.structs.replace(cluster.setup(0), folder=tmp_path / "another"))
        owner = RecordingOwner()
        second.start(owner)
        owner.wait(lambda: owner.failure is not None)
        assert owner.failure is not None and "in use" in owner.failure
        second.stop()
        cluster.handles[0].stop()
        journal = next((tmp_path / cluster.members[0].id).glob("*.journal"))
        content = bytearray(journal.read_bytes())
        content[600] ^= 1
        journal.write_bytes(content)
        damaged = cluster.start(0)
        damaged.wait(lambda: damaged.failure is not None)
        assert damaged.failure is not None and "was synced and is damaged" in damaged.failure


def test_the_raft_process_dies_with_its_parent(tmp_path: Path) -> None:
    script = tmp_path / "serve.py"
    script.write_text(
        textwrap.dedent(
            """
            import sys, time
            from pathlib import Path
            import os
            from tests.support.raft_processes import RealCluster
            with RealCluster(Path(sys.argv[1]), nodes=1) as cluster:
                cluster.leader()
                if os.fork() == 0:  # holds the pipe open, as a child of the server might
                    time.sleep(5)
                    os._exit(0)
                print(cluster.handles[0].pid, flush=True)
                time.sleep(600)
            """
        )
    )
    paths = os.pathsep.join(sys.path)
    parent = subprocess.Popen(
        [sys.executable, script, tmp_path / "data"], stdout=subprocess.PIPE, env={**os.environ, "PYTHONPATH": paths}
    )
    assert parent.stdout is not None
    with parent, open(f"/proc/{int(parent.stdout.readline())}/stat") as stat:
        parent.kill()
        gone = threading.Event()
        for _ in range(int(TIMEOUT * 20)):
            try:
                stat.seek(0)
                if stat.read().split()[2] == "Z":
                    break
            except ProcessLookupError:
                break
            gone.wait(0.05)
        else:
            raise AssertionError("the Raft process is still running")


def test_a_raft_process_that_hangs_does_not_prevent_the_stop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sharelite.cluster.raft.raft_client.STOP_SECONDS", 0.2)
    with RealCluster(tmp_path, nodes=1) as cluster:
        handle = cluster.handles[0]
        assert handle.pid is not None
        os.kill(handle.pid, signal.SIGSTOP)
        handle.stop()
        assert cluster.owners[0].failure is None
        with pytest.raises(Unavailable, match="stopped"):
            handle.status().result(TIMEOUT)


def test_a_leader_with_a_paused_server_process_steps_down(tmp_path: Path) -> None:  # K2
    with RealCluster(tmp_path) as cluster:
        first = cluster.leader()
        blocked = threading.Event()

        def block(index: int, term: int, payload: bytes) -> None:
            blocked.wait(TIMEOUT)

        cluster.owners[first].on_record = block  # type: ignore[method-assign]
        stuck = cluster.handles.pop(first)
        stuck.propose(b"never processed")
        second = cluster.leader()
        assert second != first
        cluster.write(b"goes on")
        blocked.set()
        stuck.stop()


def test_a_leader_with_a_full_disk_stops_and_the_others_continue(tmp_path: Path) -> None:  # K17
    with RealCluster(tmp_path) as cluster:
        cluster.write(b"before")
        first = cluster.leader()
        full = cluster.handles.pop(first)
        assert full.pid is not None
        resource.prlimit(full.pid, resource.RLIMIT_FSIZE, (100, 100))
        lost = full.propose(b"no room")
        cluster.owners[first].wait(lambda: cluster.owners[first].failure is not None)
        assert "cannot write" in (cluster.owners[first].failure or "")
        assert lost.result(TIMEOUT) in ("unknown", "committed")
        cluster.write(b"after")
        again = cluster.start(first)
        cluster.wait_for_record(b"after", first)
        assert again.payloads[0] == b"before"


def test_a_paused_leader_is_replaced_and_notified(tmp_path: Path) -> None:  # K6
    with RealCluster(tmp_path) as cluster:
        first = cluster.leader()
        cluster.write(b"before")
        paused = cluster.handles.pop(first)
        assert paused.pid is not None
        os.kill(paused.pid, signal.SIGSTOP)
        stale = paused.read_barrier(False)
        lost = paused.propose(b"lost or not")
        cluster.leader()
        cluster.write(b"meanwhile")
        os.kill(paused.pid, signal.SIGCONT)
        with pytest.raises(RaftNotLeader):
            stale.result(TIMEOUT)
        assert lost.result(TIMEOUT) in ("not_leader", "unknown")
        cluster.wait_for_record(b"meanwhile", first)
        cluster.handles[first] = paused


class Writer(threading.Thread):
    """Writes numbered records to the current leader, and records which were acknowledged."""

    def __init__(self, cluster: RealCluster, name: str) -> None:
        super().__init__(daemon=True)
        self._cluster = cluster
        self._prefix = name.encode()
        self.acked: list[bytes] = []
        self.stopping = threading.Event()

    def run(self) -> None:
        number = 0
        while not self.stopping.is_set():
            number += 1
            payload = b"%b:%d" % (self._prefix, number)
            if self._propose(payload) == "committed":
                self.acked.append(payload)
            else:
                self.stopping.wait(0.02)

    def _propose(self, payload: bytes) -> Proposal:
        for handle in list(self._cluster.handles.values()):
            if handle.role.leader:
                future: Future[Proposal] = handle.propose(payload)
                return future.result(TIMEOUT)
        return "not_leader"


def kill_rounds(cluster: RealCluster, rounds: int, rng: random.Random) -> None:
    """Each round kills the leader, a follower, two nodes or all. Afterwards every node has all acknowledged records."""
    writers = [Writer(cluster, name) for name in "abc"]
    for writer in writers:
        writer.start()
    for _ in range(rounds):
        before = sum(len(writer.acked) for writer in writers)
        leader = cluster.leader()
        count = rng.choice((1, 1, 2, 3))
        victims = [leader] if rng.random() < 0.5 else []
        rest = [place for place in cluster.members if place not in victims]
        victims += rng.sample(rest, count - len(victims))
        for victim in victims:
            pid = cluster.handles[victim].pid
            assert pid is not None
            os.kill(pid, signal.SIGKILL)
        for victim in rng.sample(victims, len(victims)):
            cluster.owners[victim].wait(lambda victim=victim: cluster.owners[victim].failure)  # type: ignore[misc]
            cluster.start(victim)
        cluster.write(b"round")
        assert sum(len(writer.acked) for writer in writers) >= before
    for writer in writers:
        writer.stopping.set()
    for writer in writers:
        writer.join(TIMEOUT)
    cluster.write(b"the end")
    cluster.wait_for_record(b"the end")
    owner = [one.payloads for one in cluster.owners.values()]
    assert owner[0] == owner[1] == owner[2]
    missing = [payload for writer in writers for payload in writer.acked if payload not in set(owner[0])]
    assert missing == []
    assert sum(len(writer.acked) for writer in writers) > 0


@pytest.mark.long
def test_killing_any_nodes_loses_no_record(tmp_path: Path) -> None:  # K1
    with RealCluster(tmp_path) as cluster:
        kill_rounds(cluster, 4, random.Random(4))


@pytest.mark.long
@pytest.mark.parametrize("seed", range(10))
def test_killing_nodes_in_a_hundred_rounds_loses_no_record(tmp_path: Path, seed: int) -> None:  # K1
    with RealCluster(tmp_path) as cluster:
        kill_rounds(cluster, 10, random.Random(seed))


def test_the_raft_client_implements_the_port(tmp_path: Path) -> None:
    port: RaftPort = RaftClient(RealCluster(tmp_path, nodes=1).setup(0))
    port.stop()
