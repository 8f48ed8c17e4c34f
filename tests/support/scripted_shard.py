"""Stands in for the node of a shard, so that a test of the router decides on every byte of a response."""

from __future__ import annotations

import socket
import ssl
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from sharelite.catalog.catalog_records import SlotRecord
from sharelite.cluster.node_messages import AnswerFrame, decode_request
from sharelite.shards.router_trust import NodeState, ProbeNode, node_proof
from sharelite.shards.shard_client import MESSAGES_PATH
from sharelite.shards.shard_table import table_to_toml
from tests.support.free_ports import free_port
from tests.support.in_process_shards import SHARDS_KEY


class Received(NamedTuple):
    line: str
    headers: Message
    #: The router's port, which tells its connections apart.
    port: int


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: ScriptedShard

    def handle(self) -> None:
        with suppress(OSError):  # the router may close at any time
            super().handle()

    def do_GET(self) -> None:
        shard = self.server
        if self.path.startswith(MESSAGES_PATH):
            self.respond(shard.answer_message(self.body()))
        else:
            shard.received.append(Received(self.requestline, self.headers, self.client_address[1]))
            shard.is_awake.wait()
            shard.script(self)

    do_POST = do_HEAD = do_OPTIONS = do_GET

    def body(self) -> bytes:
        if "transfer-encoding" not in self.headers:
            return self.rfile.read(int(self.headers.get("content-length", 0)))
        body = b""
        while chunk := self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2]:
            body += chunk
        return body

    def respond(self, body: bytes, status: int = 200, headers: bytes = b"") -> None:
        self.wfile.write(b"HTTP/1.1 %d OK\r\ncontent-length: %d\r\n%b\r\n%b" % (status, len(body), headers, body))

    def echo(self) -> None:
        self.respond(self.body(), headers=b"x-node: %b\r\n" % self.server.url.encode())

    def refuse(self) -> None:
        self.respond(b"", 421, b"retry-after: 1\r\n")

    def hang_up(self) -> None:
        self.close_connection = True


class ScriptedShard(ThreadingHTTPServer):
    """It answers the router's own messages, and passes all other requests to `script`. It hangs unless `is_awake`."""

    daemon_threads = False
    request_queue_size = 128

    def __init__(self, number: int, slots: Iterable[str], tls: ssl.SSLContext | None) -> None:
        super().__init__(("127.0.0.1", free_port()), Handler)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_address[1]}"
        self.number = number
        self.key = SHARDS_KEY
        self.records = [SlotRecord(slot, "owned", 1) for slot in slots]
        self.is_leading = True
        self.has_authentication = True
        self.script: Callable[[Handler], None] = Handler.echo
        self.is_awake = threading.Event()
        self.is_awake.set()
        #: Whether a probe has had to wait.
        self.is_hanging = False
        self.received: list[Received] = []
        self.sockets: list[socket.socket] = []

    def answer_message(self, body: bytes) -> bytes:
        request = decode_request(body)
        self.is_hanging |= request.name == ProbeNode.__name__ and not self.is_awake.is_set()
        self.is_awake.wait()
        answer: object = self.records
        if request.name == ProbeNode.__name__:
            nonce = msgspec.msgpack.decode(request.message, type=ProbeNode).nonce
            answer = NodeState(node_proof(self.key, self.number, nonce), self.is_leading, self.has_authentication)
        return msgspec.msgpack.encode(AnswerFrame(0, msgspec.Raw(msgspec.msgpack.encode(answer))))

    def stop(self) -> None:
        self.shutdown()
        self.socket.close()
        self.is_awake.set()
        for each in self.sockets:
            with suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
        self.server_close()

    def process_request(self, request: Any, client_address: Any) -> None:
        self.sockets.append(request)
        super().process_request(request, client_address)


@contextmanager
def scripted_shard(number: int, *slots: str, tls: ssl.SSLContext | None = None) -> Iterator[ScriptedShard]:
    shard = ScriptedShard(number, slots, tls)
    threading.Thread(target=shard.serve_forever, args=(0.01,)).start()
    try:
        yield shard
    finally:
        shard.stop()


def write_table(folder: Path, urls: dict[int, list[str]], key: bytes = SHARDS_KEY) -> Path:
    (folder / "shards.key").write_text(key.hex())
    (folder / "shards.toml").write_text(table_to_toml(urls, "shards.key"))
    return folder / "shards.toml"


def table_of(folder: Path, *nodes: ScriptedShard) -> Path:
    return write_table(folder, {a.number: [b.url for b in nodes if b.number == a.number] for a in nodes})


def project_in(slot: str) -> str:
    """The path of a project."""
    return f"/v1/projects/{slot}{'1' * 30}"
