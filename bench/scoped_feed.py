"""What commits cost while many different scopes are connected, and how long a scope takes to catch up.

Most figures are for the pass that filters commits, in this process. It reads rows only by key and by reference, so the
size of the project hardly matters. The figures of the whole server include threads and sockets.
"""

from __future__ import annotations

import json
import statistics
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import Any

import httpx
from websockets.sync.client import connect

from sharelite.common.model import Edit, EncodedCommit, GrantedRole, Mutation, Operation, Sql, Statement
from sharelite.processes.budget import ByteBudget, Reservation
from sharelite.project.readers import COMMITS_BYTES
from sharelite.schema.contract import Contract
from sharelite.schema.roles.scope import bind_scope
from sharelite.sync.log.project_log import read_commits
from sharelite.sync.scopes.commit_filter import PassRequest, filter_commits
from sharelite.sync.scopes.filter_index import FilterIndex
from tests.support.building_site import TEXT, reference, table
from tests.support.server_process import TIMEOUT, RunningServer
from tests.support.write_pipelines import databases, new_pipeline, run_batch, update

from .common import cpu_seconds
from .figure import Bench, Figure
from .raw import new_client

SCOPES = 500
ROWS = 10_000
COMMITS = 50
MISSED_COMMITS = 10_000
#: Each entry of the log has this many of the missed commits, as with several writers.
BATCH = 10
NUMBER = {"type": "number"}
CONTRACT = {
    "type": "object",
    "properties": {
        "element": table({"storey": TEXT, "parent": reference("element"), "x": NUMBER, "y": NUMBER, "name": TEXT})
    },
}
#: Each storey is one tree, with two children for each row.
INSERT_ROWS = f"""WITH RECURSIVE numbers(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers LIMIT {ROWS})
INSERT INTO element(id, storey, parent, x, y, name) SELECT 'e' || n, 'S' || (n % {SCOPES}),
  CASE WHEN n >= {SCOPES} THEN 'e' || ((n / {SCOPES} - 1) / 2 * {SCOPES} + n % {SCOPES}) END, n % {SCOPES}, n % 7, 'new'
FROM numbers"""
#: A leaf in the first storey.
CHANGED_ROW = f"e{ROWS - SCOPES}"

Selection = Callable[[int], Any]
#: Each number gives another condition. The gate is for 500 of them, in microseconds.
SELECTIONS: dict[str, tuple[Selection, int]] = {
    "values": (lambda number: {"storey": f"S{number}"}, 200),
    "boxes": (lambda number: {"x": {"min": number, "max": number + 0.5}, "y": {"min": 0, "max": 9}}, 3000),
    "subtrees": (lambda number: [{"id": f"e{number}"}, {"parent": "$readable"}], 7000),
    "all see the row": (lambda number: {"storey": ["S0", f"S{number}"]}, 1000),
}
BY_VALUE = SELECTIONS["values"][0]
BY_SUBTREE = SELECTIONS["subtrees"][0]


class FilteredProject:
    """A project on a pipeline in this process."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        folder.mkdir()
        self._pipeline = stack.enter_context(closing(new_pipeline(folder, CONTRACT)))
        self._data = stack.enter_context(closing(databases(folder).data("read")))
        self._log = stack.enter_context(closing(databases(folder).log_reader()))
        self._contract = Contract.parse(CONTRACT)
        self._edits = 0
        self.sql(INSERT_ROWS)

    def index(self, selection: Selection, count: int) -> FilterIndex:
        selections = [json.dumps({"element": selection(number)}) for number in range(count)]
        scopes = [bind_scope(self._contract, GrantedRole("editor"), "ada", only) for only in selections]
        index = FilterIndex(self._contract)
        index.set_scopes({scope.digest: scope for scope in scopes})
        return index

    def sql(self, text: str) -> Sequence[EncodedCommit]:
        return run_batch(self._pipeline, [Mutation("ada", Sql((Statement(text),)))]).commits

    def rename(self, *commits: Sequence[str]) -> Sequence[EncodedCommit]:
        """Each argument has the ids of the rows that one commit changes."""
        self._edits += 1
        edit: Callable[[str], Operation] = partial(update, "element", name=f"name {self._edits}")
        return run_batch(self._pipeline, [Mutation("ada", Edit(tuple(map(edit, ids)))) for ids in commits]).commits

    def pass_seconds(self, index: FilterIndex, count: int, recent: Sequence[EncodedCommit] = ()) -> float:
        """Processor time for the last `count` commits."""
        version = self._pipeline.position.version
        memory = Reservation(ByteBudget("memory", 1 << 30, 1 << 30), "")
        read = partial(read_commits, self._log, max_bytes=COMMITS_BYTES)
        start = time.thread_time()
        result = filter_commits(PassRequest(index, version - count, version, "", recent), memory, self._data, read)
        seconds = time.thread_time() - start
        assert result.changes and not result.first_cursor and not result.first_cursors
        return seconds

    def commit_seconds(self, index: FilterIndex, ids: Sequence[str], commits: int) -> float:
        return statistics.median(self.pass_seconds(index, 1, self.rename(ids)) for _ in range(commits))


def measure(bench: Bench) -> list[Figure]:
    with ExitStack() as stack:
        figures = measure_passes(FilteredProject(bench.data(), stack), range(bench.runs))
    return [*figures, *measure_server(bench)]


def measure_passes(project: FilteredProject, runs: range) -> list[Figure]:
    figures = []
    for kind, (selection, gate) in SELECTIONS.items():
        for count in (1, 50, SCOPES):
            index = project.index(selection, count)
            measured = tuple(1e6 * project.commit_seconds(index, [CHANGED_ROW], COMMITS) for _ in runs)
            name = f"filter a commit of one row for {count} scopes: {kind}"
            figures.append(Figure(name, "µs of CPU time", measured, at_most=gate if count == SCOPES else None))
    for count in (1, 50, SCOPES):
        index = project.index(BY_VALUE, count)
        measured = tuple(1e3 * project.commit_seconds(index, [f"e{n}" for n in range(1000)], 1) for _ in runs)
        figures.append(
            Figure(f"filter a commit of 1,000 rows for {count} scopes", "ms of CPU time", measured, at_most=100)
        )
    for first in range(0, MISSED_COMMITS, BATCH):
        project.rename(*[[f"e{number % ROWS}"] for number in range(first, first + BATCH)])
    index = project.index(lambda _: {"storey": [f"S{number}" for number in range(SCOPES // 10)]}, 1)
    measured = tuple(project.pass_seconds(index, MISSED_COMMITS) for _ in runs)
    figures.append(Figure(f"catch up over {MISSED_COMMITS:,} commits", "s of CPU time", measured, at_most=0.5))
    project.sql("UPDATE element SET parent='e1' WHERE parent IS NULL AND id NOT IN ('e0', 'e1')")
    moved = project.sql("UPDATE element SET parent='e0' WHERE id='e1'")
    measured = tuple(project.pass_seconds(project.index(BY_SUBTREE, 1), 1, moved) for _ in runs)
    return [*figures, Figure(f"a subtree of {ROWS:,} rows enters a scope", "s of CPU time", measured, at_most=1.5)]


def measure_server(bench: Bench) -> list[Figure]:
    with (
        RunningServer(bench.data(), "--log-level", "WARNING") as server,
        httpx.Client(base_url=f"{server.url}/v1/projects/", timeout=TIMEOUT) as http,
        ExitStack() as sockets,
    ):
        project = server.create("scopes", CONTRACT)
        http.post(f"{project}/sql", json={"statements": [INSERT_ROWS]}).raise_for_status()
        costs = []
        for numbers in (range(0), range(1), range(1, SCOPES)):
            for number in numbers:
                only = {"element": BY_VALUE(number)}
                loaded = http.head(f"{project}/db", params={"only": json.dumps(only)}).headers["sharelite-loaded"]
                address = f"ws://127.0.0.1:{server.port}/v1/projects/{project}/live"
                socket = sockets.enter_context(connect(address, max_queue=None, ping_interval=None))
                hello = {"type": "hello", "protocol": 1, "client": new_client(), "only": only, "loaded": loaded}
                socket.send(json.dumps(hello))
                assert "scope" in json.loads(socket.recv(TIMEOUT))
            costs.append([server_microseconds(server, http, project) for _ in range(bench.runs)])
    without, one, many = costs
    unit = "µs of CPU time"
    return [
        Figure("commit over HTTP without scopes", unit, tuple(without)),
        Figure("commit with one scope connected, more than without", unit, tuple(map(float.__sub__, one, without))),
        Figure(
            f"commit with {SCOPES} scopes connected, more than with one",
            unit,
            tuple(map(float.__sub__, many, one)),
            200,
        ),
    ]


def server_microseconds(server: RunningServer, http: httpx.Client, project: str) -> float:
    commits = 10 * COMMITS
    before = cpu_seconds(server.pid)
    for _ in range(commits):
        changes = [["u", "element", [CHANGED_ROW], {"name": new_client()}]]
        http.post(f"{project}/mutations", json={"changes": changes}).raise_for_status()
    return 1e6 * (cpu_seconds(server.pid) - before) / commits
