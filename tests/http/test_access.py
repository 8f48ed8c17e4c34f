"""Every route and every websocket message against every kind of caller (SPEC P).

The answers are written by hand. Do not derive them from the routes: then a wrong role there would go unnoticed.
"""

from __future__ import annotations

import json
import re
import secrets
import sqlite3
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from functools import cached_property
from typing import Any, Literal, NamedTuple

import httpx
import pytest
from starlette.routing import Mount, Route, WebSocketRoute
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect

from sharelite.access.auth import Identity
from sharelite.api.http.routes.route_table import all_routes
from sharelite.api.websocket.sql_connection import REQUEST_TYPES
from sharelite.config import BackupPolicy, Limits
from sharelite.sync.sessions.session_messages import Message
from tests.support.in_process_cluster import in_process_cluster
from tests.support.project_assets import AssetFiles, ProjectAssets
from tests.support.server_thread import TIMEOUT, ServerThread, location
from tests.support.waiting import wait_for

#: The columns of the table, and their tokens. Only `pub` asks for a public project. The project is in the workspace
#: `default`. `part` and `hide` have roles of the contract: both write only notes, and `hide` cannot see tasks.
#: `{name}` stands for that member of `Scene`.
CALLERS = {
    "none": None,
    "bad": "forged",
    "pub": None,
    "othr": "owner of another workspace",
    "crea": "member of the workspace",
    "read": "reader",
    "part": "writer in {target}",
    "hide": "guest in {target}",
    "edit": "editor",
    "own": "owner",
    "mrea": "member who reads",
    "mown": "member who owns",
    "lrea": "{reader_link}",
    "ledi": "{editor_link}",
    "adm": "admin ann",
}
#: Most of these are one user, so that the role decides, and not who began a transaction or an import.
TOKENS = {
    "owner of another workspace": Identity("ann", {"other": "owner"}),
    "member of the workspace": Identity("ann", {"default": "member", "unused": "member"}),
    "reader": Identity("ann", {"default": "reader", "unused": "reader"}),
    "editor": Identity("ann", {"default": "editor", "unused": "editor"}),
    "owner": Identity("ann", {"default": "owner", "unused": "owner"}),
    "member who reads": Identity("mia"),
    "member who owns": Identity("max"),
    "another user": Identity("bob", admin=True),
    **{f"admin {user}": Identity(user, admin=True) for user in ("ann", "mia", "max")},
}
MEMBERS = {"mia": "reader", "max": "owner"}
ADMIN = "admin ann"


class Case(NamedTuple):
    """A valid request, and the answer to each of `CALLERS`: `ok`, `--` (a list without the item) or a status.

    `action` is a method and a path, or a websocket, a type of message and optionally a project. `{name}`
    stands for that member of `Scene`.
    """

    answers: str
    action: str
    body: Any = None

    @property
    def expected(self) -> dict[str, str]:
        return dict(zip(CALLERS, self.answers.split(), strict=True))

    @property
    def needs_cluster(self) -> bool:
        return "/v1/cluster" in self.action


P = "/v1/projects/{project}"
W = "/v1/workspaces/default"
#: The server sends nothing to this address.
WEBHOOK = {"url": "http://localhost/", "events": ["project.deleted"]}
COPY = {"from": {"project": "{project}"}}
READ = {"statements": ["SELECT * FROM note"]}
WRITE = {"statements": ["INSERT INTO note(id) VALUES ('{unique}')"]}
DEFINE = {"statements": ["CREATE TABLE t{unique}(id INTEGER PRIMARY KEY)"]}
NOTE = {"id": ["{unique}", 1], "changes": [["i", "note", ["{unique}"], {}]]}
TASK = {"id": ["{unique}", 1], "changes": [["i", "task", ["{unique}"], {}]]}
COLUMNS = {"id": {"type": "string"}, "text": {"type": "string"}}
ROWS = {
    "type": "array",
    "x-sql": {"fulltext": ["text"]},
    "items": {"type": "object", "required": ["id"], "properties": COLUMNS},
}
ROLES = {"writer": {"*": {"read": True}, "note": {"write": True}}, "guest": {"note": {"write": True}}}
CONTRACT = {"type": "object", "properties": {"note": ROWS, "task": ROWS}, "x-access": ROLES}
#: No row refers to it.
ASSET = AssetFiles({"plan.txt": b"plan"})

# fmt: off
TABLE = [
    #     none bad  pub  othr crea read part hide edit own  mrea mown lrea ledi adm
    Case("ok   401  ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", "GET /v1/me"),
    Case("401  401  401  --   --   ok   ok   ok   ok   ok   ok   ok   403  403  ok", "GET /v1/projects"),
    Case("401  401  401  --   --   ok   ok   ok   ok   ok   ok   ok   403  403  ok", "GET /v1/projects?name={name}"),
    Case("401  401  401  --   --   ok   ok   ok   ok   ok   ok   ok   403  403  ok", f"GET {W}/projects"),
    Case("401  401  401  403  ok   403  403  403  ok   ok   403  403  403  403  ok", "POST /v1/projects", {}),
    Case("401  401  401  403  ok   403  403  403  ok   ok   403  403  403  403  ok", f"POST {W}/projects",
         {"contract": "notes"}),
    Case("401  401  401  ok   403  403  403  403  403  403  403  403  403  403  ok",
         "POST /v1/workspaces/other/projects", {}),
    Case("401  401  401  403  404  403  403  403  ok   ok   403  403  403  403  ok", f"POST {W}/projects", COPY),
    Case("401  401  401  404  403  403  403  403  403  403  403  403  403  403  ok",
         "POST /v1/workspaces/other/projects", COPY),
    Case("401  401  401  403  404  403  403  403  ok   ok   403  403  403  403  ok", f"POST {W}/projects",
         {"id": ["{earlier_creation}", 1]}),
    Case("401  401  ok   404  404  ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", f"GET {P}"),
    Case("401  401  401  404  404  ok   ok   ok   ok   ok   ok   ok   404  404  ok", "GET /v1/projects/name:{name}"),
    Case("401  401  401  404  404  403  403  403  403  ok   403  403  403  403  ok", f"PATCH {P}",
         {"name": "team-{unique}"}),
    Case("401  401  401  404  404  403  403  403  403  ok   403  ok   403  403  ok",
         f"PATCH {P}", {"title": "{unique}"}),
    Case("401  401  401  404  404  403  403  403  403  ok   403  ok   403  403  ok", "PATCH /v1/projects/{spare}",
         {"public": True}),
    Case("401  401  401  404  404  403  403  403  403  ok   403  ok   403  403  ok", "DELETE /v1/projects/{spare}"),

    #     none bad  pub  othr crea read part hide edit own  mrea mown lrea ledi adm
    Case("401  401  401  404  404  403  403  403  403  ok   403  ok   403  403  ok", f"GET {P}/members"),
    Case("401  401  401  404  404  403  403  403  403  ok   403  ok   403  403  ok", f"PUT {P}/members/{{unique}}",
         {"role": "owner"}),
    Case("401  401  401  404  404  403  403  403  403  ok   403  ok   403  403  ok", f"DELETE {P}/members/{{member}}"),
    Case("401  401  401  404  404  403  403  403  403  ok   403  ok   403  403  ok", f"GET {P}/links"),
    Case("401  401  401  404  404  403  403  403  403  ok   403  ok   403  403  ok",
         f"POST {P}/links", {"role": "editor"}),
    Case("401  401  401  404  404  403  403  403  403  ok   403  ok   403  403  ok", f"DELETE {P}/links/{{link}}"),
    Case("401  401  401  --   ok   ok   --   --   ok   ok   --   --   403  403  ok", "GET /v1/workspaces"),
    Case("401  401  401  403  403  403  403  403  403  ok   403  403  403  403  ok", f"GET {W}"),
    Case("401  401  401  403  403  403  403  403  403  ok   403  403  403  403  ok",
         f"PATCH {W}", {"retention_days": 9000}),
    Case("401  401  401  403  403  403  403  403  403  ok   403  403  403  403  ok", f"DELETE {W}/members/{{member}}"),
    Case("401  401  401  403  403  403  403  403  403  ok   403  403  403  403  ok", "DELETE /v1/workspaces/unused"),
    Case("401  401  401  403  403  403  403  403  403  ok   403  403  403  403  ok", f"GET {W}/webhooks"),
    Case("401  401  401  403  403  403  403  403  403  ok   403  403  403  403  ok", f"POST {W}/webhooks", WEBHOOK),
    Case("401  401  401  403  403  403  403  403  403  ok   403  403  403  403  ok",
         f"POST {W}/webhooks/{{webhook}}/test"),
    Case("401  401  401  403  403  403  403  403  403  ok   403  403  403  403  ok",
         f"DELETE {W}/webhooks/{{webhook}}"),

    #     none bad  pub  othr crea read part hide edit own  mrea mown lrea ledi adm
    Case("401  401  ok   404  404  ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", f"GET {P}/contract"),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", f"GET {P}/tables"),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", f"GET {P}/commits"),
    Case("401  401  ok   404  404  ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", f"GET {P}/db"),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", f"GET {P}/snapshot"),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", f"GET {P}/snapshots"),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok",
         f"GET {P}/pages?from={{snapshot}}&to={{snapshot}}"),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok",
         "GET /v1/snapshots/{project}/{snapshot}.db"),
    Case("ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok",
         "GET /v1/snapshots/{project}/{signed_file}"),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", f"GET {P}/export?format=ndjson"),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", f"GET {P}/search?text=harbour"),

    #     none bad  pub  othr crea read part hide edit own  mrea mown lrea ledi adm
    Case("401  401  401  404  404  403  403  403  ok   ok   403  ok   403  ok   ok", f"PUT {P}/assets/{{asset}}",
         ASSET.manifest),
    Case("401  401  401  404  404  403  403  403  ok   ok   403  ok   403  ok   ok", f"PUT {P}/assets/{{asset}}/0",
         ASSET.pieces[0]),
    Case("401  401  401  404  404  403  403  403  ok   ok   403  ok   403  ok   ok", f"GET {P}/assets"),
    Case("401  401  ok   404  404  ok   ok   --   ok   ok   ok   ok   ok   ok   ok", f"GET {P}/assets?ids={{asset}}"),
    Case("401  401  ok   404  404  ok   ok   404  ok   ok   ok   ok   ok   ok   ok", f"GET {P}/assets/{{asset}}"),
    Case("401  401  401  404  404  403  403  403  403  ok   403  ok   403  403  ok", f"DELETE {P}/assets/{{asset}}"),
    Case("401  401  401  404  404  403  403  403  403  ok   403  ok   403  403  ok", f"POST {P}/assets/prune", {}),
    Case("403  403  ok   403  403  403  403  403  403  403  403  403  403  403  403",
         "GET /v1/assets/{project}/-/{asset}/plan.txt"),
    Case("ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok",
         "GET /v1/assets/{project}/{asset_signature}/{asset}/plan.txt"),

    #     none bad  pub  othr crea read part hide edit own  mrea mown lrea ledi adm
    Case("401  401  401  404  404  403  ok   ok   ok   ok   403  ok   403  ok   ok", f"POST {P}/mutations", NOTE),
    Case("401  401  401  404  404  403  403  422  ok   ok   403  ok   403  ok   ok", f"POST {P}/mutations", TASK),
    Case("401  401  401  404  404  403  403  403  ok   ok   403  ok   403  ok   ok", f"POST {P}/csv?table=note",
         b"text\nHarbour\n"),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", f"POST {P}/sql", READ),
    Case("401  401  401  404  404  403  403  403  ok   ok   403  ok   403  ok   ok", f"POST {P}/sql", WRITE),
    Case("401  401  401  404  404  403  403  403  403  ok   403  ok   403  403  ok", "POST /v1/projects/{spare}/sql",
         DEFINE),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", f"POST {P}/transactions",
         {"mode": "deferred"}),
    Case("401  401  401  404  404  403  403  403  ok   ok   403  ok   403  ok   ok", f"POST {P}/transactions",
         {"mode": "immediate"}),
    Case("401  401  410  404  404  ok   ok   403  ok   ok   ok   ok   410  410  ok",
         f"POST {P}/transactions/{{transaction}}/sql", READ),
    Case("401  401  410  404  404  403  403  403  ok   ok   403  ok   410  410  ok",
         f"POST {P}/transactions/{{transaction}}/sql", WRITE),
    Case("401  401  410  404  404  410  410  403  410  410  410  410  410  410  410",
         f"POST {P}/transactions/{{bobs_transaction}}/sql", READ),
    Case("401  401  410  404  404  ok   ok   403  ok   ok   ok   ok   410  410  ok",
         f"POST {P}/transactions/{{transaction}}/commit", {}),
    Case("401  401  401  404  404  403  403  403  ok   ok   403  ok   403  410  ok",
         f"POST {P}/transactions/{{with_write}}/commit", {}),
    Case("401  401  410  404  404  410  410  403  410  410  410  410  410  410  410",
         f"POST {P}/transactions/{{bobs_transaction}}/commit", {}),
    Case("401  401  410  404  404  ok   ok   403  ok   ok   ok   ok   410  410  ok",
         f"DELETE {P}/transactions/{{transaction}}"),
    Case("401  401  410  404  404  410  410  403  410  410  410  410  410  410  410",
         f"DELETE {P}/transactions/{{bobs_transaction}}"),

    #     none bad  pub  othr crea read part hide edit own  mrea mown lrea ledi adm
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", f"GET {P}/history"),
    Case("401  401  401  404  404  403  403  403  403  ok   403  ok   403  403  ok", f"DELETE {P}/history?before=1"),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", f"GET {P}/diff?from=1"),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", f"GET {P}/versions"),
    Case("401  401  401  404  404  403  403  403  ok   ok   403  ok   403  ok   ok", f"POST {P}/versions",
         {"name": "v{unique}"}),
    Case("401  401  401  404  404  403  403  403  ok   ok   403  ok   403  ok   ok", f"PATCH {P}/versions/{{named}}",
         {"name": "v{unique}"}),
    Case("401  401  401  404  404  403  403  403  ok   ok   403  ok   403  ok   ok", f"DELETE {P}/versions/{{named}}"),
    Case("401  401  401  404  404  403  403  403  ok   ok   403  ok   403  ok   ok", f"POST {P}/rollback", {"to": 1}),
    Case("401  401  401  404  404  403  403  403  ok   ok   403  ok   403  404  ok",
         f"POST {P}/merge", {"from": "{fork}"}),
    Case("401  401  401  404  404  403  403  403  404  404  403  404  403  404  409", f"POST {P}/merge",
         {"from": "{hidden_fork}"}),

    #     none bad  pub  othr crea read part hide edit own  mrea mown lrea ledi adm
    Case("401  401  401  ok   ok   ok   ok   ok   ok   ok   ok   ok   403  403  ok", "GET /v1/imports"),
    Case("401  401  401  403  ok   403  403  403  ok   ok   403  403  403  403  ok", "POST /v1/imports", {"size": 512}),
    Case("401  401  401  403  ok   403  403  403  ok   ok   403  403  403  403  ok",
         f"POST {W}/imports", {"size": 512}),
    Case("401  401  401  ok   ok   ok   ok   ok   ok   ok   ok   ok   403  403  ok", "GET /v1/imports/{upload}"),
    Case("401  401  401  404  404  404  404  404  404  404  404  404  403  403  404", "GET /v1/imports/{bobs_upload}"),
    Case("401  401  401  ok   ok   ok   ok   ok   ok   ok   ok   ok   403  403  ok", "PUT /v1/imports/{upload}",
         b"SQLite format 3\0"),
    Case("401  401  401  404  404  404  404  404  404  404  404  404  403  403  404", "PUT /v1/imports/{bobs_upload}",
         b"SQLite format 3\0"),
    Case("401  401  401  ok   ok   ok   ok   ok   ok   ok   ok   ok   403  403  ok", "DELETE /v1/imports/{upload}"),
    Case("401  401  401  404  404  404  404  404  404  404  404  404  403  403  404",
         "DELETE /v1/imports/{bobs_upload}"),
    Case("401  401  401  403  ok   403  403  403  ok   ok   403  403  403  403  ok",
         "POST /v1/imports/{complete_upload}/finish", {}),

    #     none bad  pub  othr crea read part hide edit own  mrea mown lrea ledi adm
    Case("401  401  401  ok   ok   403  403  403  ok   ok   403  403  403  403  ok", "GET /v1/contracts"),
    Case("401  401  401  ok   ok   403  403  403  ok   ok   403  403  403  403  ok", "GET /v1/contracts/notes"),
    Case("401  401  401  403  403  403  403  403  403  403  403  403  403  403  ok", "PUT /v1/contracts/c{unique}",
         CONTRACT),
    Case("401  401  401  403  403  403  403  403  403  403  403  403  403  403  ok", "GET /v1/backup"),
    Case("401  401  401  403  403  403  403  403  403  403  403  403  403  403  ok", "POST /v1/backup/restore",
         {"project": "{backed_up}", "name": "team-{unique}"}),
    Case("401  401  401  403  403  403  403  403  403  403  403  403  403  403  ok", "GET /v1/cluster"),
    Case("401  401  401  403  403  403  403  403  403  403  403  403  403  403  ok",
         "POST /v1/cluster", {"transfer": None}),
    # This server is not a shard.
    Case("401  401  401  403  403  403  403  403  403  403  403  403  403  403  404", "GET /v1/shards"),
    Case("401  401  401  403  403  403  403  403  403  403  403  403  403  403  404", "POST /v1/shards/slots"),
    Case("401  401  401  403  403  403  403  403  403  403  403  403  403  403  404",
         "POST /v1/shards/moves", {"slots": "40-7f", "to": 1}),
    Case("401  401  401  403  403  403  403  403  403  403  403  403  403  403  404", "DELETE /v1/shards/moves"),
    Case("401  401  401  403  403  403  403  403  403  403  403  403  403  403  ok", "GET /metrics"),
    Case("ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", "GET /healthz"),
    Case("ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", "GET /readyz"),
    Case("ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", "GET /openapi.json"),
    Case("ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", "GET /"),
    Case("ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", "GET /console/index.html"),
    Case("ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", "GET /client/sharelite.js"),
    Case("ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", "GET /demo/index.html"),
    Case("ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", "GET /docs/index.html"),

    #     none bad  pub  othr crea read part hide edit own  mrea mown lrea ledi adm
    Case("401  401  ok   404  404  ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", "live hello"),
    Case("401  401  403  404  404  403  ok   ok   ok   ok   403  ok   403  ok   ok", "live push", NOTE),
    Case("401  401  403  404  404  403  403  422  ok   ok   403  ok   403  ok   ok", "live push", TASK),
    Case("401  401  ok   404  404  ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", "live presence",
         {"state": "at {unique}"}),
    Case("401  401  ok   404  404  ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", "live signal",
         {"topic": "at {unique}"}),
    Case("401  401  403  404  404  ok   ok   ok   ok   ok   403  403  403  403  ok", "live auth", {"token": "reader"}),
    Case("401  401  403  404  404  403  403  403  403  403  403  403  403  403  403", "live auth",
         {"token": "another user"}),
    Case("401  401  ok   404  404  ok   ok   ok   ok   ok   ok   ok   ok   ok   ok", "live ping"),

    #     none bad  pub  othr crea read part hide edit own  mrea mown lrea ledi adm
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", "sql hello"),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", "sql sql", READ),
    Case("401  401  403  404  404  403  403  403  ok   ok   403  ok   403  ok   ok", "sql sql", WRITE),
    Case("401  401  403  404  404  403  403  403  403  ok   403  ok   403  403  ok", "sql sql {spare}", DEFINE),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", "sql prepare",
         {"sql": "DELETE FROM note"}),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", "sql finalize", {"prepared": 1}),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", "sql begin", {"mode": "deferred"}),
    Case("401  401  403  404  404  403  403  403  ok   ok   403  ok   403  ok   ok",
         "sql begin", {"mode": "immediate"}),
    Case("401  401  403  404  404  403  403  403  ok   ok   403  ok   403  403  ok", "sql commit",
         {"transaction": "{committed}", "id": ["{unique}", 1]}),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", "sql rollback"),
    Case("401  401  400  404  404  ok   ok   403  ok   ok   400  400  400  400  ok", "sql auth", {"token": "reader"}),
    Case("401  401  400  404  404  400  400  403  400  400  400  400  400  400  400",
         "sql auth", {"token": "another user"}),
    Case("401  401  ok   404  404  ok   ok   403  ok   ok   ok   ok   ok   ok   ok", "sql ping"),
]
# fmt: on

#: The statuses that stand for the error codes of websockets.
STATUSES = {
    "bad_request": "400",
    "unauthenticated": "401",
    "forbidden": "403",
    "not_found": "404",
    "invalid": "422",
    "foreign_client": "403",
}


@pytest.mark.quick
@pytest.mark.parametrize("case", [case for case in TABLE if not case.needs_cluster], ids=lambda case: case.action)
def test_each_caller_gets_the_answer_in_the_table(case: Case, standalone: Site) -> None:  # P3, P4, P5
    assert answers(standalone, case) == case.expected


@pytest.mark.parametrize("case", [case for case in TABLE if case.needs_cluster], ids=lambda case: case.action)
def test_each_caller_of_a_cluster_gets_the_answer_in_the_table(case: Case, cluster: Site) -> None:  # P3, P4
    assert answers(cluster, case) == case.expected


def test_the_table_has_every_route_and_message() -> None:
    routes = all_routes()
    requests = [case.action.partition("?")[0].split()[:2] for case in TABLE]
    missing = [
        f"{route.methods} {route.path}"
        for route in routes
        if isinstance(route, Route)
        and not any(method in (route.methods or ()) and route.path_regex.match(path) for method, path in requests)
    ]
    missing += [
        route.path
        for route in routes
        if isinstance(route, Mount) and not any(route.path_regex.match(path) for _, path in requests)
    ]
    types: dict[str, list[Any]] = {
        f"{P}/live": [message.__struct_config__.tag for message in Message.__subclasses__()],
        f"{P}/sql": ["hello", *REQUEST_TYPES],
    }
    for route in routes:
        if isinstance(route, WebSocketRoute):
            socket = route.path.rpartition("/")[2]
            missing += [f"{socket} {type}" for type in types[route.path] if [socket, type] not in requests]
    assert missing == [], "add a case to TABLE for each of these"


def answers(site: Site, case: Case) -> dict[str, str]:
    return {caller: answer(site, case, caller) for caller in CALLERS}


def answer(site: Site, case: Case, caller: str) -> str:
    """Send the request of a case. Also checks that a request that is denied changes nothing."""
    with ExitStack() as cleanup:
        scene = Scene(site, caller, cleanup)
        kind, target, *_ = scene.fill(case.action).split()
        body = scene.fill(case.body)
        token = scene.fill(CALLERS[caller])
        before = scene.state(target) if case.expected[caller] != "ok" and kind != "GET" else None
        if kind in ("live", "sql"):
            result = send_message(scene, token, kind, {"type": target, **(body or {})})
        else:
            result = send_request(scene, token, kind, target, body)
        assert before is None or scene.state(target) == before, f"the request of {caller} had an effect: {result}"
        return result


def send_request(scene: Scene, token: str | None, method: str, path: str, body: Any) -> str:
    response = scene.site.send(token, method, path, body)
    if not response.is_success:
        return str(response.status_code)
    if method == "POST" and path.endswith(("/projects", "/transactions", "/imports", "/links")):
        scene.cleanup.callback(scene.site.send, token, "DELETE", location(response))
    if method == "GET" and path.partition("?")[0].endswith("/projects") and scene.project not in response.text:
        return "--"
    if "/assets?ids=" in path and ASSET.id not in response.text:
        return "--"
    if (method, path) == ("GET", "/v1/workspaces") and '"default"' not in response.text:
        return "--"
    return "ok"


def send_message(scene: Scene, token: str | None, kind: Literal["live", "sql"], message: dict[str, Any]) -> str:
    """Send `hello` and the message without waiting in between, as a client that is not welcome could."""
    server = scene.site.server
    type = message["type"]
    project = scene.target
    with ExitStack() as stack:
        observer = stack.enter_context(server.open(project, "another user")) if type in ("presence", "signal") else None
        socket = stack.enter_context(connect(f"ws://127.0.0.1:{server.port}/v1/projects/{project}/{kind}"))
        hello = {"type": "hello", "protocol": 1, "client": scene.unique, "token": token}
        if kind == "live" and token is not None and token.startswith("guest in "):
            file = scene.site.send(token, "GET", f"/v1/projects/{project}/db").headers
            hello |= {"cursor": int(file["sharelite-version"]), "loaded": file["sharelite-loaded"]}
        socket.send(json.dumps(hello))
        with suppress(ConnectionClosed):  # the reason has arrived, and is read below
            if type != "hello":
                socket.send(json.dumps(message))
            if kind == "live" and type in ("presence", "signal", "auth"):  # they have no answer of their own
                socket.send(json.dumps({"type": "ping"}))
        final = ("welcome",) if type == "hello" else ("answer", "pong", "commits")
        while (received := json.loads(socket.recv(TIMEOUT)))["type"] not in final:
            if received["type"] in ("goodbye", "rejected", "error"):
                code: str = received.get("error", received)["code"]
                return STATUSES.get(code, code)
        while observer is not None and f"at {scene.unique}" not in json.dumps(observer.receive()):
            pass
        return "ok"


class Site:
    """A server with a private and a public project, which all cases share."""

    def __init__(self, server: ServerThread) -> None:
        self.server = server
        self.admin("PUT", "/v1/contracts/notes", CONTRACT)
        #: The tokens of links, by project and role.
        self.links: dict[tuple[str, str], str] = {}
        self.projects = {is_public: self.create(contract="notes", public=is_public) for is_public in (False, True)}
        #: Projects that a case may change or delete. They are replaced when that has happened.
        self.spares: dict[bool, Any] = {}
        self.forks: dict[tuple[str, str], str] = {}

    def send(self, token: str | None, method: str, path: str, body: Any = None) -> httpx.Response:
        headers = {} if token is None else {"authorization": f"Bearer {token}"}
        if isinstance(body, bytes):
            headers["content-type"] = "application/octet-stream"
            return self.server.http.request(method, path, headers=headers, content=body)
        return self.server.http.request(method, path, headers=headers, json=body)

    def admin(self, method: str, path: str, body: Any = None, token: str = ADMIN) -> Any:
        response = self.send(token, method, path, body)
        assert response.is_success, response.text
        return response.json()

    def create(self, workspace: str = "default", **members: Any) -> str:
        body = {"name": secrets.token_hex(8), **members}
        project = str(self.admin("POST", f"/v1/workspaces/{workspace}/projects", body)["id"])
        for user, role in MEMBERS.items() if workspace == "default" else ():
            self.admin("PUT", f"/v1/projects/{project}/members/{user}", {"role": role})
        return project

    def link(self, project: str, role: str) -> str:
        if (project, role) not in self.links:
            self.links[project, role] = self.admin("POST", f"/v1/projects/{project}/links", {"role": role})["token"]
        return self.links[project, role]

    @cached_property
    def creation(self) -> str:
        """The client id of a request that has created a private project."""
        client = secrets.token_hex(16)
        self.create(id=[client, 1])
        return client


class Scene:
    """What the request of one caller refers to. Each part is created when the request names it."""

    def __init__(self, site: Site, caller: str, cleanup: ExitStack) -> None:
        is_public = caller == "pub"
        #: An operator who is the caller's user, to begin their transactions and imports. A visitor gets those of Ann.
        self._admin = f"admin {TOKENS.get(CALLERS[caller] or '', TOKENS[ADMIN]).user}"
        self.site = site
        self.cleanup = cleanup
        self.project = site.projects[is_public]
        self.unique = secrets.token_hex(16)
        self._is_public = is_public
        self._path = f"/v1/projects/{self.project}"
        #: The project that the request is for.
        self.target = self.project

    def fill(self, value: Any) -> Any:
        if isinstance(value, str):
            return re.sub(r"\{(\w+)\}", lambda found: str(getattr(self, found[1])), value)
        if isinstance(value, list):
            return [self.fill(each) for each in value]
        if isinstance(value, dict):
            return {name: self.fill(each) for name, each in value.items()}
        return value

    def state(self, request: str) -> tuple[Any, ...]:
        path = f"/v1/projects/{self.target}"
        is_sharing = "/members" in request or "/links" in request
        lists = ("members", "links") if is_sharing else ("assets",) if "/assets" in request else ("versions",)
        return self._settings(path), *[self.site.admin("GET", f"{path}/{each}") for each in lists]

    def _settings(self, path: str) -> tuple[Any, ...]:
        project = self.site.send(ADMIN, "GET", path).json()
        return tuple(project.get(member) for member in ("id", "name", "title", "public", "version"))

    @property
    def name(self) -> str:
        return str(self.site.admin("GET", self._path)["name"])

    @property
    def spare(self) -> str:
        settings = self.site.spares.get(self._is_public)
        if settings is None or self._settings(f"/v1/projects/{settings[0]}") != settings:
            settings = self._settings(f"/v1/projects/{self.site.create(public=self._is_public)}")
            self.site.spares[self._is_public] = settings
        self.target = settings[0]
        return self.target

    @property
    def reader_link(self) -> str:
        return self.site.link(self.target, "reader")

    @property
    def editor_link(self) -> str:
        return self.site.link(self.target, "editor")

    @property
    def link(self) -> str:
        return self._begin(f"{self._path}/links", {"role": "reader"}, ADMIN, "id")

    @property
    def webhook(self) -> str:
        """The only one, because a workspace can have few."""
        for former in self.site.admin("GET", f"{W}/webhooks")["webhooks"]:
            self.site.send(ADMIN, "DELETE", f"{W}/webhooks/{former['id']}").raise_for_status()
        return str(self.site.admin("POST", f"{W}/webhooks", WEBHOOK)["id"])

    @property
    def member(self) -> str:
        self.site.admin("PUT", f"{self._path}/members/{self.unique}", {"role": "reader"})
        return self.unique

    @property
    def earlier_creation(self) -> str:
        return self.site.creation

    @property
    def fork(self) -> str:
        return self._fork("default")

    @property
    def hidden_fork(self) -> str:
        return self._fork("hidden")

    def _fork(self, workspace: str) -> str:
        if (workspace, self.project) not in self.site.forks:
            self.site.forks[workspace, self.project] = self.site.create(
                workspace, **{"from": {"project": self.project}}
            )
        return self.site.forks[workspace, self.project]

    @property
    def snapshot(self) -> str:
        snapshot = self.site.admin("GET", f"{self._path}/snapshot")
        return f"{snapshot['version']}-{snapshot['hash']}"

    @property
    def signed_file(self) -> str:
        """For the public project, this has no signature."""
        return str(self.site.admin("GET", f"{self._path}/snapshot")["url"]).rpartition("/")[2]

    @property
    def asset(self) -> str:
        assets = ProjectAssets(self.site.server.http, self.project, ADMIN)
        if not assets.get(ASSET).is_success:
            assets.add(ASSET)
        return ASSET.id

    @property
    def asset_signature(self) -> str:
        return str(self.site.admin("GET", f"{self._path}/assets/{self.asset}")["url"]).split("/")[4]

    @property
    def named(self) -> int:
        return int(self.site.admin("POST", f"{self._path}/versions", {"name": f"old {self.unique}"})["id"])

    @property
    def backed_up(self) -> str:
        def find() -> str | None:
            projects = self.site.admin("GET", "/v1/backup")["projects"]
            return next((each["id"] for each in projects if each["version"] is not None), None)

        return wait_for(find)

    @property
    def transaction(self) -> str:
        return self._begin(f"{self._path}/transactions", {}, self._admin, "transaction")

    @property
    def bobs_transaction(self) -> str:
        return self._begin(f"{self._path}/transactions", {}, "another user", "transaction")

    @property
    def with_write(self) -> str:
        transaction = self.transaction
        self.site.admin("POST", f"{self._path}/transactions/{transaction}/sql", self.fill(WRITE), self._admin)
        return transaction

    @property
    def committed(self) -> str:
        """A transaction whose commit a client repeats, because it has lost the answer."""
        transaction = self.with_write
        self.site.admin(
            "POST", f"{self._path}/transactions/{transaction}/commit", {"id": [self.unique, 1]}, self._admin
        )
        return transaction

    @property
    def upload(self) -> str:
        return self._begin("/v1/imports", {"name": f"team-{self.unique}", "size": len(small_file())}, self._admin, "id")

    @property
    def bobs_upload(self) -> str:
        return self._begin("/v1/imports", {"name": f"team-{self.unique}", "size": 512}, "another user", "id")

    @property
    def complete_upload(self) -> str:
        upload = self.upload
        self.site.admin("PUT", f"/v1/imports/{upload}", small_file(), self._admin)
        return upload

    def _begin(self, path: str, body: Any, token: str, member: str) -> str:
        id = str(self.site.admin("POST", path, body, token)[member])
        self.cleanup.callback(self.site.send, token, "DELETE", f"{path}/{id}")
        return id


def small_file() -> bytes:
    with closing(sqlite3.connect(":memory:")) as database:
        database.execute("CREATE TABLE note(id INTEGER PRIMARY KEY)")
        return database.serialize()


async def login(token: str | None, connection: Any) -> Identity | None:
    role, _, project = (token or "").partition(" in ")
    if role in ROLES:
        return Identity("ann", projects={project: role})
    return TOKENS.get(token or "")


@pytest.fixture(scope="module")
def standalone(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("access")
    with ServerThread(
        folder / "data",
        authenticate=login,
        limits=Limits(requests_burst=100_000),
        backup=str(folder / "backup"),
        backup_policy=BackupPolicy(quiet_seconds=1.0),
    ) as server:
        yield Site(server)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with in_process_cluster(tmp_path_factory.mktemp("access"), authenticate=login) as nodes:
        yield Site(nodes["a"])
