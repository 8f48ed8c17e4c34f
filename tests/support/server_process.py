"""A real `sharelite` process with its own port and data directory, for tests and benchmarks."""

from __future__ import annotations

import http.client
import json
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from pathlib import Path
from types import MappingProxyType, TracebackType
from typing import Any, Self

from tests.support.free_ports import free_port

ROOT = Path(__file__).resolve().parents[2]
#: Seconds. Generous, for a machine under load; successful runs never wait this long.
TIMEOUT = 120.0


class RunningServer:
    """`sharelite serve DATA` for the duration of the `with`; `kill` and `start` keep the port and the data."""

    def __init__(self, data: Path, *options: str, command: str = "serve", **environment: str) -> None:
        self.data = data
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.log = data.parent / f"{data.name}.log"
        self.command = [*self.python(), "-m", *self.module(command), "--port", str(self.port), *options]
        self._environment = {**os.environ, **environment}
        self.process: subprocess.Popen[bytes] | None = None

    def python(self) -> tuple[str, ...]:
        """The command that starts Python."""
        return (sys.executable,)

    def module(self, command: str) -> tuple[str, ...]:
        """The arguments of Python, up to the server's options."""
        return "sharelite", command, str(self.data)

    def working_directory(self) -> Path:
        return self.data.parent

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()

    @property
    def pid(self) -> int:
        assert self.process
        return self.process.pid

    @property
    def alive(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                self.command,
                cwd=self.working_directory(),
                env=self._environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        self._wait_until_ready()

    def kill(self) -> None:
        """kill -9. Returns after the process has ended."""
        self._end(subprocess.Popen.kill)

    def stop(self) -> None:
        """SIGTERM; on Windows the same as `kill`."""
        self._end(subprocess.Popen.terminate)

    def _end(self, how: Callable[[subprocess.Popen[bytes]], None]) -> None:
        if self.process and self.process.poll() is None:
            how(self.process)
            self.process.wait(TIMEOUT)

    def _wait_until_ready(self, seconds: float = TIMEOUT) -> None:
        """Poll /readyz until it succeeds. If the server exits instead, fail with its log."""
        assert self.process
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline and self.process.poll() is None:
            if self._ready():
                return
            time.sleep(0.02)
        self.kill()  # The `with` has not begun, so `__exit__` will not run.
        raise AssertionError(f"the server did not start:\n{self.log.read_text()[-4000:]}")

    def _ready(self) -> bool:
        with closing(self.connection(5)) as connection, suppress(OSError, http.client.HTTPException):
            connection.request("GET", "/readyz")
            return connection.getresponse().status == 200
        return False

    def dial(self, timeout: float) -> socket.socket:
        """Connect to the address that serves clients. Raises OSError."""
        return socket.create_connection(("127.0.0.1", self.port), timeout)

    def connection(self, timeout: float = TIMEOUT) -> http.client.HTTPConnection:
        """A connection to the server; it opens on first use."""
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=timeout)

    def request(
        self, method: str, path: str, body: object = None, headers: Mapping[str, str] = MappingProxyType({})
    ) -> tuple[int, Any]:
        """Status and JSON of one request; error responses are returned, not raised.

        The path is sent unchanged. The server may respond and close before the whole body is sent.
        """
        raw = body if isinstance(body, bytes) or body is None else json.dumps(body).encode()
        with closing(self.connection()) as connection:
            with suppress(BrokenPipeError, ConnectionResetError):
                connection.request(method, path, raw, {"content-type": "application/json", **headers})
            answer = connection.getresponse()
            return answer.status, parsed(answer.read())

    def create(self, name: str, contract: object) -> str:
        """Create a project and return its id."""
        status, answer = self.request("POST", "/v1/projects", {"name": name, "contract": contract})
        assert status == 201, answer
        return str(answer["id"])


class ExampleServer(RunningServer):
    """An example under uvicorn, in its own folder with the files that it needs from the checkout."""

    application = "examples.server:app"

    def module(self, command: str) -> tuple[str, ...]:
        folder = self.data.parent
        for name in ("examples", "contracts"):
            (folder / name).symlink_to(ROOT / name)
        return "uvicorn", "--app-dir", str(folder), self.application


def parsed(raw: bytes) -> Any:
    try:
        return json.loads(raw)
    except ValueError:
        return raw
