"""A real server with two projects: one that is attacked, and a neighbour that must not notice."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from tests.support.raw_client import RawClient
from tests.support.server_process import RunningServer

TEXT = {"type": "string"}
NUMBER = {"type": "integer"}
COLOR = {"type": "string", "pattern": "^#[0-9a-f]{6}$"}
CONTRACT: dict[str, Any] = {
    "$schema": "https://json-schema.org/draft/2020-12/schema",
    "type": "object",
    "properties": {
        "node": {
            "type": "array",
            "x-sql": {"tree": "parent"},
            "items": {
                "type": "object",
                "required": ["id", "name"],
                "properties": {
                    "id": TEXT,
                    "name": {"type": "string", "maxLength": 20},
                    "parent": {"type": "string", "x-sql": {"references": "node", "onDelete": "cascade"}},
                    "size": {"type": "integer", "minimum": 0},
                    "weight": {"type": "number"},
                    "note": TEXT,
                    "style": {"type": "object", "properties": {"color": COLOR}},
                },
                "additionalProperties": False,
            },
        },
        "seat": {
            "type": "array",
            "x-sql": {"unique": [["line", "number"], ["guest"]]},
            "items": {
                "type": "object",
                "required": ["id"],
                "properties": {"id": TEXT, "line": NUMBER, "number": NUMBER, "guest": TEXT},
                "additionalProperties": False,
            },
        },
    },
}


class Target:
    """The server, the attacked project and its neighbour."""

    def __init__(self, server: RunningServer) -> None:
        self.server = server
        self.project = server.create("abused", CONTRACT)
        self.neighbour = server.create("neighbour", CONTRACT)

    def window(self, project: str | None = None) -> RawClient:
        return RawClient(self.server, project or self.project)

    def neighbour_is_undisturbed(self) -> bool:
        """Whether the neighbour can still commit."""
        with self.window(self.neighbour) as window:
            return bool(window.push([["s", "node", ["n"], {"name": window.client[:16]}]])["type"] == "commits")

    def rows(self, table: str = "node") -> int:
        """The number of rows that the commits of the attacked project add up to."""
        status, answer = self.server.request("GET", f"/v1/projects/{self.project}/commits?after=0&limit=1000")
        assert status == 200, answer
        kinds = [change[0] for commit in answer["commits"] for change in commit["changes"] if change[1] == table]
        return kinds.count("i") - kinds.count("d")


@pytest.fixture(scope="module")
def target(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Target]:
    with RunningServer(tmp_path_factory.mktemp("target") / "data") as server:
        yield Target(server)
