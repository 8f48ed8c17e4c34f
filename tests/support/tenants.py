"""Users of several workspaces, whose token is their name."""

from __future__ import annotations

from typing import Any

import httpx

from sharelite.access.auth import Identity
from tests.support.server_thread import NOTES, ServerThread


async def login(token: str | None, connection: object) -> Identity | None:
    """Accepts `root`, a plain user such as `ada`, and a user with a role in a workspace: `ada:acme:owner`."""
    if token is None:
        return None
    user, *grant = token.split(":")
    workspaces: Any = dict([grant]) if grant else {}
    return Identity(user, workspaces, admin=user == "root", name=user.title())


class Caller:
    """Sends requests with one token. Paths begin after `/v1/`."""

    def __init__(self, server: ServerThread, token: str | None) -> None:
        self.server = server
        self.token = token

    def send(self, method: str, path: str, body: Any = None) -> httpx.Response:
        request = self.server.http.build_request(method, f"/v1/{path}", json=body)
        request.headers.pop("authorization", None)
        if self.token is not None:
            request.headers["authorization"] = f"Bearer {self.token}"
        return self.server.http.send(request)

    def status(self, method: str, path: str, body: Any = None) -> int:
        return self.send(method, path, body).status_code

    def do(self, method: str, path: str, body: Any = None) -> Any:
        """The JSON of a response that must be a success."""
        response = self.send(method, path, body)
        assert response.is_success, response.text
        return response.json() if response.content else None

    def create(self, workspace: str, **members: Any) -> str:
        """Create a project, of notes unless it is a copy."""
        body = members if "from" in members else {"contract": NOTES, **members}
        return str(self.do("POST", f"workspaces/{workspace}/projects", body)["id"])

    def titles(self, path: str) -> list[str]:
        return [project["title"] for project in self.do("GET", path)["projects"]]

    def write(self, project: str, text: str) -> int:
        """Set the text of a note. Returns the status."""
        return self.status("POST", f"projects/{project}/mutations", {"changes": [["s", "note", ["n"], {"text": text}]]})
