"""Scopes over HTTP and websockets: a client that loads one, and the test of convergence for a server or a cluster."""

from __future__ import annotations

import base64
import copy
import json
import random
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from typing import Any, NamedTuple
from urllib.parse import quote

import apsw
from pycrdt import Doc, Text

from tests.support.building_site import MARKER, OWNER, ROWS
from tests.support.changing_site import (
    CHANGING_SITE,
    UPDATES,
    VIEWERS,
    Rows,
    Viewer,
    apply_changes,
    not_empty,
    random_statements,
    read_rows,
)
from tests.support.server_thread import LiveSocket, ServerThread
from tests.support.tenants import Caller
from tests.support.waiting import wait_for


class LoadedScope(NamedTuple):
    """The rows of a file, and the members of the `hello` that continues from it."""

    rows: Rows
    hello: dict[str, Any]


def load_scope(server: ServerThread, project: str, token: str, only: Any = None) -> LoadedScope:
    query = "" if only is None else f"?only={quote(json.dumps(only))}"
    headers = {"authorization": f"Bearer {token}"}
    response = server.http.get(f"/v1/projects/{project}/db{query}", headers=headers, follow_redirects=True)
    assert response.status_code == 200, response.text
    with closing(apsw.Connection(":memory:")) as connection:
        connection.deserialize("main", response.content[:18] + b"\x01\x01" + response.content[20:])  # without WAL
        rows = read_rows(connection)
    cursor = int(response.headers["sharelite-version"])
    return LoadedScope(rows, {"cursor": cursor, "only": only, "loaded": response.headers.get("sharelite-loaded")})


@contextmanager
def open_scope(server: ServerThread, project: str, token: str, only: Any = None) -> Iterator[LiveSocket]:
    with server.open(project, token, **load_scope(server, project, token, only).hello) as socket:
        yield socket


def follow(socket: LiveSocket, loaded: LoadedScope, version: int) -> Rows:
    """The rows of the file after the feed has reached a version, without empty tables."""
    rows = copy.deepcopy(loaded.rows)
    cursor = loaded.hello["cursor"]
    while cursor < version:
        message = socket.receive()
        assert (message["type"], message.get("from")) == ("commits", cursor), message
        for commit in message["commits"]:
            apply_changes(rows, commit["changes"])
        cursor = message["to"]
    return not_empty(rows)


def check_convergence(servers: Sequence[ServerThread], seed: int, steps: int) -> None:
    """Write at random, while clients follow their scopes at any of the servers. Others load theirs on the way, and
    connect at the end. Each must have the rows of its scope at every version."""
    rng = random.Random(seed)
    owner = Caller(servers[0], OWNER)
    project = owner.create("acme", contract=CHANGING_SITE)
    at = f"projects/{project}"
    owner.do("POST", f"{at}/mutations", {"changes": ROWS})
    for viewer in VIEWERS:
        owner.do("PUT", f"{at}/members/{viewer.user}", {"role": viewer.role, "parameters": viewer.parameters})
    for server in servers:
        wait_for(lambda server=server: Caller(server, VIEWERS[-1].user).status("GET", at) == 200)  # type: ignore[misc]
    with ExitStack() as stack:
        live = []
        for viewer in VIEWERS:
            server = rng.choice(servers)
            loaded = load_scope(server, project, viewer.user, viewer.only)
            live.append((viewer, loaded, stack.enter_context(server.open(project, viewer.user, **loaded.hello))))
        offline = []
        for step in range(steps):
            _write(owner, project, rng)
            if step % 10 == 0:
                viewer = rng.choice(VIEWERS)
                offline.append((viewer, load_scope(rng.choice(servers), project, viewer.user, viewer.only)))
        history = _history(owner, project)
        for viewer, loaded in offline:
            socket = stack.enter_context(rng.choice(servers).open(project, viewer.user, **loaded.hello))
            live.append((viewer, loaded, socket))
        for viewer, loaded, socket in live:
            _check_feed(viewer, loaded, socket, history)


def _write(owner: Caller, project: str, rng: random.Random) -> None:
    at = f"projects/{project}"
    kind = rng.random()
    if kind < 0.06:
        owner.do("POST", f"{at}/rollback", {"to": rng.randint(2, owner.do("GET", at)["version"]), "partial": True})
    elif kind < 0.1:
        fork = owner.create("acme", **{"from": {"project": project}})
        owner.send("POST", f"projects/{fork}/sql", {"statements": random_statements(rng)})
        owner.do("POST", f"{at}/merge", {"from": fork, "prefer": "theirs"})
    elif kind < 0.2:
        document: Doc[Text] = Doc()
        document.get("text", type=Text).insert(0, "typed")
        cells = {"data": {"$b": base64.b64encode(document.get_update()).decode()}}
        key = [rng.choice(["wall", "roof", "pipe"]), f"{rng.getrandbits(64):x}"]
        owner.send("POST", f"{at}/mutations", {"changes": [["i", UPDATES, key, cells]]})
    else:
        assert owner.status("POST", f"{at}/sql", {"statements": random_statements(rng)}) < 500


def _history(owner: Caller, project: str) -> list[Rows]:
    """The rows of the whole project at each version."""
    history: list[Rows] = [{}]
    while page := owner.do("GET", f"projects/{project}/commits?after={len(history) - 1}")["commits"]:
        for commit in page:
            history.append(copy.deepcopy(history[-1]))
            apply_changes(history[-1], commit["changes"])
    return history


def _check_feed(viewer: Viewer, loaded: LoadedScope, socket: LiveSocket, history: list[Rows]) -> None:
    rows = loaded.rows
    cursor = loaded.hello["cursor"]
    assert cursor >= len(history) or not_empty(rows) == viewer.expected(history[cursor])
    while cursor < len(history) - 1:
        message = socket.receive()
        assert (message["type"], message.get("from")) == ("commits", cursor), message
        assert viewer.role == "editor" or f"{MARKER}_" not in json.dumps(message)
        commits = {commit["v"]: commit for commit in message["commits"]}
        assert all(commit.keys() <= {"v", "at", "by", "by_name", "kind", "changes"} for commit in commits.values())
        for version in range(cursor + 1, min(message["to"] + 1, len(history))):
            apply_changes(rows, commits[version]["changes"] if version in commits else ())
            assert not_empty(rows) == viewer.expected(history[version]), f"{viewer.user} at version {version}"
        cursor = message["to"]
