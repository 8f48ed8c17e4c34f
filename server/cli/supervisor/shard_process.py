"""One shard in a child process: the parent's end, and `main` for the child.

    parent ─ ShardSetup ─▶      ─ START ─▶           ─ STOP ─▶
    child            ◀─ its port ─       ◀─ READY ─

The child binds its own port, so no other program can take it in between. At any time, it may send log lines, or the
reason why it ends. It exits at once if the parent dies, like a server that is killed. While it serves, its event loop
sends heartbeats, and the parent kills it if they stop: probes from outside reach only the router.
"""

from __future__ import annotations

import asyncio
import logging
import pickle
import queue
import socket
import sys
import threading
from pathlib import Path
from typing import Any, NamedTuple, TextIO, cast

from ...app import InShard, ShardTable, Sharelite, create_app
from ...common import logs
from ...common.errors import ShareliteError
from ...platforms import system
from ...processes.child_process import READ_BYTES, ChildProcess, frame_message, split_messages
from ..command_failed import CommandFailed
from ..http_server import HttpServer, uvicorn_config
from ..server_setup import bind_socket, data_directory_errors, start_listening, tune

logger = logging.getLogger(__name__)
HOST = "127.0.0.1"
START = b"start"
STOP = b"stop"
#: The first byte of a message from the child. The rest is text.
PORT = b"P"
READY = b"R"
LOG = b"L"
FAILED = b"F"
HEARTBEAT = b"H"
HEARTBEAT_SECONDS = 2.0
#: Counted instead of timed, because a machine that wakes from sleep has not lost its shards.
MAX_MISSED_HEARTBEATS = 30


class ShardSetup(NamedTuple):
    """`options`: for `create_app`. `port`: the preferred one; 0 for any."""

    number: int
    data: Path
    table: Path
    options: dict[str, Any]
    log_level: str
    port: int = 0


class ShardProcess:
    """Starts the child. Raises OSError. Event loop's thread."""

    def __init__(self, setup: ShardSetup) -> None:
        self._number = setup.number
        self._loop = asyncio.get_running_loop()
        #: None once the child has ended.
        self._answers: asyncio.Queue[str | None] = asyncio.Queue()
        self._ended = asyncio.Event()
        self._is_serving = False
        self._reason = ""
        self._missed_heartbeats = 0
        self._child = ChildProcess(__name__)
        self._child.send(frame_message(pickle.dumps(setup)))
        threading.Thread(target=self._read, name=f"shard {setup.number}", daemon=True).start()

    @property
    def pid(self) -> int:
        return self._child.pid

    async def port(self) -> int:
        """Call this first. Raises CommandFailed if the child ends."""
        return int(await self._answer())

    async def serve(self) -> None:
        """Let the child read the table and open its directory. Returns when it serves. Raises CommandFailed."""
        self._child.send(frame_message(START))
        await self._answer()
        self._is_serving = True
        self._expect_heartbeat()

    def _expect_heartbeat(self) -> None:
        if self._ended.is_set():
            return
        if self._missed_heartbeats < MAX_MISSED_HEARTBEATS:
            self._missed_heartbeats += 1
            self._loop.call_later(HEARTBEAT_SECONDS, self._expect_heartbeat)
        else:
            self._reason = f"it did not respond for {MAX_MISSED_HEARTBEATS * HEARTBEAT_SECONDS:g} s and was killed"
            self.kill()

    async def _answer(self) -> str:
        answer = await self._answers.get()
        if answer is None:
            raise CommandFailed(f"shard {self._number} cannot start: {self._reason}")
        return answer

    async def ended(self) -> str:
        """Wait for the end of the child. Returns the reason."""
        await self._ended.wait()
        return self._reason

    async def stop(self) -> None:
        if self._is_serving:
            self._child.send(frame_message(STOP))
        else:
            self.kill()
        await self._ended.wait()

    def kill(self) -> None:
        self._child.kill()

    def _read(self) -> None:
        try:
            status = self._child.read(self._receive)
            self._reason = self._reason or f"its process has ended with the status {status}"
        finally:
            self._loop.call_soon_threadsafe(self._answers.put_nowait, None)
            self._loop.call_soon_threadsafe(self._ended.set)

    def _receive(self, message: bytes) -> None:
        kind = message[:1]
        text = message[1:].decode()
        if kind == LOG:
            logs.relay(text)
        elif kind == FAILED:
            self._reason = text
        elif kind == HEARTBEAT:
            self._missed_heartbeats = 0
        else:
            self._loop.call_soon_threadsafe(self._answers.put_nowait, text)


class _Parent:
    """The child's end, and the stream of its log: on Windows, it cannot write to its parent's console. Any thread."""

    def __init__(self) -> None:
        self._socket = system.inherited_socket()
        self._lock = threading.RLock()
        self.messages: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        threading.Thread(target=self._read, name="parent", daemon=True).start()

    def _read(self) -> None:
        received = bytearray()
        try:
            while data := self._socket.recv(READ_BYTES):
                received += data
                for message in split_messages(received):
                    self.messages.put(message)
        finally:
            system.exit_with_children()

    def send(self, kind: bytes, text: str = "") -> None:
        with self._lock:
            self._socket.sendall(frame_message(kind + text.encode(errors="backslashreplace")))

    def write(self, line: str) -> None:
        self.send(LOG, line)


def main() -> None:
    parent = _Parent()
    setup: ShardSetup = pickle.loads(parent.messages.get())
    logs.set_up("json", setup.log_level, cast(TextIO, parent), shard=setup.number)
    try:
        listener = _bind(setup.port)
        parent.send(PORT, str(listener.getsockname()[1]))
        parent.messages.get()
        with data_directory_errors(setup.data), asyncio.Runner(loop_factory=system.new_event_loop) as runner:
            app = create_app(setup.data, shard=InShard(ShardTable(setup.table), setup.number), **setup.options)
            tune()
            runner.run(_serve(app, listener, parent))
    except Exception as problem:
        if not isinstance(problem, ShareliteError):
            logger.exception("the shard cannot continue")
        parent.send(FAILED, str(problem) or type(problem).__name__)
        sys.exit(1)


def _bind(port: int) -> socket.socket:
    try:
        return bind_socket(HOST, port)
    except CommandFailed:  # another program has taken it since this shard died
        return bind_socket(HOST, 0)


async def _serve(app: Sharelite, listener: socket.socket, parent: _Parent) -> None:
    config = uvicorn_config(app, app.settings.limits, lifespan="off")
    server = HttpServer(config, lambda: parent.send(READY), app.disconnect_clients)

    def stop_on_request() -> None:
        parent.messages.get()
        server.should_exit = True

    def send_heartbeat() -> None:
        parent.send(HEARTBEAT)
        asyncio.get_running_loop().call_later(HEARTBEAT_SECONDS, send_heartbeat)

    send_heartbeat()
    threading.Thread(target=stop_on_request, name="stop", daemon=True).start()
    async with app.running():
        start_listening(listener)
        await server.serve(sockets=[listener])
