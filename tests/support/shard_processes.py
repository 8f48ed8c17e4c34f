"""Shards and routers as real processes. The shards report the steps of their moves to a `StepListener`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import count
from pathlib import Path

from sharelite.common.slots import slot_of_workspace
from sharelite.shards.shard_table import write_table
from tests.support import move_steps
from tests.support.cluster_processes import ClusterProcesses, cluster_status
from tests.support.cluster_workload import wait_until_converged
from tests.support.command_line import output_of
from tests.support.server_process import RunningServer
from tests.support.server_thread import NOTES
from tests.support.waiting import wait_for


class StandaloneShard:
    def __init__(self, folder: Path, *options: str) -> None:
        self.servers = [RunningServer(folder / "data", *options)]

    def leader(self) -> RunningServer:
        return self.servers[0]

    def term(self) -> int:
        return 0

    def start(self) -> None:
        """Start what is not running, and wait until it is ready."""
        if not self.leader().alive:
            self.leader().start()

    def stop(self) -> None:
        self.leader().stop()


class ClusterShard:
    """The same for three nodes."""

    def __init__(self, folder: Path, *options: str) -> None:
        self._cluster = ClusterProcesses(folder, "abc", *options)
        self.servers: list[RunningServer] = list(self._cluster.nodes.values())

    def leader(self) -> RunningServer:
        return self._cluster.leader()

    def term(self) -> int:
        return int(wait_for(lambda: cluster_status(self._cluster.leader()))["term"])

    def start(self) -> None:
        if dead := [name for name, node in self._cluster.nodes.items() if not node.alive]:
            self._cluster.start(*dead)
            wait_until_converged(self._cluster)

    def stop(self) -> None:
        self._cluster.stop()


class ShardProcesses:
    """Two shards and two routers. Shard 0 begins with the slots 00-7f."""

    def __init__(self, folder: Path, kind: type[StandaloneShard | ClusterShard]) -> None:
        self.steps = move_steps.StepListener()
        self.shards: list[StandaloneShard | ClusterShard] = []
        table = folder / "shards.toml"
        for number in range(2):
            (folder / f"shard-{number}").mkdir()
            options = f"--shard={number}", f"--shard-table={table}", f"--assets={folder / 'assets'}"
            self.shards.append(kind(folder / f"shard-{number}", *options))
            for server in self.shards[number].servers:
                server.command[1:3] = [move_steps.__file__, str(self.steps.server_address[1])]
        addresses = {number: [server.url for server in shard.servers] for number, shard in enumerate(self.shards)}
        write_table(table, addresses)
        self.routers = [RunningServer(table, command="route") for _ in range(2)]
        self._names = (f"team-{number}" for number in count())

    def start(self) -> None:
        """Start what is not running, and wait until it is ready."""
        for shard in self.shards:
            shard.start()
        for router in self.routers:
            if not router.alive:
                router.start()

    def workspace(self, first_slot: str, last_slot: str) -> str:
        """The name of a new workspace in one of these slots."""
        return next(name for name in self._names if first_slot <= slot_of_workspace(name) <= last_slot)

    def project(self, workspace: str) -> str:
        """Create a project of notes."""
        status, answer = self.routers[0].request("POST", f"/v1/workspaces/{workspace}/projects", {"contract": NOTES})
        assert status == 201, answer
        return str(answer["id"])


@contextmanager
def shard_processes(folder: Path, kind: type[StandaloneShard | ClusterShard]) -> Iterator[ShardProcesses]:
    shards = ShardProcesses(folder, kind)
    with ExitStack() as stack:
        stack.callback(shards.steps.close)
        for each in [*shards.shards, *shards.routers]:
            stack.callback(each.stop)
        shards.start()
        output_of("shards", "--url", shards.routers[0].url, "rebalance", "--wait=10m")
        yield shards
