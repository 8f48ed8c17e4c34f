"""Import and export of PROJ's database and of a 200 MB file, with the memory that they take."""

from __future__ import annotations

import asyncio
import io
import os
import random
import time
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import apsw
import httpx
import pyproj

from sharelite.transfer import transfer_worker
from tests.support.import_export import TIMEOUT, upload
from tests.support.server_process import RunningServer

from .figure import Bench, Figure
from .snapshots import CONTRACT

MB = 1e6
SIZE = 200 * MB
FORMATS = ("db", "sql", "json", "csv")
KINDS = ("box", "line", "label", "sphere")


def measure(bench: Bench) -> list[Figure]:
    proj = Path(pyproj.datadir.get_data_dir()) / "proj.db"
    big = large(bench.folder / "large.db")
    with RunningServer(bench.data()) as server, httpx.Client(base_url=server.url, timeout=TIMEOUT) as http:
        small_imports = tuple(import_file(http, proj.read_bytes(), f"proj {run}")[1] for run in range(bench.runs))
        project, _ = import_file(http, big.read_bytes(), "large")
        exports = {
            format_name: [export_rate(http, project, format_name) for _ in range(bench.runs)] for format_name in FORMATS
        }
        log = create_history(http)
        logs = [export_rate(http, log, "ndjson") for _ in range(bench.runs)]
    reads = [asyncio.run(read(big, bench.folder / f"base-{run}.db")) for run in range(bench.runs)]
    size = big.stat().st_size / MB
    return [
        Figure("import proj.db (9 MB), including the upload", "s", small_imports, at_most=10),
        Figure(f"import a {size:,.0f} MB database", "MB/s", tuple(size / each[0] for each in reads), at_least=15),
        Figure("peak memory of that import", "MiB", tuple(each[1] for each in reads), at_most=512),
        Figure("export as a database", "MB/s", tuple(exports["db"]), at_least=50),
        Figure("export as SQL text", "MB/s", tuple(exports["sql"]), at_least=50),
        Figure("export as a JSON tree", "MB/s", tuple(exports["json"]), at_least=50),
        Figure("export as CSV, uncompressed size", "MB/s", tuple(exports["csv"]), at_least=50),
        Figure("export a 100 MB log as NDJSON", "MB/s", tuple(logs), at_least=50),
    ]


def large(path: Path) -> Path:
    """A typical scene: many narrow rows with texts and numbers, and some documents with pictures."""
    connection = apsw.Connection(str(path))
    connection.execute("PRAGMA journal_mode=OFF").fetchall()
    connection.execute(
        "CREATE TABLE node(id INTEGER PRIMARY KEY, parent INTEGER, name TEXT NOT NULL, kind VARCHAR(20), x REAL, "
        "y REAL, z REAL, color TEXT, width FLOAT, visible BOOLEAN, note TEXT, changed DATETIME);"
        "CREATE INDEX by_parent ON node(parent); CREATE TABLE document(id TEXT PRIMARY KEY, body TEXT, picture BLOB)"
    )
    with connection:
        connection.executemany("INSERT INTO node VALUES(?,?,?,?,?,?,?,?,?,?,?,?)", nodes(780_000))
        connection.executemany("INSERT INTO document VALUES(?,?,?)", documents(13_000))
    connection.close()
    return path


def nodes(count: int) -> Iterator[tuple[Any, ...]]:
    rng = random.Random(1)
    for id in range(1, count):
        at = rng.random() * 1000, rng.random() * 1000, rng.random() * 10
        color = f"#{rng.randrange(1 << 24):06x}"
        note = "some longer note about this thing " * rng.randrange(4)
        yield (
            id,
            id // 10 or None,
            f"node {id} of the scene",
            rng.choice(KINDS),
            *at,
            color,
            2.5,
            1,
            note,
            "2026-01-01",
        )


def documents(count: int) -> Iterator[tuple[Any, ...]]:
    rng = random.Random(2)
    return ((f"document {number}", "the text of a document " * 50, rng.randbytes(2000)) for number in range(count))


def import_file(http: httpx.Client, content: bytes, name: str) -> tuple[str, float]:
    """The project, and the seconds from the first byte until it exists."""
    start = time.perf_counter()
    found = upload(http, content, name, 8 << 20)
    while found["state"] == "working":
        time.sleep(0.02)
        found = http.get(f"/v1/imports/{found['id']}").json()
    assert found["state"] == "ready", found["problem"]
    return str(found["project"]), time.perf_counter() - start


def create_history(http: httpx.Client) -> str:
    """Create a project with a history of about 100 MB, in commits of 1,000 rows."""
    created = http.post(
        "/v1/projects", json={"name": f"log {time.monotonic()}", "contract": CONTRACT}
    ).raise_for_status()
    project = str(created.json()["id"])
    for first in range(0, 250_000, 1000):
        rows = [["i", "note", [f"n{n}"], {"text": f"{n} {'x' * 370}"}] for n in range(first, first + 1000)]
        http.post(f"/v1/projects/{project}/mutations", json={"changes": rows}).raise_for_status()
    return project


def export_rate(http: httpx.Client, project: str, format_name: str) -> float:
    """MB/s of an export, from the request to the last byte. For CSV, the uncompressed size counts."""
    start = time.perf_counter()
    pieces = []
    with http.stream("GET", f"/v1/projects/{project}/export", params={"format": format_name}) as answer:
        for piece in answer.iter_raw():
            pieces.append(piece)
    took = time.perf_counter() - start
    assert answer.status_code == 200
    size = sum(map(len, pieces))
    if format_name == "csv":
        size = sum(each.file_size for each in zipfile.ZipFile(io.BytesIO(b"".join(pieces))).infolist())
    return size / MB / took


async def read(source: Path, target: Path) -> tuple[float, float]:
    """Seconds that the reader process takes for a file, and the peak MiB of it and its workers together."""
    start = time.perf_counter()
    peak = 0.0
    work = asyncio.create_task(transfer_worker.build(source, target, lambda phase, done, total: None))
    while not work.done():
        peak = max(peak, children_memory())
        await asyncio.sleep(0.05)
    await work
    return time.perf_counter() - start, peak


def children_memory() -> float:
    """Resident MiB of all child processes together; shared pages count once per process (Linux)."""
    parents: dict[int, int] = {}
    sizes: dict[int, float] = {}
    for entry in Path("/proc").iterdir():
        if entry.name.isdecimal():
            try:
                fields = (entry / "stat").read_text().rpartition(")")[2].split()
            except OSError:
                continue
            parents[int(entry.name)] = int(fields[1])
            sizes[int(entry.name)] = int(fields[21]) * os.sysconf("SC_PAGE_SIZE") / (1 << 20)
    return sum(size for pid, size in sizes.items() if pid != os.getpid() and is_descendant(pid, parents))


def is_descendant(pid: int, parents: dict[int, int]) -> bool:
    while pid in parents:
        pid = parents[pid]
        if pid == os.getpid():
            return True
    return False
