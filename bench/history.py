"""The history of a project: the cost of a fork, and of keeping every version."""

from __future__ import annotations

import random
import time
from pathlib import Path
from typing import Any

from tests.support.server_process import RunningServer

from .figure import Bench, Figure
from .snapshots import ROW, large, snapshot

#: Versions created; the cost of 1,000 is extrapolated from them.
VERSIONS = 20
#: Size of that project: large enough that a chunk is small compared to one hundredth of it.
PROJECT_MB = 200


def measure(bench: Bench) -> list[Figure]:
    with RunningServer(bench.data(), "--log-level", "WARNING") as server:
        project = large(server, PROJECT_MB)
        size = snapshot(server, project)["size"]
        chunks, log = _versions(server, project)
    with RunningServer(bench.data(), "--log-level", "WARNING") as server:
        origin = large(server, bench.megabytes)
        served = snapshot(server, origin)
        forks = [_fork(server, origin, number) for number in range(5)]
        opened = _seconds(server, "POST", f"/v1/projects/{forks[0][2]}/sql", {"statements": ["SELECT 1"]})
    gigabytes = served["size"] / 1e9
    return [
        Figure(f"fork a {gigabytes:.2g} GB project", "s", tuple(each[0] for each in forks), at_most=1),
        Figure("disk usage of an unopened fork", "MB", tuple(each[1] for each in forks), at_most=1),
        Figure("open a fork for the first time", "s", (opened,)),
        Figure(
            "snapshot storage, 1,000 versions that each change 1 %",
            "x database size",
            (1000 * chunks / size,),
            at_most=12,
        ),
        Figure("log storage, 1,000 versions that each change 1 %", "x database size", (1000 * log / size,)),
    ]


def _versions(server: RunningServer, project: str) -> tuple[float, float]:
    """Change one adjacent hundredth of the rows repeatedly, with a snapshot of each version.

    Returns the bytes per version by which chunks with manifests, and the log, grow.
    """
    rows = PROJECT_MB * 250
    rng = random.Random(1)
    before = _disk_usage(server, project)
    for number in range(VERSIONS):
        first = rng.randrange(rows - rows // 100)
        changed = [["u", "note", [f"n{n}"], {"text": f"{number} {ROW}"}] for n in range(first, first + rows // 100)]
        status, answer = server.request("POST", f"/v1/projects/{project}/mutations", {"changes": changed})
        assert status == 200, answer
        snapshot(server, project)
    after = _disk_usage(server, project)
    return (after[0] - before[0]) / VERSIONS, (after[1] - before[1]) / VERSIONS


def _fork(server: RunningServer, origin: str, number: int) -> tuple[float, float, str]:
    """Seconds and megabytes of disk that the fork took, and its id."""
    chunks = _size(server.data / "chunks")
    start = time.perf_counter()
    status, created = server.request("POST", "/v1/projects", {"name": f"fork {number}", "from": {"project": origin}})
    took = time.perf_counter() - start
    assert status == 201, created
    grown = _size(server.data / "chunks") - chunks + _size(server.data / "projects" / created["id"])
    return took, grown / 1e6, created["id"]


def _disk_usage(server: RunningServer, project: str) -> tuple[int, int]:
    """Bytes of chunks and manifests, and of the log."""
    folder = server.data / "projects" / project
    log = sum(path.stat().st_size for path in folder.glob("log.db*"))
    return _size(server.data / "chunks") + _size(folder / "snapshots"), log


def _size(folder: Path) -> int:
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())


def _seconds(server: RunningServer, method: str, path: str, body: Any) -> float:
    start = time.perf_counter()
    status, answer = server.request(method, path, body)
    assert status == 200, answer
    return time.perf_counter() - start
