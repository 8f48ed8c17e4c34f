"""Sixty range requests to a real server, directly and through a real nginx (SPEC R1, R2)."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.support.nginx_proxy import plain_proxy
from tests.support.server_thread import TIMEOUT, ServerThread


class RangeCase(NamedTuple):
    """A request's headers, with the expected status and part of the file."""

    headers: bytes
    status: int
    start: int = 0
    end: int = 0
    method: bytes = b"GET"


def table(size: int, tag: str) -> list[RangeCase]:
    parts = {
        "0-0": (0, 1), "0-99": (0, 100), "5-5": (5, 6), f"{size - 1}-": (size - 1, size), "0-": (0, size),
        "65535-65536": (65535, 65537), "65536-131071": (65536, 131072), f"0-{size * 9}": (0, size),
        f"100-{2**63}": (100, size), f"100-{'9' * 19}": (100, size), "-1": (size - 1, size),
        "-100": (size - 100, size), f"-{size}": (0, size), f"-{size + 1}": (0, size), f"-{'9' * 19}": (0, size),
        "0001-0002": (1, 3), " 1-2": (1, 3), "1-2 ": (1, 3), ",1-2,": (1, 3),
    }  # fmt: skip
    nothing = [
        "bytes=-0", f"bytes={size}-", f"bytes={size}-{size + 1}", f"bytes={'9' * 30}-", "bytes=5-4", "bytes=-",
        "bytes=", "bytes", "bytes=a-b", "bytes=1-b", "bytes=0x1-2", "bytes=1.0-2", "bytes=+1-2", "bytes=--1",
        "bytes=1-2-3", "bytes=1", "bytes=\u0661-\u0662", "bytes=\uff11-\uff12", "bytes=0-0;1-1", "bytes==0-0",
        "bytes=*/10", "bytes=0-1,5-6", "bytes=0-1,0-1", "bytes=0-99,50-149", "bytes=0-,0-", "bytes=0-1, -1",
        "bytes=" + ",".join(["0-"] * 1000), "bytes=" + ",".join(f"{n}-{n}" for n in range(101)),
        "bytes=" + "0" * 5000 + "-1",
    ]  # fmt: skip
    part = b"range: bytes=0-99\r\n"
    return [
        *(RangeCase(f"range: bytes={text}\r\n".encode(), 206, *place) for text, place in parts.items()),
        *(RangeCase(f"range: {text}\r\n".encode(), 416) for text in nothing),
        RangeCase(b"range: items=0-5\r\n", 200, 0, size),
        RangeCase(b"", 200, 0, size),
        RangeCase(part, 200, 0, size, b"HEAD"),
        RangeCase(part + f'if-range: "{tag}"\r\n'.encode(), 206, 0, 100),
        RangeCase(part + b'if-range: "another"\r\n', 200, 0, size),
        RangeCase(part + f'if-range: W/"{tag}"\r\n'.encode(), 200, 0, size),
        RangeCase(part + b"if-range: Wed, 21 Oct 2015 07:28:00 GMT\r\n", 200, 0, size),
        RangeCase(part + f'if-match: "{tag}"\r\n'.encode(), 206, 0, 100),
        RangeCase(part + b'if-match: "another"\r\n', 412),
        RangeCase(part + f'if-match: W/"{tag}"\r\n'.encode(), 412),
        RangeCase(part + f'if-none-match: "{tag}"\r\n'.encode(), 304),
        RangeCase(part + b'if-none-match: "another"\r\n', 206, 0, 100),
    ]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("table") / "data") as serving:
        yield serving


def send_request(port: int, url: str, case: RangeCase) -> tuple[int, bytes]:
    """Status and complete body; (0, nothing) if the connection was closed while the request was still being sent."""
    answer = b""
    with socket.create_connection(("127.0.0.1", port), TIMEOUT) as wire, suppress(ConnectionError):
        head = f" {url} HTTP/1.1\r\nhost: 127.0.0.1:{port}\r\nconnection: close\r\n".encode()
        wire.sendall(case.method + head + case.headers + b"\r\n")
        while piece := wire.recv(1 << 20):
            answer += piece
    top, _, body = answer.partition(b"\r\n\r\n")
    return (int(top.split()[1]) if top else 0), body


@contextmanager
def target_port(server: ServerThread, folder: Path, through: str) -> Iterator[int]:
    if through == "server":
        yield int(server.url.rpartition(":")[2])
    else:
        with plain_proxy(server.url, folder / "nginx") as proxy:
            yield int(proxy.rpartition(":")[2])


@pytest.mark.parametrize("through", ["server", "nginx"])
def test_each_of_sixty_range_requests_gets_the_right_bytes_or_none(
    server: ServerThread, tmp_path: Path, through: str
) -> None:  # R1, R2
    project = server.project(through)
    rows = [["i", "note", [f"n{n}"], {"text": "x" * 400}] for n in range(400)]
    server.http.post(f"/v1/projects/{project}/mutations", json={"changes": rows}).raise_for_status()
    snapshot = server.http.get(f"/v1/projects/{project}/snapshot").json()
    whole = server.http.get(snapshot["url"]).content
    assert len(whole) == snapshot["size"] > 3 * 65536
    cases = table(snapshot["size"], snapshot["hash"])
    assert len(cases) == 60
    with target_port(server, tmp_path, through) as port:
        for each in cases:
            status, body = send_request(port, snapshot["url"], each)
            right = b"" if each.method == b"HEAD" else whole[each.start : each.end]
            assert status == each.status, (each.headers[:80], status)
            assert body == right if status in (200, 206, 304) else len(body) < 1000, each.headers[:80]
        for size in (200_000, 8 << 20):
            status, body = send_request(
                port, snapshot["url"], RangeCase(b"range: bytes=" + b"0-," * (size // 3) + b"\r\n", 416)
            )
            assert status in (0, 400, 416, 431) and len(body) < 1000
