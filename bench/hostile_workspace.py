"""A workspace that does its worst within its quotas.

It writes, runs SQL, keeps projects open, imports, types shared text, sends signals, lists, and sends denied requests.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import sqlite3
import time
from collections.abc import Awaitable, Callable
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

import httpx

from sharelite.config import Limits
from tests.http.test_shared_text import contract as text_contract
from tests.http.test_shared_text import typed
from tests.unit.access.test_auth import HS256, signed

from . import common
from .raw import AsyncWebSocket, connect, new_client, text_frame
from .throughput import Writer

#: Loops of each kind. The other open projects have one writer each, on a socket.
TYPISTS = 8
READERS = 16
IMPORTERS = 2
LISTERS = 4
STRANGERS = 4
#: Sockets of the shared texts that send signals, at half the rate that each one may have.
SIGNALLERS = 50
ENDLESS_SQL = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"


def write_keys(data: Path) -> Path:
    path = data.with_name(f"{data.name}-keys.json")
    path.write_text(json.dumps({"keys": [HS256]}))
    return path


def token_for(workspace: str, user: str = "owner") -> str:
    return signed({"sub": f"{workspace}-{user}", "exp": int(time.time()) + 3600, "workspaces": {workspace: "owner"}})


def client_for(port: int, workspace: str, user: str = "owner") -> httpx.AsyncClient:
    headers = {"authorization": f"Bearer {token_for(workspace, user)}"}
    return httpx.AsyncClient(base_url=f"http://127.0.0.1:{port}/v1", headers=headers, timeout=None, verify=False)


async def create_project(port: int, workspace: str, has_text: bool = False) -> str:
    """A project with one shared text, or like that of `common.project`."""
    contract = text_contract() if has_text else common.contract(10)
    rows = [["i", "note", ["n"], {}]] if has_text else [["i", "item", [f"r{n}"], {}] for n in range(common.ROWS)]
    async with client_for(port, workspace) as http:
        project = _json(await http.post(f"/workspaces/{workspace}/projects", json={"contract": contract}))["id"]
        _json(await http.post(f"/projects/{project}/mutations", json={"changes": rows}))
    return str(project)


async def do_the_worst(port: int, workspace: str) -> list[asyncio.Task[None]]:
    quota = Limits().quota_open_projects
    assert quota is not None
    texts = [await create_project(port, workspace, has_text=True) for _ in range(TYPISTS)]
    projects = [await create_project(port, workspace) for _ in range(quota - TYPISTS - IMPORTERS)]
    values = itertools.count(1)
    writers = []
    for project in projects:
        client = new_client()
        writers.append(Writer(await connect(port, project, client, token_for(workspace)), client, values))
    for writer in writers:
        writer.more(1)
    steps: list[Callable[[httpx.AsyncClient], Awaitable[None]]] = [partial(_type, project) for project in texts]
    steps += [partial(_read, project) for project in projects[:READERS]]
    steps += [partial(_import, workspace, _database())] * IMPORTERS
    steps += [partial(_list, workspace)] * LISTERS + [_name_other_workspaces] * STRANGERS
    sockets = [await connect(port, texts[n % TYPISTS], new_client(), token_for(workspace)) for n in range(SIGNALLERS)]
    loops = [_repeat(step, client_for(port, workspace, str(n))) for n, step in enumerate(steps)]
    return [asyncio.create_task(loop) for loop in (*loops, _signal(sockets))]


async def _signal(sockets: list[AsyncWebSocket]) -> None:
    signal = text_frame(json.dumps({"type": "signal", "topic": "cursor", "data": list(range(100))}).encode())
    while True:
        for each in sockets:
            assert not each.closed.done(), "a socket was closed"
            each.transport.write(signal)
        await asyncio.sleep(2 / Limits().signals)


async def _repeat(step: Callable[[httpx.AsyncClient], Awaitable[None]], http: httpx.AsyncClient) -> None:
    async with http:
        while True:
            await step(http)


async def _type(project: str, http: httpx.AsyncClient) -> None:
    _json(await http.post(f"/projects/{project}/mutations", json={"changes": typed(*["word "] * 20)}))


async def _read(project: str, http: httpx.AsyncClient) -> None:
    response = await http.post(f"/projects/{project}/sql", json={"statements": [ENDLESS_SQL]})
    assert response.json()["error"]["code"] in ("over_budget", "unavailable"), response.text


async def _list(workspace: str, http: httpx.AsyncClient) -> None:
    response = await http.get(f"/workspaces/{workspace}/projects?limit=200&sort=title")
    assert response.status_code in (200, 429), response.text


async def _name_other_workspaces(http: httpx.AsyncClient) -> None:
    for workspace in ("quiet", new_client()):
        response = await http.get(f"/workspaces/{workspace}")
        assert response.status_code in (403, 429), response.text


async def _import(workspace: str, file: bytes, http: httpx.AsyncClient) -> None:
    begun = _json(await http.post(f"/workspaces/{workspace}/imports", json={"title": "Old", "size": len(file)}))
    path = f"/imports/{begun['id']}"
    _json(await http.put(f"{path}?offset=0", content=file, headers={"content-type": "application/octet-stream"}))
    _json(await http.post(f"{path}/finish", json={}))
    while (state := _json(await http.get(path))["state"]) == "working":
        await asyncio.sleep(0.1)
    assert state == "ready"


def _database() -> bytes:
    with closing(sqlite3.connect(":memory:")) as database:
        database.execute("CREATE TABLE item(id INTEGER PRIMARY KEY, text TEXT)")
        database.executemany("INSERT INTO item VALUES(?, ?)", [(n, f"row {n}") for n in range(50_000)])
        database.commit()
        return database.serialize()


def _json(response: httpx.Response) -> Any:
    assert response.is_success, response.text
    return response.json()
