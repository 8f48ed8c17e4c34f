"""The inputs of docs/capacity.md: what people cost who edit small projects with the demo's contract.

They act at random times and do not wait for each other. So an edit also pays for the checkpoints and snapshots that
follow it, which a benchmark at full speed spreads over thousands of edits.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import random
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import NamedTuple

import uvloop

from sharelite.cli.demo_projects import CONTRACT, CONTRACT_FILE
from sharelite.config import SnapshotPolicy
from tests.support.cluster_processes import cluster_processes
from tests.support.server_process import ROOT, TIMEOUT, RunningServer

from . import common
from .cpu_speed import relative_speed
from .figure import Bench, Figure, quantile
from .raw import AsyncWebSocket, BlockingWebSocket, connect, new_client, push, text_frame

EDITORS_PER_PROJECT = 3
PROJECTS_PER_WORKSPACE = 2
#: A phase lasts this many times `--seconds`. By default, that is the interval of the server's pings.
PHASE_FACTOR = 4
#: Snapshots follow edits within this time.
SETTLE_SECONDS = SnapshotPolicy().quiet_seconds + 2
LOG_EDITS = 2_000
ANNOTATION = {"name": "Crack in the parapet", "position.x": 6, "position.y": -9.2, "position.z": 4.5}
PRESENCE = {"name": "Ben Franklin", "color": "#f0616d", "selection": ["a17"], "camera": [120.25, -80.5, 45.75]}
values = itertools.count(100)


class Usage(NamedTuple):
    """Processor seconds: of the main process (server, leader or router), and of all processes."""

    main: float
    total: float

    def minus(self, other: Usage) -> Usage:
        return Usage(self.main - other.main, self.total - other.total)

    def per(self, count: float) -> Usage:
        return Usage(self.main / count, self.total / count)


def measure(bench: Bench) -> list[Figure]:
    figures = []
    speeds = [relative_speed(time.process_time)]
    for part in (server_figures, cluster_figures, router_figures, log_figures):
        figures += part(bench)
        speeds.append(relative_speed(time.process_time))
    return [Figure("speed of a core during these benchmarks", "x usual", tuple(speeds)), *figures]


def server_figures(bench: Bench) -> list[Figure]:
    with RunningServer(bench.data()) as server:
        projects = create_sites(server, bench.editors // EDITORS_PER_PROJECT)
        time.sleep(SETTLE_SECONDS)
        server.stop()
        closed = Figure("disk space of a closed project", "KiB", (disk_bytes(server.data) / len(projects) / 1024,))
        server.start()
        return [*uvloop.run(single_server(server, projects, PHASE_FACTOR * bench.seconds)), closed]


def cluster_figures(bench: Bench) -> list[Figure]:
    """With fewer editors, because all three nodes share this machine. As through a router, they use the leader."""

    async def run() -> list[Figure]:
        editors = await join(leader, projects)
        figures = await activity_figures("cluster", nodes, editors, PHASE_FACTOR * bench.seconds)
        hang_up(editors)
        return figures

    folder = bench.data()
    folder.mkdir()
    with cluster_processes(folder) as cluster:
        leader = cluster.leader()
        nodes = sorted(cluster.running(), key=lambda node: node is not leader)
        projects = create_sites(leader, bench.editors // EDITORS_PER_PROJECT // len(nodes))
        figures = uvloop.run(run())
        assert cluster.leader() is leader, "the leader changed during the run"
    return figures


def router_figures(bench: Bench) -> list[Figure]:
    async def run() -> Usage:
        editors = await join(sharded, create_sites(sharded, bench.editors // EDITORS_PER_PROJECT))
        cost = await act([sharded], editors, PHASE_FACTOR * bench.seconds, EDITING, POINTING)
        hang_up(editors)
        return cost

    with RunningServer(bench.data(), "--shards", "2") as sharded:
        return [Figure("router: a working editor, per second", "µs of CPU time", (1e6 * uvloop.run(run()).main,))]


def create_sites(server: RunningServer, count: int) -> list[str]:
    server.request("PUT", f"/v1/contracts/{CONTRACT}", (ROOT / "contracts" / CONTRACT_FILE).read_bytes())
    rows = [["i", "annotation", [f"a{number}"], ANNOTATION] for number in range(common.ROWS)]
    workspaces = [f"team-{number // PROJECTS_PER_WORKSPACE}" for number in range(count)]
    return [common.filled_project(server, workspace, {"contract": CONTRACT}, rows) for workspace in workspaces]


async def single_server(server: RunningServer, projects: Sequence[str], seconds: float) -> list[Figure]:
    first, *others = projects
    editors = await join(server, [first])  # This loads the contract and starts the child processes.
    kib = common.memory_kib(server.pid)
    disk = disk_bytes(server.data)
    before = usage([server])
    editors += await join(server, others)
    joining = usage([server]).minus(before).per(len(others) * EDITORS_PER_PROJECT)
    figures = await activity_figures("one server", [server], editors, seconds)
    grown_kib = (common.memory_kib(server.pid) - kib) / len(others)
    grown_disk = (disk_bytes(server.data) - disk) / len(others)
    hang_up(editors)
    return [
        *figures,
        Figure("one server: an editor joins, main process", "µs of CPU time", (1e6 * joining.main,)),
        Figure(f"memory of an open project with {EDITORS_PER_PROJECT} editors", "KiB", (grown_kib,)),
        Figure("extra disk space of an open project", "KiB", (grown_disk / 1024,)),
    ]


async def join(server: RunningServer, projects: Sequence[str]) -> list[Editor]:
    """Each editor downloads the project and connects."""
    editors = []
    for project in projects:
        for _ in range(EDITORS_PER_PROJECT):
            await asyncio.to_thread(common.download, server, f"/v1/projects/{project}/db")
            client = new_client()
            editors.append(Editor(await connect(server.port, project, client), client))
    return editors


def hang_up(editors: Sequence[Editor]) -> None:
    for editor in editors:
        editor.ws.hang_up()


async def activity_figures(
    kind: str, nodes: Sequence[RunningServer], editors: Sequence[Editor], seconds: float
) -> list[Figure]:
    """Measure each activity alone, and then both together. The first node is the leader."""
    phase = partial(act, nodes, editors)
    await phase(SETTLE_SECONDS)
    idle = await phase(seconds)
    presence = (await phase(seconds, POINTING)).minus(idle).per(POINTING.rate)
    await phase(SETTLE_SECONDS, EDITING)
    edit = (await phase(seconds, EDITING)).minus(idle).per(EDITING.rate)
    for editor in editors:
        editor.latencies.clear()
    both = await phase(seconds, EDITING, POINTING)
    latencies = [latency for editor in editors for latency in editor.latencies]
    name = f"{kind}: {len(editors):,} working editors"
    return [
        *cost_figures(f"{kind}: an idle editor, per second", idle),
        *cost_figures(f"{kind}: a presence update", presence),
        *cost_figures(f"{kind}: an edit", edit),
        Figure(f"{name}, main process", "% of a core", (100 * both.main * len(editors),)),
        Figure(f"{name}, commit latency, p50", "ms", (1000 * quantile(latencies, 0.5),)),
        # An overloaded server batches its work, so that the costs above would be too low.
        Figure(f"{name}, commit latency, p99", "ms", (1000 * quantile(latencies, 0.99),), at_most=250),
    ]


async def act(
    nodes: Sequence[RunningServer], editors: Sequence[Editor], seconds: float, *activities: Activity
) -> Usage:
    """Returns the usage for one editor and second."""
    before = usage(nodes)
    await asyncio.gather(asyncio.sleep(seconds), *[repeat(each, editors, seconds) for each in activities])
    async with asyncio.timeout(TIMEOUT):
        while any(editor.unanswered for editor in editors):
            await asyncio.sleep(0.01)
    return usage(nodes).minus(before).per(len(editors) * seconds)


async def repeat(activity: Activity, editors: Sequence[Editor], seconds: float) -> None:
    start = time.perf_counter()
    for offset in sorted(random.uniform(0, seconds) for _ in range(round(activity.rate * len(editors) * seconds))):
        if (wait := start + offset - time.perf_counter()) > 0:
            await asyncio.sleep(wait)
        activity.action(random.choice(editors))


class Editor:
    def __init__(self, ws: AsyncWebSocket, client: str) -> None:
        self.ws = ws
        #: The sending times of edits without a commit, oldest first.
        self.unanswered: list[float] = []
        self.latencies: list[float] = []
        self._client = client
        self._mine = f'"id":["{client}",'.encode()
        self._counters = itertools.count(1)
        ws.on_message = self._received

    def edit(self) -> None:
        self.unanswered.append(time.perf_counter())
        self.ws.transport.write(push(self._client, next(self._counters), move_annotation()))

    def point(self) -> None:
        state = {**PRESENCE, "pointer": [next(values), 20.5, 3.25]}
        self.ws.transport.write(text_frame(json.dumps({"type": "presence", "state": state}).encode()))

    def _received(self, message: bytes) -> None:
        assert message.startswith((b'{"type":"presence"', b'{"type":"commits"')), message
        for _ in range(message.count(self._mine)):
            self.latencies.append(time.perf_counter() - self.unanswered.pop(0))


class Activity(NamedTuple):
    """`rate`: how often one editor does it in a second, on average."""

    action: Callable[[Editor], None]
    rate: float


EDITING = Activity(Editor.edit, 0.1)
POINTING = Activity(Editor.point, 2.5)


def move_annotation() -> str:
    value = next(values)
    return json.dumps([["u", "annotation", [f"a{value % common.ROWS}"], {"position.x": value / 1000}]])


def usage(nodes: Sequence[RunningServer]) -> Usage:
    return Usage(common.cpu_seconds(nodes[0].pid), sum(common.cpu_seconds_with_children(node.pid) for node in nodes))


def cost_figures(name: str, cost: Usage) -> list[Figure]:
    return [
        Figure(f"{name}, main process", "µs of CPU time", (1e6 * cost.main,)),
        Figure(f"{name}, all processes", "µs of CPU time", (1e6 * cost.total,)),
    ]


def log_figures(bench: Bench) -> list[Figure]:
    """The growth of the log for one edit that shares no batch."""
    with RunningServer(bench.data()) as server:
        [project] = create_sites(server, 1)
        log = server.data / "projects" / project / "log.db"
        server.stop()
        before = log.stat().st_size
        server.start()
        client = new_client()
        with closing(BlockingWebSocket(server.port, project, client)) as ws:
            for counter in range(1, LOG_EDITS + 1):
                ws.send(push(client, counter, move_annotation()))
                assert ws.receive().startswith(b'{"type":"commits"')
    return [Figure("disk space of an edit", "bytes", ((log.stat().st_size - before) / LOG_EDITS,))]


def disk_bytes(folder: Path) -> int:
    """Allocated blocks, as `du` counts them."""
    return sum(path.stat().st_blocks * 512 for path in folder.rglob("*"))
