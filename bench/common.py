"""Common setup of the figures: contracts with n columns, filled projects, memory and processor time of a process."""

from __future__ import annotations

import json
import os
import subprocess
import time
import urllib.request
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from sharelite.common.names import DEFAULT_WORKSPACE
from tests.support.server_process import RunningServer

from .raw import new_client

ROWS = 100


def contract(columns: int) -> dict[str, Any]:
    """One table `item` with a text key and `columns` columns in all."""
    properties: dict[str, Any] = {"id": {"type": "string"}}
    properties |= {f"c{n}": {"type": "integer"} for n in range(columns - 1)}
    items = {"type": "object", "required": ["id"], "properties": properties, "additionalProperties": False}
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "type": "object",
        "properties": {"item": {"type": "array", "items": items}},
    }


def project(server: RunningServer, name: str, columns: int = 10, workspace: str = DEFAULT_WORKSPACE) -> str:
    """Create a project whose table has 100 rows, r0 to r99, with every column filled."""
    rows = [["i", "item", [f"r{n}"], {f"c{c}": 0 for c in range(columns - 1)}] for n in range(ROWS)]
    return filled_project(server, workspace, {"name": name, "contract": contract(columns)}, rows)


def filled_project(server: RunningServer, workspace: str, settings: object, changes: object) -> str:
    # The short path also works with the commits before workspaces, which `bench.compare` may start.
    path = "/v1/projects" if workspace == DEFAULT_WORKSPACE else f"/v1/workspaces/{workspace}/projects"
    status, answer = server.request("POST", path, settings)
    assert status == 201, answer
    mutate(server, answer["id"], changes)
    return str(answer["id"])


def mutate(server: RunningServer, project: str, changes: object) -> None:
    body = {"id": [new_client(), 1], "changes": changes}
    status, answer = server.request("POST", f"/v1/projects/{project}/mutations", body)
    assert status == 200, answer


def memory_kib(pid: int) -> int:
    """Resident memory of a process."""
    return int(subprocess.run(["ps", "-o", "rss=", "-p", str(pid)], capture_output=True, check=True).stdout)


def cpu_seconds(pid: int) -> float:
    """Processor time of a process on Linux. The clock id is what `clock_getcpuclockid` returns."""
    return time.clock_gettime(~pid << 3 | 2)


def cpu_seconds_with_children(pid: int) -> float:
    """Processor time of a process and of its descendants, including those that have ended."""
    ended_ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[13:15]  # cutime and cstime
    seconds = cpu_seconds(pid) + sum(map(int, ended_ticks)) / os.sysconf("SC_CLK_TCK")
    for child in children(pid):
        with suppress(OSError):  # it has just ended
            seconds += cpu_seconds_with_children(child)
    return seconds


def children(pid: int) -> list[int]:
    return [int(child) for child in subprocess.run(["pgrep", "-P", str(pid)], capture_output=True).stdout.split()]


async def cpu_microseconds(pid: int, work: Callable[[], Awaitable[int]]) -> float:
    """The processor time of a process for one operation of `work`, which returns their number."""
    before = cpu_seconds(pid)
    count = await work()
    return 1e6 * (cpu_seconds(pid) - before) / count


def ratios(values: Sequence[float], baselines: Sequence[float]) -> tuple[float, ...]:
    return tuple(value / baseline for value, baseline in zip(values, baselines, strict=True))


def download(server: RunningServer, path: str) -> bytes:
    with urllib.request.urlopen(server.url + path, timeout=60) as answer:
        body: bytes = answer.read()
        return body


def set_value(row: int, column: int, value: int) -> str:
    """An update of one property, as JSON text."""
    return json.dumps([["u", "item", [f"r{row % ROWS}"], {f"c{column}": value}]], separators=(",", ":"))
