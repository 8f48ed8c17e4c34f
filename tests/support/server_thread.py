"""A server in a thread of this process, on its own port, for tests that need access to its objects."""

from __future__ import annotations

import asyncio
import json
import secrets
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import TracebackType
from typing import Any, Self

import httpx
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import ClientConnection, connect

from sharelite.app import Sharelite, create_app
from sharelite.cli.http_server import HttpServer, uvicorn_config
from sharelite.cli.server_setup import bind_socket
from sharelite.config import Limits
from sharelite.platforms import system

TIMEOUT = 60.0
#: On a busy machine, a transaction can wait for longer than its usual two seconds.
LONG_LEASES = Limits(write_idle_seconds=600, write_transaction_seconds=600)
TEXT = {"type": "string"}
NOTES: dict[str, Any] = {
    "type": "object",
    "properties": {
        "note": {
            "type": "array",
            "items": {"type": "object", "required": ["id"], "properties": {"id": TEXT, "text": TEXT}},
        }
    },
}


class ServerThread:
    """A running server. `http` sends requests; `open` connects a websocket and waits for the welcome."""

    def __init__(
        self, data: Path, app: Sharelite | None = None, token: str = "", port: int = 0, **options: Any
    ) -> None:
        self.app = app or create_app(data, **options)
        self._listener = bind_socket("127.0.0.1", port)
        self.port = self._listener.getsockname()[1]
        self.url = f"http://127.0.0.1:{self.port}"
        self.token = token
        headers = {"authorization": f"Bearer {token}"} if token else {}
        # There is no TLS, and loading the certificates would take longer than many tests.
        self.http = httpx.Client(base_url=self.url, headers=headers, timeout=TIMEOUT, verify=False)
        self._ready = threading.Event()
        self._problem: BaseException | None = None
        self._thread = threading.Thread(target=self._run, name="server")

    def __enter__(self) -> Self:
        self._thread.start()
        assert self._ready.wait(TIMEOUT)
        if self._problem is not None:
            self._thread.join(TIMEOUT)
            self._listener.close()
            self.http.close()
            raise self._problem
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()

    def begin_shutdown(self) -> None:
        self._server.should_exit = True

    def stop(self) -> None:
        self.http.close()
        self.begin_shutdown()
        self._thread.join(TIMEOUT)
        assert not self._thread.is_alive()

    @property
    def connections(self) -> list[Any]:
        """The server's open HTTP connections, as uvicorn protocols."""
        return list(self._server.server_state.connections)

    @staticmethod
    def new_name() -> str:
        return secrets.token_hex(8)

    def project(self, name: str = "", contract: dict[str, Any] = NOTES) -> str:
        """Create a project, of notes by default."""
        answer = self.http.post("/v1/projects", json={"name": name or secrets.token_hex(8), "contract": contract})
        assert answer.status_code == 201, answer.text
        return str(answer.json()["id"])

    def address(self, project: str) -> str:
        return f"ws://127.0.0.1:{self.port}/v1/projects/{project}/live"

    @contextmanager
    def open(self, project: str, token: str = "", **hello: Any) -> Iterator[LiveSocket]:
        """A websocket that has received its welcome."""
        with connect(self.address(project), compression=None, max_size=None) as socket:
            ws = LiveSocket(socket)
            members = {"protocol": 1, "client": ws.client, "cursor": None, **hello}
            token = token or self.token
            ws.send("hello", **members, **({"token": token} if token else {}))
            ws.welcome = ws.receive()
            ws.client = members["client"]
            yield ws

    def _run(self) -> None:
        try:
            with asyncio.Runner(loop_factory=system.new_event_loop) as runner:
                runner.run(self._serve())
        except BaseException as problem:
            self._problem = problem
        finally:
            self._ready.set()

    async def _serve(self) -> None:
        self.loop = asyncio.get_running_loop()
        async with self.app.running():
            config = uvicorn_config(self.app, self.app.settings.limits, lifespan="off")
            self._server = HttpServer(config, self._ready.set, self.app.disconnect_clients)
            await self._server.serve(sockets=[self._listener])


def location(answer: httpx.Response) -> str:
    """The absolute URL of the response's relative `Location`."""
    return str(answer.url.join(answer.headers["location"]))


class LiveSocket:
    """One websocket, message by message."""

    def __init__(self, socket: ClientConnection) -> None:
        self.socket = socket
        self.client = secrets.token_hex(16)
        self.counter = 0
        self.welcome: dict[str, Any] = {}
        #: When the last received commit was made; set only by tests that measure latency.
        self.at = 0

    def send(self, type: str, **members: Any) -> None:
        self.socket.send(json.dumps({"type": type, **members}))

    def receive(self) -> dict[str, Any]:
        message: dict[str, Any] = json.loads(self.socket.recv(TIMEOUT))
        return message

    def closed(self) -> int:
        """Read to the end. Returns the server's close code."""
        try:
            while True:
                self.socket.recv(TIMEOUT)
        except ConnectionClosed as closed:
            return closed.rcvd.code if closed.rcvd else 1006

    def push(self, id: str, **row: Any) -> None:
        """Send a mutation that sets a note."""
        self.counter += 1
        self.send("push", id=[self.client, self.counter], changes=[["s", "note", [id], row]])
