"""Every old version can be read, with the same bytes as before (SPEC H)."""

from __future__ import annotations

import hashlib
import sqlite3
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sharelite.config import SnapshotPolicy
from sharelite.storage.snapshots.manifest import CHUNK
from tests.support.http_project import HttpProject, error
from tests.support.server_thread import ServerThread

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("former") / "data") as serving:
        yield serving


def retire(server: ServerThread, plan: HttpProject) -> None:
    """Delete all snapshots except the newest and those of named versions."""
    server.app.state.backend.catalog.retire_old_snapshots(
        SnapshotPolicy(keep_unread_seconds=-1e9, keep_read_seconds=-1e9), everywhere=True
    )


def snapshot(plan: HttpProject, version: int) -> Any:
    return plan.get("snapshot", version=version)


def hash_of(content: bytes) -> str:
    chunks = [content[at : at + CHUNK] for at in range(0, len(content), CHUNK)]
    return hashlib.sha256(b"".join(hashlib.sha256(chunk).digest() for chunk in chunks)).hexdigest()


def test_a_snapshot_of_an_old_version_has_its_original_bytes(server: ServerThread) -> None:  # H1
    plan = HttpProject(server)
    published = {}
    for number in range(6):
        plan.do(*[["i", "note", [f"{number}-{i}"], {"text": "x" * (i % 20)}] for i in range(300)])
        plan.do(["d", "note", [f"{number}-7"]], ["u", "note", [f"{number}-8"], {"size": 3}])
        if number % 2:
            plan.http.head(f"{plan.at}/db")
            described = plan.get("snapshot")
            published[described["version"]] = described["hash"], plan.http.get(described["url"]).content
    retire(server, plan)
    first = f"{min(published)}-{published[min(published)][0]}"
    assert plan.http.get(f"{plan.at}/pages", params={"from": first, "to": first}).status_code == 410, (
        "the snapshot was deleted"
    )
    for version, (hash, content) in sorted(published.items(), reverse=True):
        again = snapshot(plan, version)
        assert (again["hash"], plan.http.get(again["url"]).content == content) == (hash, True), version


def test_an_old_version_without_a_snapshot_can_be_read_and_exported(server: ServerThread, tmp_path: Path) -> None:  # H1
    plan = HttpProject(server)
    versions = {plan.do(["s", "note", ["a"], {"text": str(number)}]): str(number) for number in range(5)}
    for version, text in versions.items():
        described = snapshot(plan, version)
        content = plan.http.get(described["url"], headers={"range": "bytes=0-99999999"}).content
        assert described["version"] == version and hash_of(content) == described["hash"]
        (tmp_path / "then.db").write_bytes(content)
        with sqlite3.connect(tmp_path / "then.db") as then:
            assert then.execute("SELECT text FROM note").fetchall() == [(text,)]
        then.close()
        body = {"statements": ["SELECT text FROM note"], "at": version}
        assert plan.http.post(f"{plan.at}/sql", json=body).json()["results"][0]["rows"] == [[text]]
    first = min(versions)
    exported = plan.http.get(f"{plan.at}/export", params={"format": "json", "version": first})
    assert exported.json()["note"][0]["text"] == "0" and exported.headers["sharelite-version"] == str(first)
    assert plan.get("snapshot")["version"] == max(versions), "the newest snapshot stays that of the newest version"
    assert error(plan.http.get(f"{plan.at}/snapshot?version=99")) == (410, "version_gone")


def test_snapshots_of_named_versions_are_kept(server: ServerThread) -> None:  # H1
    plan = HttpProject(server)
    first = plan.do(["i", "note", ["a"], {}])
    plan.http.head(f"{plan.at}/db")
    named = plan.http.post(f"{plan.at}/versions", json={"name": "kept"}).json()
    plan.do(["i", "note", ["b"], {}])
    plan.http.head(f"{plan.at}/db")
    snapshots = server.app.state.backend.catalog.snapshot_stores.of(plan.id)
    retire(server, plan)
    assert snapshots.of_version(first) is not None
    assert plan.http.delete(f"{plan.at}/versions/{named['id']}").status_code == 204
    retire(server, plan)
    assert snapshots.of_version(first) is None
