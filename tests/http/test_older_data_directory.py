"""A data directory is replaced by an older copy, and clients have seen newer versions (SPEC F2)."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Callable
from contextlib import aclosing
from pathlib import Path
from typing import Any, NamedTuple

import pytest

import sharelite
from tests.support.server_thread import LiveSocket, ServerThread

pytestmark = pytest.mark.slow


class ClientState(NamedTuple):
    """What a client remembers of the commits that the copy lacks."""

    version: int
    digest: str
    event: str
    hello: dict[str, Any]


def note(server: ServerThread, project: str, *ids: str) -> None:
    for id in ids:
        body = {"changes": [["i", "note", [id], {}]]}
        assert server.http.post(f"/v1/projects/{project}/mutations", json=body).status_code == 200


def events(server: ServerThread, project: str) -> list[str]:
    """The ids of all events until now."""
    version = server.http.get(f"/v1/projects/{project}").json()["version"]
    address = f"/v1/projects/{project}/commits"
    headers = {"accept": "text/event-stream"}
    with server.http.stream("GET", address, headers=headers) as stream:
        ids = (line.removeprefix("id: ") for line in stream.iter_lines() if line.startswith("id: "))
        return [next(ids) for _ in range(version)]


def push(ws: LiveSocket, counter: int, **more: Any) -> dict[str, Any]:
    ws.send("push", id=[ws.client, counter], changes=[["i", "note", [f"n{counter}"], {}]], **more)
    return ws.receive()


@pytest.fixture
def restored(tmp_path: Path) -> Callable[[Callable[[ServerThread, str], Any]], tuple[ServerThread, str, Any]]:
    """Lets a client see two commits, then restores a copy from before them."""

    def restore(observe: Callable[[ServerThread, str], Any]) -> tuple[ServerThread, str, Any]:
        data = tmp_path / "data"
        copy = tmp_path / "copy"
        with ServerThread(data) as server:
            project = server.project()
            note(server, project, "old")
        shutil.copytree(data, copy)
        with ServerThread(data) as server:
            note(server, project, "lost 1", "lost 2")
            seen = observe(server, project)
        shutil.rmtree(data)
        copy.rename(data)
        return ServerThread(data), project, seen

    return restore


def observe(server: ServerThread, project: str) -> ClientState:
    with server.open(project, cursor=0) as ws:
        message = ws.receive()
    event = events(server, project)[-1]
    hello = {"cursor": message["commits"][-1]["v"], "digest": message["digest"], "epoch": ws.welcome["epoch"]}
    return ClientState(hello["cursor"], message["digest"], event, hello)


def test_a_cursor_of_a_lost_version_is_reset(restored: Any) -> None:  # F2
    serving, project, seen = restored(observe)
    with serving as server:
        note(server, project, "new 1", "new 2", "new 3", "new 4")
        with server.open(project, **seen.hello) as ws:
            assert ws.receive()["type"] == "reset"
        address = f"/v1/projects/{project}/commits"
        page = server.http.get(address, params={"after": seen.version, "digest": seen.digest})
        live = server.http.get(address, headers={"accept": "text/event-stream", "last-event-id": seen.event})
        assert [(each.status_code, each.json()["error"]["code"]) for each in (page, live)] == [(410, "reset")] * 2


def test_a_cursor_from_before_the_copy_stays_valid(restored: Any) -> None:  # F2
    serving, project, known = restored(events)
    with serving as server:
        note(server, project, "new")
        assert events(server, project)[:2] == known[:2]
        version, epoch, digest = known[1].split("@")
        with server.open(project, cursor=int(version), epoch=epoch, digest=digest) as ws:
            assert ws.receive()["commits"][0]["changes"][0][2] == ["new"]


def test_every_version_of_an_entry_has_its_digest(tmp_path: Path) -> None:  # F2
    with ServerThread(tmp_path / "data") as server:
        project = server.project()
        with server.open(project) as ws:
            for _ in range(50):
                ws.push("n", text=str(_))  # Several of them share an entry.
            while ws.receive()["commits"][-1]["v"] < 51:
                pass
        server.http.head(f"/v1/projects/{project}/db")  # Entries without commits follow.
        for event in events(server, project):
            version, _, digest = event.split("@")
            with server.open(project, cursor=int(version), digest=digest) as ws:
                ws.push("after", text=event)
                assert ws.receive()["type"] == "commits"


def test_a_feed_reports_lost_commits(restored: Any) -> None:  # F2
    async def follow(server: ServerThread, project: str, after: int | str) -> str:
        async with aclosing(sharelite.feed(f"sharelite://127.0.0.1:{server.port}/{project}", after=after)) as feed:
            return str((await anext(feed)).cursor)

    serving, project, cursor = restored(lambda server, project: asyncio.run(follow(server, project, 3)))
    with serving as server:
        note(server, project, "new 1", "new 2", "new 3")
        with pytest.raises(sharelite.OperationalError, match="an older copy of it was restored") as ended:
            asyncio.run(follow(server, project, cursor))
        assert ended.value.code == "reset"


def test_an_unacknowledged_mutation_is_applied_once(restored: Any) -> None:  # M3
    def write(server: ServerThread, project: str) -> str:
        with server.open(project) as ws:
            assert [push(ws, counter)["type"] for counter in (1, 2, 3)] == ["commits"] * 3
            return ws.client

    serving, project, client = restored(write)
    with serving as server, server.open(project, client=client) as ws:
        assert push(ws, 5, acked=3)["code"] == "out_of_order"
        assert [push(ws, counter, acked=3)["type"] for counter in (4, 5, 5)] == ["commits", "commits", "committed"]
        rows = server.http.post(f"/v1/projects/{project}/sql", json={"statements": ["SELECT id FROM note"]}).json()
        assert rows["results"][0]["rows"] == [["n4"], ["n5"], ["old"]]
