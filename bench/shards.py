"""Two shards behind a router, compared with one server by turns; and moves of a slot between them."""

from __future__ import annotations

import asyncio
import itertools
import os
import select
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

import msgspec
import uvloop

from sharelite.common.slots import slot_of_id, slot_of_workspace
from sharelite.shards.shard_status import ShardsStatus, owners
from tests.support.server_process import TIMEOUT, RunningServer
from tests.support.server_thread import NOTES

from . import common, sql_http
from .fanout import AUDIENCE, open_broadcast
from .figure import Bench, Figure
from .throughput import PROJECTS, Writer, open_writers

EDITOR = Path(__file__).with_name("steady_editor.mjs")
#: Rounds in one run, and the edits of each project in one round.
ROUNDS = 3
EDITS = 50
LARGE_MB = 100
SMALL_PROJECTS = 50
MOVE_SECONDS = 600.0
POLL_SECONDS = 0.2


class Round(NamedTuple):
    """`cost`: microseconds of all processes for one edit; `router`: of the first process. `generator`: the share of a
    core that this process used."""

    rate: float
    cost: float
    router: float
    generator: float


def measure(bench: Bench) -> list[Figure]:
    with RunningServer(bench.data(), "--shards", "2") as sharded:
        with RunningServer(bench.data()) as single:
            edits = edit_figures(bench, single, sharded)
        return [*edits, *router_figures(bench, sharded), *move_figures(bench, sharded)]


def edit_figures(bench: Bench, single: RunningServer, sharded: RunningServer) -> list[Figure]:
    """Each project is in a workspace of its own, and each shard has half of them."""
    owner = owners(status(sharded))
    workspaces: list[str] = []
    for shard in (0, 1):
        names = (f"team-{number}" for number in itertools.count())
        workspaces += itertools.islice(
            (name for name in names if owner[slot_of_workspace(name)] == shard), PROJECTS // 2
        )
    projects = {
        server: [common.project(server, "edit", workspace=workspace) for workspace in workspaces]
        for server in (single, sharded)
    }
    one, two = zip(*uvloop.run(edit_by_turns(projects, ROUNDS * bench.runs)), strict=True)
    name = f"edit, one in flight in each of {PROJECTS} workspaces"
    costs, single_costs = (tuple(each.cost for each in rounds) for rounds in (two, one))
    rates, single_rates = (tuple(each.rate for each in rounds) for rounds in (two, one))
    return [
        Figure(f"{name}, one server", "µs of CPU time", single_costs),
        Figure(f"{name}, one server", "commits/s", single_rates),
        Figure(f"{name}, two shards and their router", "x the CPU time", common.ratios(costs, single_costs), 1.15),
        Figure(f"{name}, two shards and their router", "x the rate", common.ratios(rates, single_rates), at_least=1.4),
        Figure("CPU usage of the load generator", "% of a core", tuple(100 * each.generator for each in two)),
        Figure("router: an edit", "µs of CPU time", tuple(each.router for each in two)),
    ]


async def edit_by_turns(projects: dict[RunningServer, list[str]], rounds: int) -> list[list[Round]]:
    writers = {server: [(await open_writers(server, id, 1))[0] for id in ids] for server, ids in projects.items()}
    _warm_up, *measured = [[await edit_round(*each) for each in writers.items()] for _ in range(rounds + 1)]
    for writer in itertools.chain(*writers.values()):
        writer.wire.hang_up()
    return measured


async def edit_round(server: RunningServer, writers: Sequence[Writer]) -> Round:
    cost = common.cpu_seconds_with_children(server.pid)
    router = common.cpu_seconds(server.pid)
    generator = time.process_time()
    start = time.perf_counter()
    await asyncio.gather(*[writer.one_by_one(EDITS) for writer in writers])
    seconds = time.perf_counter() - start
    generator = time.process_time() - generator
    router = common.cpu_seconds(server.pid) - router
    cost = common.cpu_seconds_with_children(server.pid) - cost
    edits = EDITS * len(writers)
    return Round(edits / seconds, 1e6 * cost / edits, 1e6 * router / edits, generator / seconds)


def router_figures(bench: Bench, sharded: RunningServer) -> list[Figure]:
    """The router runs in the process that starts the shards."""
    address = sql_http.Address(sharded.port, f"/v1/projects/{common.project(sharded, 'http')}/sql", sharded.pid)
    inserts = [sql_http.load(address, bench.seconds / ROUNDS).cost for _ in range(bench.runs)]
    messages = uvloop.run(message_costs(sharded, bench.runs))
    return [
        Figure(f"router: an insert over one of {sql_http.CONNECTIONS} HTTP connections", "µs of CPU time", (*inserts,)),
        Figure(f"router: a message to one of {AUDIENCE} subscribers", "µs of CPU time", (*messages,)),
    ]


async def message_costs(sharded: RunningServer, runs: int) -> list[float]:
    broadcast = await open_broadcast(sharded, common.project(sharded, "fan-out"))
    costs = [await common.cpu_microseconds(sharded.pid, partial(broadcast.send, EDITS)) for _ in range(runs)]
    broadcast.hang_up()
    return costs


def move_figures(bench: Bench, sharded: RunningServer) -> list[Figure]:
    """Each run moves the slot to the other shard."""
    used = {slot for slot, size in status(sharded).sizes.items() if size.projects}
    names = (f"moving-{number}" for number in itertools.count())
    large = next(name for name in names if slot_of_workspace(name) not in used)
    small = next(name for name in names if slot_of_workspace(name) not in {*used, slot_of_workspace(large)})
    project = common.filled_project(sharded, large, {"contract": NOTES}, [["i", "note", ["first"], {}]])
    for part in range(LARGE_MB):
        rows = [["i", "note", [f"{part}-{row}"], {"text": os.urandom(500).hex()}] for row in range(1000)]
        common.mutate(sharded, project, rows)
    rates = []
    pauses = []
    with steady_editor(sharded, project) as longest_gap:
        for _ in range(bench.runs):
            longest_gap()
            rates.append(LARGE_MB / move_seconds(sharded, slot_of_id(project)))
            pauses.append(longest_gap())
    for number in range(SMALL_PROJECTS):
        common.project(sharded, f"small {number}", workspace=small)
    counts = [SMALL_PROJECTS / move_seconds(sharded, slot_of_workspace(small)) for _ in range(bench.runs)]
    return [
        Figure(f"move a project of {LARGE_MB} MB: an editor's longest pause", "s", tuple(pauses), at_most=2),
        Figure(f"move a project of {LARGE_MB} MB", "MB of rows/s", tuple(rates)),
        Figure(f"move a slot with {SMALL_PROJECTS} small projects", "projects/s", tuple(counts)),
    ]


@contextmanager
def steady_editor(server: RunningServer, project: str) -> Iterator[Callable[[], float]]:
    """The function returns the longest gap between the editor's acknowledgements since its last call, in seconds."""
    command = ["node", str(EDITOR), server.url, project]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as editor:

        def longest_gap() -> float:
            assert editor.stdin is not None and editor.stdout is not None
            editor.stdin.write(b"\n")
            assert select.select([editor.stdout], [], [], TIMEOUT)[0], "the editor stays offline"
            return float(editor.stdout.readline())

        try:
            yield longest_gap
        finally:
            editor.kill()


def move_seconds(sharded: RunningServer, slot: str) -> float:
    """The time until the slot is on the other shard, and the former one has deleted its files."""
    target = 1 - owners(status(sharded))[slot]
    start = time.perf_counter()
    code, answer = sharded.request("POST", "/v1/shards/moves", {"slots": slot, "to": target})
    assert code < 300, answer
    while (found := status(sharded)).moves or owners(found).get(slot) != target:
        assert time.perf_counter() - start < MOVE_SECONDS, found.moves
        time.sleep(POLL_SECONDS)
    return time.perf_counter() - start


def status(sharded: RunningServer) -> ShardsStatus:
    return msgspec.json.decode(common.download(sharded, "/v1/shards"), type=ShardsStatus)
