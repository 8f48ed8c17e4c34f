"""A project on a server under test, over HTTP and by SQL."""

from __future__ import annotations

import json
import secrets
from typing import Any

import httpx

from tests.support.server_thread import ServerThread
from tests.support.write_pipelines import SCENE


def error(answer: httpx.Response) -> tuple[int, str]:
    """Status and code of an error. Checks its format."""
    found = answer.json()["error"]
    assert found.keys() == {"code", "message", "errors"} and found["message"] and isinstance(found["errors"], list)
    return answer.status_code, found["code"]


class HttpProject:
    """A project on a server, over HTTP."""

    def __init__(self, server: ServerThread, contract: Any = SCENE) -> None:
        self.http = server.http
        self.contract = server.new_name()
        assert server.http.put(f"/v1/contracts/{self.contract}", json=contract).status_code == 201
        created = server.http.post("/v1/projects", json={"name": self.contract, "contract": self.contract})
        assert created.status_code == 201, created.text
        self.id = created.json()["id"]
        self.at = f"/v1/projects/{created.json()['id']}"

    @classmethod
    def existing(cls, server: ServerThread, id: str) -> HttpProject:
        plan = cls.__new__(cls)
        plan.http = server.http
        plan.id = id
        plan.at = f"/v1/projects/{id}"
        return plan

    def follow(self, contract: Any) -> None:
        """Upgrade the contract, even if data is lost."""
        answer = self.http.put(f"/v1/contracts/{self.contract}?lose_data=true", json=contract)
        assert all(each["problem"] is None for each in answer.json()["projects"]), answer.text

    def do(self, *changes: Any, **more: Any) -> int:
        """Commit changes. Returns the new version."""
        answer = self.http.post(f"{self.at}/mutations", json={"changes": changes, **more})
        assert answer.status_code == 200, answer.text
        return int(answer.json()["version"])

    def rows(self, sql: str = "SELECT id, text, size FROM note ORDER BY id") -> list[Any]:
        answer = self.http.post(f"{self.at}/sql", json={"statements": [sql]})
        assert answer.status_code == 200, answer.text
        found: list[Any] = answer.json()["results"][0]["rows"]
        return found

    def rollback(self, to: int | str, **more: Any) -> Any:
        answer = self.http.post(f"{self.at}/rollback", json={"to": to, **more})
        assert answer.status_code == 200, answer.text
        return answer.json()

    def get(self, what: str, **params: Any) -> Any:
        answer = self.http.get(f"{self.at}/{what}", params=params)
        assert answer.status_code == 200, answer.text
        return answer.json()


class Sql:
    """Sends statements to one project."""

    def __init__(self, server: ServerThread, contract: dict[str, Any] | None = SCENE) -> None:
        """Without a contract, SQL creates the tables."""
        given = {} if contract is None else {"contract": contract}
        answer = server.http.post("/v1/projects", json={"name": secrets.token_hex(8), **given})
        assert answer.status_code == 201, answer.text
        self.server = server
        self.project = answer.json()["id"]
        self.address = f"/v1/projects/{self.project}/sql"

    def post(self, *statements: Any, headers: dict[str, str] | None = None, **more: Any) -> httpx.Response:
        return self.server.http.post(self.address, json={"statements": statements, **more}, headers=headers)

    def run(self, *statements: Any, **more: Any) -> list[dict[str, Any]]:
        """The results of these statements."""
        answer = self.post(*statements, **more)
        assert answer.status_code == 200, answer.text
        results: list[dict[str, Any]] = answer.json()["results"]
        return results

    def rows(self, sql: str, *params: Any) -> list[Any]:
        rows: list[Any] = self.run({"sql": sql, "params": list(params)})[0]["rows"]
        return rows

    def rejected(self, *statements: Any, **more: Any) -> tuple[int, str, str]:
        answer = self.post(*statements, **more)
        status, code = error(answer)
        return status, code, answer.json()["error"]["message"]

    def version(self) -> int:
        return int(self.server.http.get(f"/v1/projects/{self.project}").json()["version"])

    def publish(self) -> int:
        """Publish a snapshot. Returns its version."""
        answer = self.server.http.get(f"/v1/projects/{self.project}/db")
        return int(answer.headers["sharelite-version"])

    def commits(self, after: int = 0) -> list[Any]:
        found: list[Any] = self.server.http.get(f"/v1/projects/{self.project}/commits", params={"after": after}).json()[
            "commits"
        ]
        return found

    def lines(self, *statements: Any, **more: Any) -> list[Any]:
        answer = self.post(*statements, headers={"accept": "application/x-ndjson"}, **more)
        assert answer.status_code == 200, answer.text
        return [json.loads(line) for line in answer.text.splitlines()]
