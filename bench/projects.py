"""Many projects on a node: the cost of idle ones, and the time to open one."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor

from tests.support.server_process import RunningServer

from . import common
from .figure import Bench, Figure
from .raw import new_client

#: Clients that create projects in parallel.
PARALLEL = 16
#: Projects that are used once each before the node is measured.
USED = 2_000
IDLE_SECONDS = 1.0
ROWS = 10_000
TEXT = "x" * 900
PUSH_ROWS = 500


def measure(bench: Bench) -> list[Figure]:
    return [*many(bench), *cold(bench)]


def many(bench: Bench) -> list[Figure]:
    """The node after a start, a listing, and after some projects were used and closed again."""
    with RunningServer(bench.data()) as server:
        server.request("GET", "/v1/projects")
        empty = common.memory_kib(server.pid)
    options = ("--limit", f"idle_seconds={IDLE_SECONDS}", "--limit", "open_projects=200", "--log-level", "WARNING")
    with RunningServer(bench.data(), *options) as server, ThreadPoolExecutor(PARALLEL) as pool:
        start = time.perf_counter()
        names = [f"project {n}" for n in range(bench.projects)]
        created = list(pool.map(lambda name: server.create(name, common.contract(10)), names))
        create_seconds = time.perf_counter() - start
        server.stop()
        start = time.perf_counter()
        server.start()
        start_seconds = time.perf_counter() - start
        list_seconds = min(request_seconds(server, "/v1/projects") for _ in range(3))
        after_a_list = common.memory_kib(server.pid) - empty
        list(pool.map(lambda project: request_seconds(server, f"/v1/projects/{project}/commits"), created[:USED]))
        while 'sharelite_projects{state="open"} 0.0' not in common.download(server, "/metrics").decode():
            time.sleep(0.2)
        time.sleep(3 * IDLE_SECONDS)  # Memory is released after the last project is closed.
        used = common.memory_kib(server.pid) - empty
    many = f"{bench.projects:,} idle projects"
    return [
        Figure(f"{many}: extra memory", "MiB", (after_a_list / 1024,), at_most=100),
        Figure(f"{many}: extra memory after using {USED:,} of them", "MiB", (used / 1024,), at_most=100),
        Figure(f"{many}: server startup", "s", (start_seconds,)),
        Figure(f"{many}: list the first page", "ms", (1000 * list_seconds,)),
        Figure(f"create projects, {PARALLEL} in parallel", "projects/s", (bench.projects / create_seconds,)),
    ]


def cold(bench: Bench) -> list[Figure]:
    """The first request for a 10 MB project, after a start and after the project was closed as idle."""
    with RunningServer(bench.data(), "--limit", "idle_seconds=0.2") as server:
        project = server.create("ten", ten_megabytes())
        client = new_client()
        for counter in range(ROWS // PUSH_ROWS):
            first = counter * PUSH_ROWS
            rows = [["i", "item", [f"r{n}"], {"text": f"{TEXT}{n}"}] for n in range(first, first + PUSH_ROWS)]
            body = {"id": [client, counter + 1], "changes": rows}
            assert server.request("POST", f"/v1/projects/{project}/mutations", body)[0] == 200
        address = f"/v1/projects/{project}/commits?after={ROWS // PUSH_ROWS + 1}"
        started = [seconds_after_restart(server, address) for _ in range(max(bench.runs, 5))]
        closed = [seconds_after_close(server, address) for _ in range(max(bench.runs, 5))]
        size = server.request("GET", f"/v1/projects/{project}")[1]["size"]
    ten = f"a {size / 1e6:.0f} MB project"
    return [
        Figure(f"open {ten} after a restart", "ms", tuple(1000 * seconds for seconds in started), at_most=100),
        Figure(f"reopen {ten} that was closed as idle", "ms", tuple(1000 * seconds for seconds in closed), at_most=100),
    ]


def ten_megabytes() -> object:
    text = {"id": {"type": "string"}, "text": {"type": "string"}}
    items = {"type": "object", "required": ["id"], "properties": text, "additionalProperties": False}
    return {"type": "object", "properties": {"item": {"type": "array", "items": items}}}


def seconds_after_restart(server: RunningServer, address: str) -> float:
    server.stop()
    server.start()
    request_seconds(server, "/v1/projects")
    return request_seconds(server, address)


def seconds_after_close(server: RunningServer, address: str) -> float:
    while 'sharelite_projects{state="open"} 0.0' not in common.download(server, "/metrics").decode():
        time.sleep(0.05)
    return request_seconds(server, address)


def request_seconds(server: RunningServer, address: str) -> float:
    """Seconds until the whole response has arrived."""
    start = time.perf_counter()
    common.download(server, address)
    return time.perf_counter() - start
