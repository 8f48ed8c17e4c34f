"""The server of `asset_model.py`, in a thread or as a process that can be killed. Its backup is quick, and
`POST /collect?days=N` collects assets as if it were N days later."""

from __future__ import annotations

import asyncio
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from sharelite.app import Sharelite, create_app
from sharelite.cli.http_server import HttpServer, uvicorn_config
from sharelite.cli.server_setup import bind_socket
from sharelite.config import BackupPolicy
from sharelite.platforms import system
from tests.support.server_process import ROOT, RunningServer
from tests.support.server_thread import TIMEOUT, ServerThread
from tests.support.waiting import wait_for


def model_app(folder: Path, assets: Path) -> Sharelite:
    policy = BackupPolicy(quiet_seconds=0.02, max_lag_seconds=0.5)
    app = create_app(folder / "data", assets=str(assets), backup=str(folder / "backup"), backup_policy=policy)

    async def collect(request: Request) -> Response:
        now = time.time() + float(request.query_params["days"]) * 86_400
        await app.state.backend.services.asset_collection.collect(now)
        return Response()

    app.router.routes.insert(0, Route("/collect", collect, methods=["POST"]))
    return app


class ModelServer(httpx.HTTPTransport):
    """Runs in a thread. As the transport of `http`, it repeats a request until the server has answered it."""

    def __init__(self, folder: Path, is_backup_shared: bool) -> None:
        super().__init__()
        self.folder = folder
        self.data = folder / "data"
        self.backup = folder / "backup"
        self.assets = self.backup if is_backup_shared else folder / "assets"
        self.http = httpx.Client(base_url="http://127.0.0.1", transport=self, timeout=TIMEOUT)
        self.port = 0
        self.kills = 0

    def start(self) -> None:
        self._thread = ServerThread(self.data, model_app(self.folder, self.assets)).__enter__()
        self.port = self._thread.port

    def stop(self) -> None:
        self.close()
        self._thread.stop()

    @contextmanager
    def killed_after(self, seconds: float) -> Iterator[None]:
        """A thread cannot be killed."""
        yield

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        def attempt() -> httpx.Response | None:
            request.url = request.url.copy_with(port=self.port)
            try:
                response = super(ModelServer, self).handle_request(request)
                response.read()
            except (httpx.NetworkError, httpx.RemoteProtocolError):
                self.restart_if_killed()
                return None
            return None if response.status_code == 503 else response

        return wait_for(attempt)

    def restart_if_killed(self) -> None:
        """A thread cannot be killed."""


class _Process(RunningServer):
    def module(self, command: str) -> tuple[str, ...]:
        return __name__, str(self.data.parent)


class KilledModelServer(ModelServer):
    """Runs as a process."""

    def start(self) -> None:
        self._process = _Process(self.data, "--assets", str(self.assets), PYTHONPATH=str(ROOT))
        self._process.start()
        self.port = self._process.port

    def stop(self) -> None:
        self.close()
        self._process.stop()

    @contextmanager
    def killed_after(self, seconds: float) -> Iterator[None]:
        """kill -9 during the block or after it. The server is running again at its end."""
        timer = threading.Timer(seconds, self._process.kill)
        timer.start()
        try:
            yield
        finally:
            timer.join()
        self.restart_if_killed()

    def restart_if_killed(self) -> None:
        if self._process.process is not None and self._process.process.poll() is not None:
            self.kills += 1
            self.start()


async def _serve(folder: Path, port: int, assets: Path) -> None:
    app = model_app(folder, assets)
    async with app.running():
        config = uvicorn_config(app, app.settings.limits, lifespan="off")
        await HttpServer(config, lambda: None, app.disconnect_clients).serve(sockets=[bind_socket("127.0.0.1", port)])


if __name__ == "__main__":
    folder, _, port, _, assets = sys.argv[1:]
    with asyncio.Runner(loop_factory=system.new_event_loop) as runner:
        runner.run(_serve(Path(folder), int(port), Path(assets)))
