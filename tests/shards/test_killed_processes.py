"""People edit while slots move, and real processes are killed with `kill -9`."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import count
from pathlib import Path
from typing import Literal

import pytest

from sharelite.common.slots import parse_slots
from tests.support.cluster_workload import ProjectWorkload, commits_of
from tests.support.server_process import TIMEOUT, RunningServer
from tests.support.shard_editors import Editor, Editors
from tests.support.shard_processes import ClusterShard, ShardProcesses, StandaloneShard, shard_processes
from tests.support.waiting import wait_for

#: `source` and `target` are all nodes of that shard.
Party = Literal["command", "router", "source's leader", "target's leader", "source", "target"]
#: Histories grow with each move. On an overloaded machine, copying them has taken 90 s.
MOVE_SECONDS = 5 * TIMEOUT
#: The steps of a move in order; see move_steps.py. If one occurs several times, an earlier step says which is meant.
STEPS = [
    ("OpenStream",),
    ("copying",),
    ("copying", "FetchPage"),
    ("copying", "FetchProjectLog"),
    ("copying", "FetchProjectChunks"),
    ("copied ahead",),
    ("asking the source to give up",),
    ("slots given up",),
    ("GiveUpSlots",),
    ("fetching the rest",),
    ("fetching the rest", "FetchPage"),
    ("one project installed",),
    ("projects installed",),
    ("slots taken",),
    ("slots taken", "ReleaseSlots"),
    ("slots taken", "deleting the former copy"),
    ("slots taken", "former copy deleted"),
    ("slots taken", "finished"),
]


class Scenario:
    """One slot with two workspaces moves back and forth. Other workspaces stay on their shards."""

    def __init__(self, processes: ShardProcesses, staying: int) -> None:
        """`staying`: the number of workspaces on each shard."""
        self.processes = processes
        self.owner = 0
        self.slot = "2a"
        self._workspaces = [processes.workspace(self.slot, self.slot) for _ in range(2)]
        self._seeds = count()
        self.moving = [editor for workspace in self._workspaces for editor in self._editors(workspace, 0.4)]
        self.staying = [
            [editor for _ in range(staying) for editor in self._editors(processes.workspace(*slots), 1.5)]
            for slots in (("40", "7f"), ("80", "ff"))
        ]
        self.editors = Editors([*self.moving, *self.staying[0], *self.staying[1]])

    def _editors(self, workspace: str, pause: float) -> list[Editor]:
        """Those of a new project, one at each router."""
        project = self.processes.project(workspace)
        return [Editor(next(self._seeds), router, project, pause) for router in self.processes.routers]

    @contextmanager
    def unaffected_by(self, victims: Sequence[RunningServer]) -> Iterator[list[Editor]]:
        """Yields the editors that need none of these processes, and checks that they see no error."""
        shards = self.processes.shards
        terms = {number: shard.term() for number, shard in enumerate(shards) if not set(shard.servers) & set(victims)}
        editors = {
            editor: number for number in terms for editor in self.staying[number] if editor.router not in victims
        }
        for editor in editors:
            editor.interruptions.clear()
        yield list(editors)
        for editor, number in editors.items():
            # An overloaded machine can cause an election by itself.
            assert not editor.interruptions or shards[number].term() != terms[number], editor.interruptions

    @contextmanager
    def linearizable_project(self) -> Iterator[None]:
        """A new project in the moving slot, with reads and writes over HTTP. Two owners at once would show here."""
        routers = self.processes.routers
        project = self.processes.project(self._workspaces[0])
        workload = ProjectWorkload(
            dict(zip("ab", routers, strict=True)), project, writers=2, timeout=TIMEOUT, pause=0.1
        )
        assert routers[0].request("GET", f"/v1/projects/{project}/snapshot")[0] == 200  # so that chunks move too
        with workload.running():
            workload.wait_for_acks(2)
            yield
            workload.wait_for_acks(2)
        workload.check()
        self._check_replicas(project)
        assert routers[0].request("DELETE", f"/v1/projects/{project}")[0] == 204

    def _check_replicas(self, project: str) -> None:
        """Each node of the owner has the project, and no node of the other shard keeps a file of the slot."""
        expected = commits_of(self.processes.routers[0], project)
        for server in self.processes.shards[self.owner].servers:
            wait_for(partial(has_version, server, project, len(expected)))
            assert commits_of(server, project) == expected
        for server in self.processes.shards[1 - self.owner].servers:
            assert server.request("GET", f"/v1/projects/{project}")[0] == 421
            wait_for(partial(has_no_files, server, self.slot))

    def victims(self, party: Party) -> list[RunningServer]:
        source = self.processes.shards[self.owner]
        target = self.processes.shards[1 - self.owner]
        return {
            "command": [],
            "router": [self.processes.routers[1]],
            "source's leader": [source.leader()],
            "target's leader": [target.leader()],
            "source": source.servers,
            "target": target.servers,
        }[party]

    @contextmanager
    def move_command(self) -> Iterator[subprocess.Popen[str]]:
        arguments = ["shards", f"--url={self.processes.routers[1].url}", "move", self.slot, f"--to={1 - self.owner}"]
        command = [sys.executable, "-m", "sharelite", *arguments, "--wait=10m"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
            try:
                yield process
            finally:
                process.kill()

    def has_moved(self) -> bool:
        self.editors.raise_failure()
        time.sleep(0.3)  # the status asks all shards, which would slow down the move
        code, status = self.processes.routers[0].request("GET", "/v1/shards")
        if code != 200 or status["moves"] or not status["consistent"]:
            return False
        return self.slot in parse_slots(status["shards"][1 - self.owner]["slots"])

    def move(self, party: Party, steps: Sequence[str]) -> None:
        """Move the slot to the other shard, and kill `party` at a step."""
        print(f"killing the {party} at {steps}")
        victims = self.victims(party)
        with self.linearizable_project(), self.unaffected_by(victims) as unaffected:

            def kill() -> None:
                for pid in [victim.pid for victim in victims] or [command.pid]:
                    os.kill(pid, signal.SIGKILL)

            killed = self.processes.steps.at(steps, kill)
            with self.move_command() as command:
                assert killed.wait(MOVE_SECONDS), "the move has not reached this step"
                for victim in victims:
                    victim.kill()  # waits until it has ended
                self.editors.wait_for_edits(unaffected)
                if party in ("source", "target"):
                    self.processes.start()
                wait_for(self.has_moved, MOVE_SECONDS)  # otherwise without the killed process
                self.editors.wait_for_edits([editor for editor in self.editors.all if editor.router.alive])
                self.processes.start()
                output, _ = command.communicate(timeout=TIMEOUT)
                assert command.returncode == 0 or party == "command", output
            self.owner = 1 - self.owner
            self.editors.wait_for_edits()


def has_version(server: RunningServer, project: str, version: int) -> bool:
    status, answer = server.request("GET", f"/v1/projects/{project}")
    return status == 200 and answer["version"] == version


def has_no_files(server: RunningServer, slot: str) -> bool:
    return not [path for folder in ("projects", "arriving") for path in (server.data / folder).glob(f"{slot}*")]


@contextmanager
def scenario(folder: Path, kind: type[StandaloneShard | ClusterShard], staying: int) -> Iterator[Scenario]:
    with shard_processes(folder, kind) as processes:
        running = Scenario(processes, staying)
        with running.editors.running():
            yield running


def test_a_move_continues_after_either_shard_is_killed_in_its_pause(tmp_path: Path) -> None:  # K24, K29, K30
    with scenario(tmp_path, StandaloneShard, staying=1) as running:
        running.move("source", ("slots given up",))
        running.move("target", ("one project installed",))


@pytest.mark.long
@pytest.mark.parametrize("party", ["command", "router", "source's leader", "target's leader"])
def test_any_party_can_be_killed_at_any_step_of_a_move(tmp_path: Path, party: Party) -> None:  # K29, K30, K33
    with scenario(tmp_path, ClusterShard, staying=3) as running:
        for steps in STEPS:
            running.move(party, steps)


@pytest.mark.long
@pytest.mark.parametrize("party", ["source", "target"])
def test_a_standalone_shard_can_be_killed_at_any_step_of_a_move(tmp_path: Path, party: Party) -> None:  # K29, K30
    with scenario(tmp_path, StandaloneShard, staying=1) as running:
        for steps in STEPS:
            running.move(party, steps)


@pytest.mark.long
@pytest.mark.parametrize("party", ["source", "target"])
def test_all_nodes_of_a_shard_can_be_killed_at_once(tmp_path: Path, party: Party) -> None:  # K24, K30
    with scenario(tmp_path, ClusterShard, staying=3) as running:
        for steps in (("slots given up",), ("one project installed",), ("slots taken",)):
            running.move(party, steps)
