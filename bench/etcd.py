"""etcd on this machine, for comparison with a cluster: three nodes, writes of 100 bytes, from request to response.

etcd stores one map of keys, without contracts, rows, client history or a browser feed. The common ground is that an
acknowledged write is synced on a majority. Requires Debian's package `etcd-server`."""

from __future__ import annotations

import shutil
import socket
import struct
import subprocess
import time
from collections import deque
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.support.free_ports import free_port

from .figure import Bench, Figure, quantile

NODES = ("a", "b", "c")
WRITES = 2000
IN_FLIGHT = 64
TIMEOUT = 30.0
VALUE = b"x" * 100

DATA = 0
HEADERS = 1
SETTINGS = 4
PING = 6
WINDOW = 8
END_STREAM = 1
ACK = 1
END_HEADERS = 4


def measure(bench: Bench) -> list[Figure]:
    """Returns no figures if etcd is not installed."""
    program = shutil.which("etcd")
    if program is None:
        return []
    with nodes(program, bench.data()) as ports:
        client = leader(ports)
        sequence = [latencies(client) for _ in range(bench.runs)]
        together = tuple(throughput(client, bench.seconds) for _ in range(bench.runs))
    name = "etcd, 3 nodes"
    return [
        Figure(f"{name}: write latency, one client, p50", "ms", tuple(quantile(run, 0.5) for run in sequence)),
        Figure(f"{name}: write latency, one client, p99", "ms", tuple(quantile(run, 0.99) for run in sequence)),
        Figure(f"{name}: throughput, {IN_FLIGHT} in flight", "writes/s", together),
    ]


@contextmanager
def nodes(program: str, folder: Path) -> Iterator[list[int]]:
    """Run a cluster. Yields the client ports."""
    clients = [free_port() for _ in NODES]
    peers = [free_port() for _ in NODES]
    cluster = ",".join(f"{name}=http://127.0.0.1:{port}" for name, port in zip(NODES, peers, strict=True))
    folder.mkdir()
    with ExitStack() as running:
        for name, client, peer in zip(NODES, clients, peers, strict=True):
            here = f"http://127.0.0.1:{client}"
            there = f"http://127.0.0.1:{peer}"
            command = [
                program, "--name", name, "--data-dir", str(folder / name), "--initial-cluster", cluster,
                "--listen-client-urls", here, "--advertise-client-urls", here,
                "--listen-peer-urls", there, "--initial-advertise-peer-urls", there,
            ]  # fmt: skip
            log = running.enter_context((folder / f"{name}.log").open("wb"))
            process = subprocess.Popen(command, stdout=log, stderr=log)
            running.callback(process.wait)
            running.callback(process.kill)
        yield clients


def leader(ports: list[int]) -> EtcdClient:
    """A connection to the leader: the node with the fastest responses, once all nodes respond."""
    found = [EtcdClient(port) for port in ports]
    for client in found:
        latencies(client, 1)
    return min(found, key=lambda client: quantile(latencies(client, 200), 0.5))


def latencies(client: EtcdClient, writes: int = WRITES) -> list[float]:
    """Milliseconds of each write, one after the other."""
    measured = []
    for number in range(writes):
        start = time.perf_counter()
        client.put(b"r%d" % (number % 1000), VALUE)
        client.answer()
        measured.append((time.perf_counter() - start) * 1000)
    return measured


def throughput(client: EtcdClient, seconds: float) -> float:
    """Writes per second with `IN_FLIGHT` writes in flight."""
    for number in range(IN_FLIGHT):
        client.put(b"r%d" % number, VALUE)
    start = time.perf_counter()
    done = 0
    while time.perf_counter() - start < seconds:
        client.answer()
        done += 1
        client.put(b"r%d" % (done % 1000), VALUE)
    elapsed = time.perf_counter() - start
    for _ in range(IN_FLIGHT):
        client.answer()
    return done / elapsed


class EtcdClient:
    """`KV.Put` over gRPC with a minimal HTTP/2 client (RFC 9113), so that the client costs almost nothing."""

    def __init__(self, port: int) -> None:
        self._socket = connect(port)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._buffer = b""
        self._stream = -1
        self._done = deque[int]()
        self._answered: set[int] = set()
        self._headers = b"\x83\x86" + b"".join(  # POST, http
            name + bytes([len(value)]) + value
            for name, value in (
                (b"\x04", b"/etcdserverpb.KV/Put"),
                (b"\x01", b"127.0.0.1"),
                (b"\x0f\x10", b"application/grpc"),
                (b"\x00\x02te", b"trailers"),
            )
        )
        opening = frame(SETTINGS, 0, 0, b"") + frame(WINDOW, 0, 0, struct.pack(">I", 2**31 - 1 - 65535))
        self._socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + opening)

    def put(self, key: bytes, value: bytes) -> None:
        self._stream += 2
        message = b"\x0a" + bytes([len(key)]) + key + b"\x12" + bytes([len(value)]) + value
        body = b"\0" + struct.pack(">I", len(message)) + message
        self._socket.sendall(
            frame(HEADERS, END_HEADERS, self._stream, self._headers) + frame(DATA, END_STREAM, self._stream, body)
        )

    def answer(self) -> None:
        """Wait until the next write in flight is acknowledged."""
        while not self._done:
            data = self._socket.recv(65536)
            assert data, "etcd closed the connection"
            self._buffer += data
            self._parse_frames()
        stream = self._done.popleft()
        assert stream in self._answered, "etcd rejected a write"
        self._answered.remove(stream)

    def _parse_frames(self) -> None:
        start = 0
        while len(self._buffer) >= start + 9:
            size = int.from_bytes(self._buffer[start : start + 3], "big")
            if len(self._buffer) < start + 9 + size:
                break
            kind, flags = self._buffer[start + 3 : start + 5]
            stream = int.from_bytes(self._buffer[start + 5 : start + 9], "big")
            self._handle_frame(kind, flags, stream, self._buffer[start + 9 : start + 9 + size])
            start += 9 + size
        self._buffer = self._buffer[start:]

    def _handle_frame(self, kind: int, flags: int, stream: int, body: bytes) -> None:
        if kind == DATA and body:
            self._answered.add(stream)
        elif kind == HEADERS and flags & END_STREAM:
            self._done.append(stream)
        elif kind in (SETTINGS, PING) and not flags & ACK:
            self._socket.sendall(frame(kind, ACK, 0, body if kind == PING else b""))


def frame(kind: int, flags: int, stream: int, body: bytes) -> bytes:
    return len(body).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + body


def connect(port: int) -> socket.socket:
    deadline = time.monotonic() + TIMEOUT
    while True:
        try:
            return socket.create_connection(("127.0.0.1", port), timeout=TIMEOUT)
        except ConnectionRefusedError:
            assert time.monotonic() < deadline, "etcd is not listening"
            time.sleep(0.05)
