"""Requests of users who lose access while sending them, and users who exceed a rate limit."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import pytest

from sharelite.access.auth import Identity
from sharelite.config import Limits
from tests.support.server_thread import ServerThread

pytestmark = pytest.mark.slow

USERS = {"ann": Identity("ann", admin=True), "eve": Identity("eve", {"default": "member"})}


async def login(token: str | None, connection: Any) -> Identity | None:
    return USERS.get(token or "")


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("access") / "data", token="ann", authenticate=login) as serving:
        yield serving


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("PATCH", "", {"name": "team-mine", "public": True}),
        ("POST", "/mutations", {"changes": [["i", "note", ["eve"], {}]]}),
        ("POST", "/sql", {"statements": ["INSERT INTO note(id) VALUES ('eve')"]}),
        ("PUT", "/members/eve", {"role": "owner"}),
        ("POST", "/links", {"role": "editor"}),
        ("POST", "/versions", {"name": "eve was here"}),
        ("POST", "/transactions", {"mode": "immediate"}),
        ("POST", "/transactions", {"mode": "read_only"}),
    ],
)
def test_a_request_has_no_effect_if_its_user_lost_access_meanwhile(
    server: ServerThread, method: str, path: str, body: dict[str, Any]
) -> None:  # P9
    project = project_of_eve(server)
    status, before = send_and_lose_access(server, project, method, path, body)
    assert status == 404
    assert server.http.get(f"/v1/projects/{project}").json() == before
    assert server.http.get(f"/v1/projects/{project}/versions").json() == {"versions": []}


def test_a_transaction_is_not_committed_if_its_user_lost_access_meanwhile(server: ServerThread) -> None:  # P9
    project = project_of_eve(server)
    eve = {"authorization": "Bearer eve"}
    transaction = server.http.post(
        f"/v1/projects/{project}/transactions", json={"mode": "immediate"}, headers=eve
    ).json()
    path = f"/transactions/{transaction['transaction']}"
    insert = {"statements": ["INSERT INTO note(id) VALUES ('eve')"]}
    assert server.http.post(f"/v1/projects/{project}{path}/sql", json=insert, headers=eve).status_code == 200
    status, before = send_and_lose_access(server, project, "POST", f"{path}/commit", {"tag": "eve was here"})
    assert status == 404
    assert server.http.get(f"/v1/projects/{project}").json() == before


def project_of_eve(server: ServerThread) -> str:
    project = server.project()
    server.http.put(f"/v1/projects/{project}/members/eve", json={"role": "owner"}).raise_for_status()
    return project


def send_and_lose_access(
    server: ServerThread, project: str, method: str, path: str, body: dict[str, Any]
) -> tuple[int, dict[str, Any]]:
    """Send a request as Eve, and remove her from the project before its body is complete.

    Returns the status of the response, and the project after that.
    """
    content = json.dumps(body).encode()
    headers = {"authorization": "Bearer eve", "content-type": "application/json", "content-length": str(len(content))}
    with closing(HTTPConnection("127.0.0.1", server.port, timeout=30)) as connection:
        connection.request(method, f"/v1/projects/{project}{path}", content[:5], headers)
        server.http.delete(f"/v1/projects/{project}/members/eve").raise_for_status()
        before = server.http.get(f"/v1/projects/{project}").json()
        connection.send(content[5:])
        return connection.getresponse().status, before


def test_requests_that_name_no_project_are_limited_too(tmp_path: Path) -> None:  # W9
    with ServerThread(tmp_path / "data", limits=Limits(requests=1, requests_burst=20)) as server:
        answers = [server.http.get("/v1/contracts").status_code for _ in range(40)]
    assert (answers[0], answers[-1]) == (200, 429)


def test_a_long_list_of_projects_counts_as_several_requests(tmp_path: Path) -> None:  # W9
    with ServerThread(tmp_path / "data", limits=Limits(requests=1, requests_burst=70)) as server:
        for _ in range(40):
            server.project()
        answers = [server.http.get("/v1/projects").status_code for _ in range(15)]
    assert (answers[0], answers[-1]) == (200, 429)
