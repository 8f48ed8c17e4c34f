"""Snapshots: range requests and downloads compared to nginx, publishing, and its effect on commit latency."""

from __future__ import annotations

import json
import random
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from scripts.system_tools import find_nginx
from tests.support.free_ports import free_port
from tests.support.server_process import RunningServer

from .figure import Bench, Figure, quantile
from .raw import new_client

ROW = "x" * 4000
ROWS_IN_PUSH = 2000
RANGE = 4096
#: Seconds between two snapshots: much less than the server's default, so that enough commits overlap with one.
PAUSE = 0.3
#: Snapshots in a series without pauses, alternating with as many rounds without a snapshot.
SERIES = 8
CONNECTIONS = 4
CONTRACT: dict[str, Any] = {
    "type": "object",
    "properties": {
        "note": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["id"],
                "properties": {"id": {"type": "string"}, "text": {"type": "string"}},
            },
        }
    },
}
NGINX = """
daemon off; master_process off; worker_processes 1; pid {folder}/pid; error_log {folder}/error.log;
events {{ worker_connections 256; }}
http {{
  access_log off; sendfile on; keepalive_requests 1000000;
  client_body_temp_path {folder}/a; proxy_temp_path {folder}/b; fastcgi_temp_path {folder}/c;
  uwsgi_temp_path {folder}/d; scgi_temp_path {folder}/e;
  server {{ listen 127.0.0.1:{port}; root {folder}; }}
}}
"""


def measure(bench: Bench) -> list[Figure]:
    with RunningServer(bench.data(), "--log-level", "WARNING") as server:
        project = large(server, bench.megabytes)
        served = snapshot(server, project)
        published = [publish(server, project, number) for number in range(20)]
        ranges, nginx_ranges, downloads, nginx_downloads = compare_with_nginx(bench, server, served)
        occasional = [latency_ratio(server, project, 4 * bench.seconds, PAUSE, 1) for _ in range(bench.runs)]
        continuous = [latency_ratio(server, project, 2 * bench.seconds, 0, SERIES) for _ in range(bench.runs)]
    size = served["size"] >> 20
    return [
        Figure(f"4 KB range requests, {size} MB snapshot", "requests/s", ranges, at_least=4000),
        Figure("4 KB range requests, nginx", "requests/s", nginx_ranges),
        Figure(
            "4 KB range requests, relative to nginx",
            "%",
            tuple(100 * a / b for a, b in zip(ranges, nginx_ranges, strict=True)),
        ),
        Figure(f"download, {size} MB snapshot", "MB/s", downloads, at_least=300),
        Figure("download, nginx", "MB/s", nginx_downloads),
        Figure(f"publish a {size} MB snapshot after 10 rows changed", "ms", tuple(published), at_most=50),
        Figure(
            "commit latency with a snapshot every 0.3 s, p99",
            "x baseline",
            tuple(occasional),
            at_most=2,
        ),
        Figure("commit latency with continuous snapshots, p99", "x baseline", tuple(continuous), at_most=2),
    ]


def large(server: RunningServer, megabytes: int) -> str:
    """A project of about this many megabytes."""
    project = server.create("large", CONTRACT)
    for first in range(0, megabytes * 250, ROWS_IN_PUSH):
        rows = [["i", "note", [f"n{n}"], {"text": f"{n} {ROW}"}] for n in range(first, first + ROWS_IN_PUSH)]
        status, answer = server.request("POST", f"/v1/projects/{project}/mutations", {"changes": rows})
        assert status == 200, answer
    return project


def snapshot(server: RunningServer, project: str) -> dict[str, Any]:
    """Publish and describe the current snapshot. The first one hashes the whole file."""
    server.request("HEAD", f"/v1/projects/{project}/db")
    snapshot: dict[str, Any] = server.request("GET", f"/v1/projects/{project}/snapshot")[1]
    return snapshot


def publish(server: RunningServer, project: str, number: int) -> float:
    """Milliseconds until a snapshot with ten changed rows is published."""
    change(server, project, number)
    start = time.perf_counter()
    server.request("HEAD", f"/v1/projects/{project}/db")
    return (time.perf_counter() - start) * 1000


def change(server: RunningServer, project: str, number: int) -> None:
    """Change ten rows of 4 KB in one commit."""
    rng = random.Random(number)
    rows = [["s", "note", [f"n{rng.randrange(10_000)}"], {"text": f"{number} {ROW}"}] for _ in range(10)]
    server.request("POST", f"/v1/projects/{project}/mutations", {"changes": rows})


def compare_with_nginx(bench: Bench, server: RunningServer, served: dict[str, Any]) -> tuple[tuple[float, ...], ...]:
    with tempfile.TemporaryDirectory(dir=bench.folder) as name, nginx(Path(name)) as port:
        file = Path(name) / "snapshot.db"
        with file.open("wb") as out:
            download(server.port, served["url"], out.write)
        ours = (server.port, served["url"])
        nginx_url = (port, "/snapshot.db")
        order = (ours, nginx_url) * bench.runs
        ranges = [ranges_per_second(where, served["size"], bench.seconds) for where in order]
        downloads = [megabytes_per_second(*where) for where in order]
    return tuple(ranges[::2]), tuple(ranges[1::2]), tuple(downloads[::2]), tuple(downloads[1::2])


@contextmanager
def nginx(folder: Path) -> Iterator[int]:
    """Run nginx on a folder. Yields its port."""
    found = find_nginx()
    assert found, "nginx is not installed; run `python scripts/install.py --for-tests`"
    port = free_port()
    (folder / "nginx.conf").write_text(NGINX.format(folder=folder, port=port))
    process = subprocess.Popen([found, "-c", str(folder / "nginx.conf"), "-p", str(folder), "-e", str(folder / "log")])
    try:
        while True:
            try:
                socket.create_connection(("127.0.0.1", port), 1).close()
                break
            except OSError:
                assert process.poll() is None, (folder / "log").read_text()
        folder.chmod(0o755)
        yield port
    finally:
        process.terminate()
        process.wait(10)


def ranges_per_second(where: tuple[int, str], size: int, seconds: float) -> float:
    """Measured from a separate process, over a few persistent connections."""
    command = [sys.executable, "-m", "bench.snapshots", *map(str, where), str(size), str(seconds)]
    return float(subprocess.run(command, capture_output=True, check=True, text=True).stdout)


def megabytes_per_second(port: int, url: str) -> float:
    got = [0]

    def count(piece: bytes | memoryview) -> None:
        got[0] += len(piece)

    start = time.perf_counter()
    download(port, url, count)
    return got[0] / (time.perf_counter() - start) / 1e6


def download(port: int, url: str, on_data: Any) -> None:
    """GET a URL and pass the body to `on_data` as fast as it arrives."""
    with socket.create_connection(("127.0.0.1", port)) as wire:
        wire.sendall(f"GET {url} HTTP/1.1\r\nhost: 127.0.0.1:{port}\r\nconnection: close\r\n\r\n".encode())
        buffer = memoryview(bytearray(1 << 20))
        head = b""
        while b"\r\n\r\n" not in head:
            head += wire.recv(4096)
        assert b" 200 " in head[:20], head
        on_data(head.partition(b"\r\n\r\n")[2])
        while count := wire.recv_into(buffer):
            on_data(buffer[:count])


def latency_ratio(server: RunningServer, project: str, seconds: float, pause: float, series: int) -> float:
    """The p99 latency of sequential commits during a snapshot, as a multiple of that without one.

    Ten rows change before each snapshot, and other commits wait for that, too. Hence the baseline makes the same
    changes without a snapshot, for the same time. Both alternate in series of `series`."""
    ended = threading.Event()
    windows: tuple[list[tuple[float, float]], ...] = ([], [])

    def keep_writing() -> None:
        number = 0
        took = 0.0
        while not ended.is_set():
            change(server, project, 1000 + number)
            without = number // series % 2
            started = time.perf_counter()
            if without:
                ended.wait(took)
            else:
                server.request("HEAD", f"/v1/projects/{project}/db")
                took = time.perf_counter() - started
            windows[without].append((started, time.perf_counter()))
            number += 1
            ended.wait(pause)

    writing = threading.Thread(target=keep_writing)
    writing.start()
    found = sequential(server, project, seconds)
    ended.set()
    writing.join()
    with_snapshot, without = [quantile(overlapping(found, each), 0.99) for each in windows]
    return with_snapshot / without


def overlapping(commits: list[tuple[float, float]], created: list[tuple[float, float]]) -> list[float]:
    """Durations of the commits that overlap with the creation of a snapshot."""
    return [
        took
        for start, took in commits
        if any(start < until and started < start + took / 1000 for started, until in created)
    ]


def sequential(server: RunningServer, project: str, seconds: float) -> list[tuple[float, float]]:
    """The time when each commit was sent (`perf_counter`), and the ms until its response."""
    found: list[tuple[float, float]] = []
    with socket.create_connection(("127.0.0.1", server.port)) as wire:
        until = time.perf_counter() + seconds
        while (start := time.perf_counter()) < until:
            body = json.dumps({"changes": [["s", "note", ["n7"], {"text": new_client()}]]}).encode()
            head = f"POST /v1/projects/{project}/mutations HTTP/1.1\r\nhost: 127.0.0.1:{server.port}\r\n"
            wire.sendall(f"{head}content-type: application/json\r\ncontent-length: {len(body)}\r\n\r\n".encode() + body)
            answer = b""
            while b'{"version"' not in answer:
                answer += wire.recv(65536)
                assert answer.startswith(b"HTTP/1.1 200"), answer
            found.append((start, (time.perf_counter() - start) * 1000))
    return found


def client(port: int, url: str, size: int, seconds: float) -> float:
    """Request random ranges over a few connections, each again as soon as it has its response."""
    rng = random.Random(1)
    wires = [socket.create_connection(("127.0.0.1", port)) for _ in range(CONNECTIONS)]

    def request_range(wire: socket.socket) -> None:
        place = rng.randrange(size // RANGE) * RANGE
        head = f"GET {url} HTTP/1.1\r\nhost: 127.0.0.1:{port}\r\nrange: bytes={place}-{place + RANGE - 1}\r\n\r\n"
        wire.sendall(head.encode())

    for wire in wires:
        request_range(wire)
    answers = 0
    start = time.perf_counter()
    while time.perf_counter() < start + seconds:
        for wire in wires:
            got = wire.recv(65536)
            body = got.index(b"\r\n\r\n") + 4
            assert got.startswith(b"HTTP/1.1 206"), got[:200]
            while len(got) < body + RANGE:
                got += wire.recv(65536)
            answers += 1
            request_range(wire)
    return answers / (time.perf_counter() - start)


if __name__ == "__main__":
    port, url, size, seconds = sys.argv[1:]
    print(client(int(port), url, int(size), float(seconds)))
