"""Network partitions of every kind (SPEC K3, K18). Each node is a real process in its own network namespace. Writers
and listeners can always reach every node, even when the nodes cannot reach each other."""

from __future__ import annotations

import random
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.cluster_processes import ClusterProcesses, cluster_processes, cluster_status
from tests.support.cluster_workload import Workload, wait_until_converged
from tests.support.network_namespaces import Network, network
from tests.support.server_process import TIMEOUT
from tests.support.server_thread import NOTES

#: Seconds that a cut lasts, and seconds within which the cluster must accept writes again (5 on an idle machine).
SHORT = 1.0
LONG = 20.0
RECOVERY_SECONDS = 15.0
FLAP = 0.2
#: Makes the server of a machine, which listens on loopback, reachable from the others.
RELAY = """
import asyncio, sys

async def copy(reader, writer):
    while piece := await reader.read(65536):
        writer.write(piece)
    writer.close()

async def accept(reader, writer):
    answers, requests = await asyncio.open_connection("127.0.0.1", 8080)
    await asyncio.gather(copy(reader, requests), copy(answers, writer))

async def main():
    await (await asyncio.start_server(accept, sys.argv[1], 8080)).serve_forever()

asyncio.run(main())
"""
#: Writes before and after standard input ends, and prints the first host and the seconds that the second write took.
WRITES = """
import sys, time
import sharelite

ann = sharelite.connect(sys.argv[1], autocommit=True)
ann.execute("INSERT INTO note(id) VALUES ('before')")
print(ann._failover.socket.host, flush=True)
sys.stdin.read()
begun = time.monotonic()
ann.execute("INSERT INTO note(id) VALUES ('after')")
print(time.monotonic() - begun)
assert ann.execute("SELECT count(*) FROM note WHERE id IN ('before', 'after')").fetchone() == (2,)
"""
pause = threading.Event()


@pytest.fixture
def wires() -> Iterator[Network]:
    with network("abc") as created:
        yield created


@pytest.fixture
def cluster(tmp_path: Path, wires: Network) -> Iterator[ClusterProcesses]:
    with cluster_processes(tmp_path, network=wires) as created:
        yield created


def isolate_leader(wires: Network, cluster: ClusterProcesses, workload: Workload, seconds: float) -> None:
    """The leader is isolated; the others soon elect a new one."""
    leader = cluster.leader().name
    wires.partition(leader, others(cluster, leader))
    wait_for_new_leader(cluster, leader)
    assert workload.wait_for_acks(10) < RECOVERY_SECONDS
    pause.wait(seconds)


def isolate_all(wires: Network, cluster: ClusterProcesses, workload: Workload, seconds: float) -> None:
    leader = cluster.leader().name
    wires.partition(*cluster.nodes)
    wait_for_new_leader(cluster, leader, leaderless=True)
    assert [node.request("GET", "/readyz")[0] for node in cluster.nodes.values()] == [503] * len(cluster.nodes)
    pause.wait(seconds)


def leader_cannot_send(wires: Network, cluster: ClusterProcesses, workload: Workload, seconds: float) -> None:
    leader = cluster.leader().name
    wires.cut(leader, *others(cluster, leader))
    wait_for_new_leader(cluster, leader)
    assert workload.wait_for_acks(10) < RECOVERY_SECONDS
    pause.wait(seconds)


def leader_cannot_receive(wires: Network, cluster: ClusterProcesses, workload: Workload, seconds: float) -> None:
    """The others still receive the leader's messages, so they elect a new one only if it steps down."""
    leader = cluster.leader().name
    for other in others(cluster, leader):
        wires.cut(other, leader)
    wait_for_new_leader(cluster, leader)
    assert workload.wait_for_acks(10) < RECOVERY_SECONDS
    pause.wait(seconds)


def one_way_between_two(wires: Network, cluster: ClusterProcesses, workload: Workload, seconds: float) -> None:
    leader = cluster.leader().name
    wires.cut(leader, others(cluster, leader)[0])
    assert workload.wait_for_acks(10) < RECOVERY_SECONDS
    pause.wait(seconds)


def flapping(wires: Network, cluster: ClusterProcesses, workload: Workload, seconds: float) -> None:
    rng = random.Random(7)
    for _ in range(int(seconds / FLAP / 2)):
        name = rng.choice(list(cluster.nodes))
        wires.partition(name, others(cluster, name))
        pause.wait(FLAP)
        wires.heal()
        pause.wait(FLAP)


Cut = Callable[[Network, ClusterProcesses, Workload, float], None]
CUTS: tuple[Cut, ...] = (
    isolate_leader, isolate_all, leader_cannot_send, leader_cannot_receive, one_way_between_two, flapping,
)  # fmt: skip


def wait_for_new_leader(
    cluster: ClusterProcesses, leader: str, at: Sequence[str] = (), leaderless: bool = False
) -> None:
    """Wait until the nodes `at` (default: all others) have a new leader; with `leaderless`, until they have none."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        statuses = [cluster_status(cluster[other]) for other in at or others(cluster, leader)]
        leaders = {None if each is None else each["leader"] for each in statuses}
        if leaders == {None} if leaderless else not leaders & {None, leader}:
            return
        assert time.monotonic() < deadline, leaders
        pause.wait(0.05)


def others(cluster: ClusterProcesses, name: str) -> str:
    return "".join(other for other in cluster.nodes if other != name)


def cut_and_heal(wires: Network, cluster: ClusterProcesses, cuts: Sequence[Cut], seconds: float) -> None:
    workload = Workload(cluster, timeout=1.5)
    with workload.running():
        for cut in cuts:
            cut(wires, cluster, workload, seconds)
            wires.heal()
            assert workload.wait_for_acks(5) < RECOVERY_SECONDS
            wait_until_converged(cluster)
    workload.check()
    cluster.stop()
    workload.check_files()


def two_and_three(wires: Network, cluster: ClusterProcesses, workload: Workload, seconds: float) -> None:
    """The leader is on the minority side, where no write is acknowledged any more."""
    leader = cluster.leader().name
    rest = others(cluster, leader)
    wires.partition(leader + rest[0], rest[1:])
    wait_for_new_leader(cluster, leader, [*rest[1:]])
    assert workload.wait_for_acks(10) < RECOVERY_SECONDS
    pause.wait(seconds)


def three_and_two(wires: Network, cluster: ClusterProcesses, workload: Workload, seconds: float) -> None:
    """The leader is on the majority side and keeps leading."""
    leader = cluster.leader().name
    rest = others(cluster, leader)
    wires.partition(leader + rest[:2], rest[2:])
    assert workload.wait_for_acks(10) < RECOVERY_SECONDS
    assert cluster.leader().name == leader
    pause.wait(seconds)


def two_one_two(wires: Network, cluster: ClusterProcesses, workload: Workload, seconds: float) -> None:
    """Two cuts at once: no side has a majority."""
    leader = cluster.leader().name
    rest = others(cluster, leader)
    wires.partition(leader + rest[0], rest[1], rest[2:])
    wait_for_new_leader(cluster, leader, [*rest], leaderless=True)
    pause.wait(seconds)


def ring(wires: Network, cluster: ClusterProcesses, workload: Workload, seconds: float) -> None:
    """Each node reaches only its two neighbours."""
    names = "".join(cluster.nodes)
    for place, name in enumerate(names):
        near = {name, names[place - 1], names[(place + 1) % len(names)]}
        wires.cut(name, *(other for other in names if other not in near))
    assert workload.wait_for_acks(10) < RECOVERY_SECONDS
    pause.wait(seconds)


FIVE_CUTS: tuple[Cut, ...] = (
    two_and_three, three_and_two, two_one_two, ring, isolate_leader, leader_cannot_send, one_way_between_two, flapping,
)  # fmt: skip


def cut_and_heal_five(folder: Path, cuts: Sequence[Cut], seconds: float) -> None:
    with network("abcde") as wires, cluster_processes(folder, names="abcde", network=wires) as cluster:
        cut_and_heal(wires, cluster, cuts, seconds)


@pytest.mark.long
def test_five_nodes_lose_nothing_in_a_partition(tmp_path: Path) -> None:  # K3, K18
    cut_and_heal_five(tmp_path, (two_and_three, two_one_two), SHORT)


@pytest.mark.long
def test_five_nodes_lose_nothing_in_any_partition(tmp_path: Path) -> None:  # K3
    cut_and_heal_five(tmp_path, 2 * FIVE_CUTS, SHORT)


def test_no_acknowledged_write_is_lost_in_partitions(wires: Network, cluster: ClusterProcesses) -> None:  # K3, K18
    cut_and_heal(wires, cluster, (isolate_leader, leader_cannot_receive, one_way_between_two), SHORT)


@pytest.mark.long
def test_no_acknowledged_write_is_lost_in_long_partitions(wires: Network, cluster: ClusterProcesses) -> None:  # K3
    cut_and_heal(wires, cluster, 5 * CUTS, LONG)


def test_the_driver_continues_at_another_host_if_its_own_loses_the_network(wires: Network, tmp_path: Path) -> None:
    # D2
    names = [f"--name={host}" for host in ("127.0.0.1", *map(wires.address, "abc"))]
    with cluster_processes(tmp_path, *names, network=wires) as cluster, ExitStack() as relays:
        leader = cluster.leader()
        project = leader.create("plan", NOTES)
        (lost, near) = tuple(others(cluster, leader.name))
        cluster[lost].wait_for_path(f"/v1/projects/{project}")
        for name in (lost, near):
            relay = subprocess.Popen([*wires.inside(name), sys.executable, "-c", RELAY, wires.address(name)])
            relays.enter_context(relay)
            relays.callback(relay.terminate)
        url = f"sharelite://{wires.address(lost)}:8080,{wires.address(near)}:8080/{project}"
        program = [*wires.inside(near), sys.executable, "-c", WRITES, url]
        with subprocess.Popen(program, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as driver:
            assert driver.stdin is not None and driver.stdout is not None
            assert driver.stdout.readline() == f"{wires.address(lost)}:8080\n"
            wires.partition(lost, others(cluster, lost))
            driver.stdin.close()
            assert float(driver.stdout.readline()) < RECOVERY_SECONDS
        assert driver.returncode == 0


def backlog(wires: Network, cluster: ClusterProcesses, megabytes: int) -> None:
    """An isolated leader has entries that it could not commit, and lacks a large backlog from the others."""
    workload = Workload(cluster, timeout=1.5)
    leader = cluster.leader().name
    with workload.running():
        workload.wait_for_acks(10)
        wires.partition(leader, others(cluster, leader))
        assert workload.wait_for_acks(10) < RECOVERY_SECONDS
        other = cluster[others(cluster, leader)[0]]
        for number in range(2 * megabytes):
            changes = [["i", "note", [f"large-{number}"], {"text": f"{number:08}" * 64_000}]]
            status, answer = other.request("POST", f"/v1/projects/{workload.project}/mutations", {"changes": changes})
            assert status == 200, answer
        wires.heal()
        assert workload.wait_for_acks(5) < RECOVERY_SECONDS
        wait_for_catch_up(cluster, workload, leader)
    workload.check()
    cluster.stop()
    workload.check_files()


def wait_for_catch_up(cluster: ClusterProcesses, workload: Workload, name: str) -> None:
    """Wait until a node is up to date, which a strict read proves."""
    cluster[name].wait_for_path(f"/v1/projects/{workload.project}?level=strict")


@pytest.mark.long
def test_an_isolated_leader_catches_up_with_a_large_backlog(wires: Network, cluster: ClusterProcesses) -> None:  # K3
    backlog(wires, cluster, 8)


@pytest.mark.long
def test_an_isolated_leader_catches_up_with_a_huge_backlog(wires: Network, cluster: ClusterProcesses) -> None:  # K3
    backlog(wires, cluster, 50)
