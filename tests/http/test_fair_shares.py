"""Callers use the turns and threads of a workspace only if they have access, and only its share of them."""

from __future__ import annotations

import asyncio
import json
import secrets
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest
from starlette.types import Message

from sharelite.app import Sharelite, create_app
from sharelite.catalog.catalog import Catalog
from sharelite.config import KIB
from sharelite.project.workers import REQUEST_THREADS
from sharelite.service.fair_share import OUTSIDERS
from tests.support.server_thread import NOTES, TIMEOUT
from tests.support.tenants import login

ADA = "ada:acme:owner"
EVE = "eve:evil:owner"
FLOOD = 100


class Tenants:
    """A server without sockets, so that the order of events depends only on its event loop."""

    def __init__(self, app: Sharelite, http: httpx.AsyncClient) -> None:
        self.app = app
        self.http = http
        self.catalog: Catalog = app.state.backend.catalog

    async def create(self, workspace: str) -> str:
        return (await self.app.api().create_project(workspace, contract=NOTES)).id

    async def send(self, token: str, path: str, body: Any = None) -> int:
        headers = {"authorization": f"Bearer {token}"}
        return (await self.http.request("POST" if body else "GET", path, json=body, headers=headers)).status_code

    @asynccontextmanager
    async def socket(self, path: str, token: str) -> AsyncIterator[tuple[Callable[[], None], asyncio.Queue[Message]]]:
        """Gives a function that sends a ping, and the messages after `welcome`."""
        incoming = asyncio.Queue[Message]()
        outgoing = asyncio.Queue[Message]()
        hello = {"type": "hello", "protocol": 1, "client": secrets.token_hex(16), "cursor": None, "token": token}
        incoming.put_nowait({"type": "websocket.connect"})
        incoming.put_nowait({"type": "websocket.receive", "text": json.dumps(hello)})
        scope = {"type": "websocket", "path": path, "headers": [(b"host", b"localhost")], "query_string": b""}
        serving = asyncio.create_task(self.app(scope, incoming.get, outgoing.put))
        while "welcome" not in (await outgoing.get()).get("text", ""):
            pass
        yield lambda: incoming.put_nowait({"type": "websocket.receive", "text": '{"type":"ping"}'}), outgoing
        incoming.put_nowait({"type": "websocket.disconnect"})
        await serving

    @contextmanager
    def busy_threads(self, *parts: str) -> Iterator[None]:
        threads = self.catalog.request_threads
        for part in parts:
            threads = threads.of(part)
        proceed = threading.Event()
        for _ in range(REQUEST_THREADS):
            threads.submit(proceed.wait)
        try:
            yield
        finally:
            proceed.set()


def run(data: Path, scenario: Callable[[Tenants], Awaitable[None]]) -> None:
    async def main() -> None:
        app = create_app(data, authenticate=login)
        client = httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://localhost/v1")
        async with app.running(), client, asyncio.timeout(TIMEOUT):
            await scenario(Tenants(app, client))

    asyncio.run(main())


@pytest.mark.parametrize(
    "path", ["projects/{project}", "workspaces/acme", "workspaces/acme/projects?limit=0", "workspaces/invented-{n}"]
)
def test_strangers_do_not_use_the_turns_of_a_workspace(tmp_path: Path, path: str) -> None:  # W27
    async def scenario(server: Tenants) -> None:
        project = await server.create("acme")
        paths = [path.format(project=project, n=n) for n in range(FLOOD)]
        flood = [asyncio.create_task(server.send("mallory", each)) for each in paths]

        members = server.send(ADA, f"projects/{project}"), server.send(ADA, "workspaces/acme/projects?limit=0")
        assert list(await asyncio.gather(*members)) == [200, 400]

        assert sum(request.done() for request in flood) < FLOOD / 2
        assert min(await asyncio.gather(*flood)) >= 400

    run(tmp_path, scenario)


@pytest.mark.parametrize("kind", ["live", "sql"])
def test_the_messages_of_many_sockets_do_not_delay_another_workspace(tmp_path: Path, kind: str) -> None:  # W28
    async def scenario(server: Tenants) -> None:
        evil, acme = [f"/v1/projects/{await server.create(workspace)}/{kind}" for workspace in ("evil", "acme")]
        async with AsyncExitStack() as stack:
            flood = [await stack.enter_async_context(server.socket(evil, EVE)) for _ in range(20)]
            ping, answers = await stack.enter_async_context(server.socket(acme, ADA))
            for send_ping, _ in flood * 10:
                send_ping()

            ping()
            await answers.get()

            assert sum(pongs.qsize() for _, pongs in flood) < 100
            assert all(["pong" in (await pongs.get())["text"] for _, pongs in flood * 10])

    run(tmp_path, scenario)


@pytest.mark.parametrize(("token", "parts"), [(EVE, ["evil"]), ("mallory", [OUTSIDERS, "user mallory"])])
def test_lists_wait_only_for_the_threads_of_their_caller(tmp_path: Path, token: str, parts: list[str]) -> None:  # W25
    async def scenario(server: Tenants) -> None:
        with server.busy_threads(*parts):
            waiting = asyncio.create_task(server.send(token, "workspaces/acme/projects"))
            assert [await server.send(other, "workspaces/acme/projects") for other in (ADA, "bob")] == [200, 200]
            assert not waiting.done()
        assert await waiting == 200

    run(tmp_path, scenario)


def test_a_large_body_waits_only_for_the_threads_of_its_workspace(tmp_path: Path) -> None:  # W25
    large = {"changes": [["i", "note", ["n"], {"text": "x" * 300 * KIB}]]}

    async def scenario(server: Tenants) -> None:
        evil, acme = [f"projects/{await server.create(workspace)}/mutations" for workspace in ("evil", "acme")]
        with server.busy_threads("evil"):
            waiting = asyncio.create_task(server.send(EVE, evil, large))
            assert await server.send(ADA, acme, large) == 200
            assert not waiting.done()
        assert await waiting == 200

    run(tmp_path, scenario)
