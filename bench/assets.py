"""Assets in a folder and in a real S3 server: processor time, memory, and the effect of uploads on commits.

For comparison, nginx serves a plain file, and the client uses the S3 server directly.
"""

from __future__ import annotations

import asyncio
import hashlib
import itertools
import json
import random
import re
import shutil
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, NamedTuple

import httpx

from tests.support.minio_server import BUCKET, Minio, bucket_address, minio_server
from tests.support.project_assets import BINARY, LAYERS, PIECE, AssetFiles, ProjectAssets
from tests.support.server_process import RunningServer
from tests.support.waiting import wait_for

from .common import cpu_seconds, cpu_seconds_with_children, memory_kib
from .fairness import write_latencies
from .figure import Bench, Figure, quantile
from .hostile_workspace import create_project, token_for, write_keys
from .snapshots import nginx

GIB = 1 << 30
RANGE = 64 << 10
RANGES = 500
#: As the clients do.
PIECES_AT_ONCE = 3
#: The size of the file for nginx and for the direct use of the bucket, at most.
COMPARED_PIECES = GIB // PIECE
WORKSPACES = 10
#: All pieces begin with these bytes and end with their number, so the client needs neither memory nor time to hash.
PREFIX = random.Random(1).randbytes(PIECE - 8)


class Gates(NamedTuple):
    """Processor time on a machine of usual speed: seconds per GiB, and milliseconds per range."""

    upload: float
    download: float
    range: float


class Cost(NamedTuple):
    """Seconds of the server's processor time, and of the clock."""

    cpu: float
    wall: float
    size: int


class Client:
    """One connection, which discards the bodies of responses."""

    def __init__(self, port: int, token: str = "") -> None:
        self._connection = HTTPConnection("127.0.0.1", port, timeout=600)
        self._headers = {"authorization": f"Bearer {token}"} if token else {}

    def close(self) -> None:
        self._connection.close()

    def put_piece(self, path: str, number: int) -> int:
        """Returns the status."""
        headers = self._headers | BINARY | {"content-length": str(PIECE)}
        self._connection.request("PUT", path, [PREFIX, number.to_bytes(8)], headers)
        with self._connection.getresponse() as response:
            response.read()
            return response.status

    def get(self, path: str, start: int, length: int) -> None:
        self._connection.request("GET", path, headers={"range": f"bytes={start}-{start + length - 1}"})
        buffer = bytearray(min(length, 1 << 20))
        with self._connection.getresponse() as response:
            assert response.status == 206, response.read()
            assert sum(iter(partial(response.readinto, buffer), 0)) == length


class LargeFile(NamedTuple):
    """An asset of one file whose manifest a server has received. `path`: of the asset's routes."""

    port: int
    workspace: str
    path: str

    def send(self, numbers: Iterable[int]) -> None:
        send_pieces(self.port, token_for(self.workspace), ((f"{self.path}/{number}", number) for number in numbers))

    def request(self, method: str, content: bytes | None = None) -> Any:
        headers = BINARY | {"authorization": f"Bearer {token_for(self.workspace)}"}
        url = f"http://127.0.0.1:{self.port}{self.path}"
        response = httpx.request(method, url, content=content, headers=headers, timeout=600, verify=False)
        return response.raise_for_status().json()


def measure(bench: Bench) -> list[Figure]:
    figures = measure_store(bench, "folder", str(folder := bench.data()), Gates(7, 2, 2.1))
    shutil.rmtree(folder)
    figures += measure_nginx(bench)
    with minio_server(folder := bench.data()) as minio:
        address = bucket_address(f"http://127.0.0.1:{minio.port}")
        figures += measure_store(bench, "S3", address, Gates(7, 6, 6.3))
        figures += measure_bucket(bench, minio)
    shutil.rmtree(folder)
    return [*figures, Figure("upload 348 files, 26 MB", "requests", (requests_for_a_folder(bench),), at_most=10)]


def measure_store(bench: Bench, name: str, address: str, gates: Gates) -> list[Figure]:
    count = max(bench.runs, (bench.asset_megabytes << 20) // PIECE)
    with serve(bench, address) as server:
        added_memory = watch_memory(server.pid)
        file = begin_upload(server, "large", count)
        uploads = [cost(server.pid, len(part), partial(file.send, part)) for part in split(count, bench.runs)]
        downloads, ranges = read_file(bench, server.pid, server.port, file.request("GET")["url"] + "large.bin", count)
        file_memory = added_memory()
    with serve(bench, address) as server:
        quiet = asyncio.run(create_project(server.port, "quiet"))
        busy = begin_upload(server, "busy", PIECES_AT_ONCE * 4).path
        latencies = [
            write_latencies(bench, server, quiet, keep_uploading, busy, token_for("quiet")) for _ in range(bench.runs)
        ]
    with serve(bench, address) as server:
        crowd_memory = memory_of_many_uploads(server, bench.uploads)
    return [
        *transfer_figures(f"{name}: upload", uploads, gates.upload),
        *transfer_figures(f"{name}: download", downloads, gates.download),
        Figure(f"{name}: range of 64 KiB", "ms of CPU time", ranges, at_most=gates.range),
        Figure(f"{name}: extra memory for a file of {count * PIECE >> 20:,} MiB", "MB", (file_memory,), at_most=150),
        Figure(f"{name}: extra memory for {bench.uploads:,} uploads at once", "MB", (crowd_memory,), at_most=150),
        *(
            Figure(
                f"{name}: commit latency of another project during an upload, p{percent}",
                "x baseline",
                tuple(quantile(busy, percent / 100) / quantile(idle, percent / 100) for idle, busy in latencies),
                at_most=2,
            )
            for percent in (50, 99)
        ),
    ]


def measure_nginx(bench: Bench) -> list[Figure]:
    count = compared_pieces(bench)
    (folder := bench.data()).mkdir()
    with (folder / "large.bin").open("wb") as file:
        file.writelines(PREFIX + number.to_bytes(8) for number in range(count))
    with nginx(folder) as port:
        pid = wait_for(lambda: (folder / "pid").read_text() if (folder / "pid").exists() else None)
        downloads, ranges = read_file(bench, int(pid), port, "/large.bin", count)
    shutil.rmtree(folder)
    name = "nginx, plain file"
    return [
        *transfer_figures(f"{name}: download", downloads),
        Figure(f"{name}: range of 64 KiB", "ms of CPU time", ranges),
    ]


def measure_bucket(bench: Bench, minio: Minio) -> list[Figure]:
    """The same pieces with presigned URLs. The processor time is that of the S3 server."""
    count = compared_pieces(bench)

    def path(operation: str, number: int) -> str:
        url = minio.client.generate_presigned_url(operation, {"Bucket": BUCKET, "Key": f"direct/{number}"})
        return httpx.URL(url).raw_path.decode()

    puts = [(path("put_object", number), number) for number in range(count)]
    gets = [path("get_object", number) for number in range(count)]
    parts = split(count, bench.runs)
    uploads = [
        cost(minio.pid, len(part), partial(send_pieces, minio.port, "", puts[part.start : part.stop])) for part in parts
    ]
    with closing(Client(minio.port)) as client:

        def download(part: range) -> None:
            for number in part:
                client.get(gets[number], 0, PIECE)

        downloads = [cost(minio.pid, len(part), partial(download, part)) for part in parts]
    return [
        *transfer_figures("MinIO directly: upload", uploads),
        *transfer_figures("MinIO directly: download", downloads),
    ]


@contextmanager
def serve(bench: Bench, address: str) -> Iterator[RunningServer]:
    data = bench.data()
    options = ("--keys", str(write_keys(data)), "--assets", address, "--limit", "quota_bytes=1000GiB")
    with RunningServer(data, *options, "--log-level", "WARNING") as server:
        yield server


def compared_pieces(bench: Bench) -> int:
    return max(bench.runs, min(COMPARED_PIECES, (bench.asset_megabytes << 20) // PIECE))


def split(count: int, parts: int) -> list[range]:
    """Each run transfers one part of a file."""
    return [range(count * part // parts, count * (part + 1) // parts) for part in range(parts)]


def cost(pid: int, pieces: int, work: Callable[[], None]) -> Cost:
    before = cpu_seconds_with_children(pid)
    start = time.perf_counter()
    work()
    wall = time.perf_counter() - start
    return Cost(cpu_seconds_with_children(pid) - before, wall, pieces * PIECE)


def transfer_figures(name: str, costs: Sequence[Cost], gate: float | None = None) -> list[Figure]:
    return [
        Figure(name, "s of CPU time per GiB", tuple(each.cpu * GIB / each.size for each in costs), at_most=gate),
        Figure(name, "MB/s", tuple(each.size / each.wall / 1e6 for each in costs)),
    ]


def watch_memory(pid: int) -> Callable[[], float]:
    """The result returns by how many MB the peak of a process exceeds its memory of now."""
    Path(f"/proc/{pid}/clear_refs").write_text("5")  # resets the peak
    before = memory_kib(pid)

    def added() -> float:
        (peak,) = re.findall(r"VmHWM:\s*(\d+) kB", Path(f"/proc/{pid}/status").read_text())
        return (int(peak) - before) * 1024 / 1e6

    return added


def begin_upload(server: RunningServer, workspace: str, count: int) -> LargeFile:
    """Send the manifest of a file with `count` pieces to a new project."""
    prefix = hashlib.sha256(PREFIX)
    hashes = []
    for number in range(count):
        (digest := prefix.copy()).update(number.to_bytes(8))
        hashes.append(digest.hexdigest())
    manifest = json.dumps({"files": [["large.bin", count * PIECE]], "pieces": hashes}, separators=(",", ":")).encode()
    project = asyncio.run(create_project(server.port, workspace))
    file = LargeFile(server.port, workspace, f"/v1/projects/{project}/assets/{hashlib.sha256(manifest).hexdigest()}")
    file.request("PUT", manifest)
    return file


def send_pieces(port: int, token: str, pieces: Iterable[tuple[str, int]]) -> None:
    """`pieces`: paths and numbers."""
    pieces = list(pieces)

    def send(first: int) -> None:
        with closing(Client(port, token)) as client:
            for path, number in pieces[first::PIECES_AT_ONCE]:
                assert (status := client.put_piece(path, number)) in (200, 204), status

    with ThreadPoolExecutor(PIECES_AT_ONCE) as pool:
        list(pool.map(send, range(PIECES_AT_ONCE)))


def read_file(bench: Bench, pid: int, port: int, url: str, count: int) -> tuple[list[Cost], tuple[float, ...]]:
    """The costs of downloads, and the milliseconds of processor time for a random range."""
    rng = random.Random(1)
    with closing(Client(port)) as client:
        downloads = [
            cost(pid, len(part), partial(client.get, url, part.start * PIECE, len(part) * PIECE))
            for part in split(count, bench.runs)
        ]
        ranges = []
        for _ in range(bench.runs):
            before = cpu_seconds(pid)
            for _ in range(RANGES):
                client.get(url, rng.randrange(count * PIECE - RANGE), RANGE)
            ranges.append((cpu_seconds(pid) - before) * 1000 / RANGES)
    return downloads, tuple(ranges)


async def keep_uploading(port: int, path: str) -> list[asyncio.Task[None]]:
    """Send the same pieces again and again: the server does the same work, and the disk does not fill."""

    async def send(first: int) -> None:
        client = Client(port, token_for("busy"))
        for number in itertools.cycle(range(4 * first, 4 * first + 4)):
            assert await asyncio.to_thread(client.put_piece, f"{path}/{number}", number) == 204

    return [asyncio.create_task(send(first)) for first in range(PIECES_AT_ONCE)]


def memory_of_many_uploads(server: RunningServer, count: int) -> float:
    """Each of `count` users sends a whole piece at the same moment, and then once more on the same connection."""
    files = [begin_upload(server, f"w{number}", 4) for number in range(WORKSPACES)]
    barrier = threading.Barrier(count, timeout=600)

    def send(user: int) -> list[int]:
        file = files[user % WORKSPACES]
        number = user // WORKSPACES % 4
        statuses = []
        with closing(Client(server.port, token_for(file.workspace, f"u{user}"))) as client:
            for _ in range(2):
                barrier.wait()
                try:
                    statuses.append(client.put_piece(f"{file.path}/{number}", number))
                except ConnectionError:  # the server reads a refused body only for a while
                    client.close()
        return statuses

    added_memory = watch_memory(server.pid)
    with ThreadPoolExecutor(count) as pool:
        statuses = Counter(itertools.chain.from_iterable(pool.map(send, range(count))))
    assert statuses[204] and statuses.keys() <= {204, 429}, statuses
    return added_memory()


def requests_for_a_folder(bench: Bench) -> int:
    """With the request that confirms the upload."""
    rng = random.Random(1)
    files = AssetFiles({f"tiles/{number}.glb": rng.randbytes(26_000_000 // 348) for number in range(348)})
    requests: list[httpx.Request] = []
    with (
        RunningServer(bench.data(), "--log-level", "WARNING") as server,
        httpx.Client(base_url=server.url, event_hooks={"request": [requests.append]}, timeout=600) as http,
    ):
        ProjectAssets(http, server.create("tiles", LAYERS)).add(files)
    return len(requests)
