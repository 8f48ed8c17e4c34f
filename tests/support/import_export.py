"""Importing files into a server under test and reading them back, over HTTP."""

from __future__ import annotations

import hashlib
import threading
from pathlib import Path
from typing import Any

import apsw
import httpx

TIMEOUT = 120.0
PIECE = 1 << 20


def upload(http: httpx.Client, content: bytes, name: str, piece: int = PIECE) -> dict[str, Any]:
    """Create an import, send the content, finish. Returns the state of the import."""
    created: dict[str, Any] = (
        http.post("/v1/imports", json={"name": name, "size": len(content)}).raise_for_status().json()
    )
    send(http, created["id"], content, 0, piece)
    finished = http.post(f"/v1/imports/{created['id']}/finish", json={"hash": hashlib.sha256(content).hexdigest()})
    found: dict[str, Any] = finished.raise_for_status().json()
    return found


def send(http: httpx.Client, name: str, content: bytes, start: int = 0, piece: int = PIECE) -> None:
    headers = {"content-type": "application/octet-stream"}
    for offset in range(start, len(content), piece):
        part = content[offset : offset + piece]
        http.put(f"/v1/imports/{name}?offset={offset}", content=part, headers=headers).raise_for_status()


def wait_for_import(http: httpx.Client, name: str) -> dict[str, Any]:
    """The import, once it is neither receiving nor working."""
    for _ in range(int(TIMEOUT * 50)):
        found: dict[str, Any] = http.get(f"/v1/imports/{name}").raise_for_status().json()
        if found["state"] in ("ready", "failed"):
            return found
        threading.Event().wait(0.02)
    raise AssertionError(f"still {found['state']}: {found['progress']}")


def import_file(http: httpx.Client, content: bytes, name: str) -> dict[str, Any]:
    """Import a file as a project. Returns the finished import."""
    found = wait_for_import(http, upload(http, content, name)["id"])
    assert found["state"] == "ready", found["problem"]
    return found


def import_error(http: httpx.Client, content: bytes, name: str) -> str:
    found = wait_for_import(http, upload(http, content, name)["id"])
    assert found["state"] == "failed", found
    return str(found["problem"])


def export_bytes(http: httpx.Client, project: str, form: str) -> bytes:
    answer = http.get(f"/v1/projects/{project}/export", params={"format": form}, timeout=TIMEOUT)
    return answer.raise_for_status().content


def content(path: Path) -> dict[str, list[Any]]:
    """Every row of every ordinary table, typed and sorted, by table name."""
    connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READONLY)
    names: list[Any] = connection.execute(
        "SELECT name FROM sqlite_schema WHERE type='table' AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' "
        "AND sql NOT LIKE 'CREATE VIRTUAL%' ORDER BY name"
    ).fetchall()
    found = {name: _rows(connection, name) for (name,) in names}
    connection.close()
    return found


def _rows(connection: apsw.Connection, table: str) -> list[Any]:
    name = '"' + table.replace('"', '""') + '"'
    rows = [
        tuple((type(value).__name__, value) for value in row) for row in connection.execute(f"SELECT * FROM {name}")
    ]
    return sorted(rows, key=repr)
