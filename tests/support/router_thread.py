"""A router in a thread of this process."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
from websockets.sync.client import connect

from sharelite.cli.server_setup import bind_socket
from sharelite.platforms import system
from sharelite.router.router_server import Router
from sharelite.router.shard_node import RouterTiming
from sharelite.shards.shard_table import ShardTable
from tests.support.server_thread import TIMEOUT, LiveSocket

#: On a busy machine, a shard can be silent for long.
PATIENT = RouterTiming(answer=TIMEOUT)


class RouterThread:
    """`http` sends requests; `open` connects a websocket and waits for the welcome."""

    def __init__(self, router: Router, port: int, token: str) -> None:
        self.router = router
        self.port = port
        self.url = f"http://127.0.0.1:{port}"
        self.token = token
        headers = {"authorization": f"Bearer {token}"} if token else {}
        self.http = httpx.Client(base_url=self.url, headers=headers, timeout=TIMEOUT, verify=False)

    def address(self, project: str) -> str:
        return f"ws://127.0.0.1:{self.port}/v1/projects/{project}/live"

    @contextmanager
    def open(self, project: str, token: str = "", **hello: Any) -> Iterator[LiveSocket]:
        with connect(self.address(project), compression=None, max_size=None, open_timeout=TIMEOUT) as socket:
            ws = LiveSocket(socket)
            members = {"protocol": 1, "client": ws.client, "cursor": None, **hello}
            token = token or self.token
            ws.send("hello", **members, **({"token": token} if token else {}))
            ws.welcome = ws.receive()
            ws.client = members["client"]
            yield ws


@contextmanager
def router_thread(
    table: Path, token: str = "", host: str = "127.0.0.1", port: int = 0, **options: Any
) -> Iterator[RouterThread]:
    """A router for a shard table, such as `InProcessShards.table`. `options` go to `Router`."""
    listener = bind_socket(host, port)
    router = Router(ShardTable(table), listener, **{"timing": PATIENT, **options})
    started: Future[int] = Future()
    stop: Future[None] = Future()
    loop_errors: list[dict[str, Any]] = []

    async def serve() -> None:
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: loop_errors.append(context))
        async with router.running():
            started.set_result(listener.getsockname()[1])
            await asyncio.wrap_future(stop)

    def run() -> None:
        try:
            with asyncio.Runner(loop_factory=system.new_event_loop) as runner:
                runner.run(serve())
        except Exception as problem:
            if started.done():
                raise
            started.set_exception(problem)

    thread = threading.Thread(target=run, name="router")
    thread.start()
    try:
        running = RouterThread(router, started.result(2 * TIMEOUT), token)
        with running.http:
            yield running
    finally:
        stop.set_result(None)
        thread.join(TIMEOUT)
    assert not thread.is_alive() and not loop_errors, loop_errors
