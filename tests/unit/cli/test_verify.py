"""`sharelite verify` and `sharelite publish` (SPEC L10, I9)."""

from __future__ import annotations

import json
import os
import re
import shutil
import sqlite3
from collections.abc import Iterator
from contextlib import closing, nullcontext
from pathlib import Path
from typing import Any

import apsw
import pytest
from click.testing import CliRunner, Result
from starlette.applications import Starlette
from starlette.routing import Mount
from starlette.types import Receive, Scope, Send

from sharelite.__main__ import sharelite
from sharelite.app import create_app
from sharelite.cli.commands.publish import write
from sharelite.common.errors import Damaged, ShareliteError
from sharelite.storage.checksums import VFS
from sharelite.storage.directory_lock import DirectoryInUse
from sharelite.storage.snapshots.manifest import CHUNK, SnapshotHash, decode
from tests.support.faulty_disk import Fault, FaultyFiles, Steps
from tests.support.server_thread import ServerThread


@pytest.fixture(scope="module")
def original(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A data directory with one project `plan` that has snapshots of versions 2 and 3."""
    data = tmp_path_factory.mktemp("verify") / "data"
    with ServerThread(data) as server:
        project = server.project("plan")
        for turn in range(2):
            changes = [["s", "note", [f"n{n}"], {"text": f"{turn if n == 50 else n}" * 2000}] for n in range(60)]
            server.http.post(f"/v1/projects/{project}/mutations", json={"changes": changes})
            server.http.get(f"/v1/projects/{project}/db")
    return data


@pytest.fixture
def data(original: Path, tmp_path: Path) -> Path:
    return Path(shutil.copytree(original, tmp_path / "data"))


def run(*args: str | Path) -> Result:
    return CliRunner().invoke(sharelite, [str(arg) for arg in args])


def project_of(data: Path) -> Path:
    (project,) = (data / "projects").iterdir()
    return project


def test_intact_data_passes(data: Path) -> None:  # L10
    answer = run("verify", data, "--replay")
    assert (answer.exit_code, answer.stdout) == (0, "")


def test_a_cluster_node_is_reported_to_have_a_journal(data: Path) -> None:  # L10, K20
    (data / "raft").mkdir()
    (data / "raft" / "1.journal").write_bytes(b"")
    assert "start it with --cluster" in run("verify", data).stderr


def flip(path: Path, place: int) -> None:
    content = bytearray(path.read_bytes())
    content[place] ^= 1
    path.write_bytes(content)


def shared(data: Path) -> Iterator[tuple[Path, str]]:
    """Chunks, each with the versions that `verify` reports as affected."""
    for path in sorted((data / "chunks").iterdir()):
        flip(path, 100)
        yield path, run("verify", data).stdout
        flip(path, 100)


def test_flipped_chunks_are_found_with_their_versions(data: Path) -> None:  # L10
    expected = [(path.name, text) for path, text in shared(data)]
    assert all(f"plan: chunk {name} does not match its hash (touches version" in text for name, text in expected)
    touched = {text.partition("(touches ")[2].strip(" )\n") for _, text in expected}
    assert touched == {"version 2", "version 3", "versions 2, 3"}


def test_missing_and_swapped_chunks_are_found(data: Path) -> None:  # L10
    first, second, third, *_ = sorted((data / "chunks").iterdir())
    first.unlink()
    keep = second.read_bytes()
    second.write_bytes(third.read_bytes())
    third.write_bytes(keep)
    text = run("verify", data).stdout
    assert f"{first.name} is missing" in text
    assert f"{second.name} does not match its hash" in text and f"{third.name} does not match its hash" in text


def damage_log(project: Path) -> str:
    with closing(apsw.Connection(str(project / "log.db"), vfs=VFS)) as log:
        log.execute("UPDATE entries SET body=CAST(substr(body, 1, length(body) - 1) || 'x' AS BLOB) WHERE seq=2")
    return "entry 2 does not match its digest"


def damage_gap(project: Path) -> str:
    with closing(apsw.Connection(str(project / "log.db"), vfs=VFS)) as log:
        log.execute("DELETE FROM entries WHERE seq=2")
    return "entry 2 is missing"


def damage_rows(project: Path) -> str:
    with closing(apsw.Connection(str(project / "data.db"), vfs=VFS)) as rows:
        rows.execute("UPDATE note SET text='forged' WHERE id='n1'")
    return "the rows do not match their digest"


def damage_position(project: Path) -> str:
    with closing(apsw.Connection(str(project / "data.db"), vfs=VFS)) as rows:
        rows.execute('UPDATE "_sharelite" SET log_digest=zeroblob(32) WHERE id=1')
    return "which is not in its log"


def damage_manifest(project: Path) -> str:
    flip(next(path for path in (project / "snapshots").iterdir() if path.name != "changed"), 60)
    return "manifest of a snapshot is damaged"


def damage_file(project: Path) -> str:
    (project / "data.db").write_bytes(b"no database at all" * 1000)
    return "plan: "


def damage_page(project: Path) -> str:
    flip(project / "data.db", 5000)
    return "unable to get the page"


DAMAGES = [damage_log, damage_gap, damage_rows, damage_position, damage_manifest, damage_file, damage_page]


@pytest.mark.parametrize("damage", DAMAGES, ids=lambda damage: damage.__name__)
def test_every_kind_of_damage_is_reported(data: Path, damage: Any) -> None:  # L10
    words = damage(project_of(data))
    answer = run("verify", data)
    assert answer.exit_code == 1 and words in answer.stdout, answer.stdout


def test_a_replay_finds_rows_that_differ_from_the_log(data: Path) -> None:  # L10
    """The forged rows have a matching row digest, so only a replay of the log reveals them."""
    with closing(apsw.Connection(str(project_of(data) / "data.db"), vfs=VFS)) as rows:
        rows.execute("DELETE FROM note")
        rows.execute('UPDATE "_sharelite" SET row_digest=zeroblob(16) WHERE id=1')
    assert "the rows differ from those that the log produces" in run("verify", data, "--replay").stdout


def test_a_data_directory_in_use_is_not_verified(tmp_path: Path) -> None:  # L10
    with ServerThread(tmp_path / "data"):
        assert isinstance(run("verify", tmp_path / "data").exception, DirectoryInUse)


@pytest.mark.slow
def test_a_project_is_published_as_plain_files_from_a_server(tmp_path: Path) -> None:  # I9
    with ServerThread(tmp_path / "data") as server:
        project = server.project("plan")
        answer = run("publish", "plan", tmp_path / "out", "--url", server.url)
        assert answer.exit_code == 0, answer.output
        described = server.http.get(f"/v1/projects/{project}/snapshot").json()
    latest = json.loads((tmp_path / "out/latest.json").read_text())
    file = f"{described['version']}-{described['hash']}.db"
    assert latest == {**described, "url": file, "format": 1, "title": "plan"}
    assert sorted(path.name for path in (tmp_path / "out").iterdir()) == sorted([file, "latest.json"])
    with closing(sqlite3.connect(tmp_path / "out" / file)) as plain:
        assert plain.execute("PRAGMA integrity_check").fetchone() == ("ok",)


@pytest.mark.slow
@pytest.mark.parametrize("knows", [True, False])
def test_a_project_is_published_from_a_server_below_a_path(tmp_path: Path, knows: bool) -> None:  # I9, W13
    """The server knows its path, or a proxy strips it."""
    inner = create_app(tmp_path / "data")

    async def bare(scope: Scope, receive: Receive, send: Send) -> None:
        await inner({**scope, "path": scope["path"].removeprefix("/sharelite"), "root_path": ""}, receive, send)

    outer: Any = Starlette(routes=[Mount("/sharelite", inner if knows else bare)])
    outer.settings = inner.settings
    outer.running = inner.running
    outer.disconnect_clients = inner.disconnect_clients
    with ServerThread(tmp_path / "data", outer) as server:
        server.http.post("/sharelite/v1/projects", json={"name": "plan"}).raise_for_status()
        answer = run("publish", "plan", tmp_path / "out", "--url", f"{server.url}/sharelite")
    assert answer.exit_code == 0, answer.exception


def test_a_published_viewer_is_complete(data: Path, tmp_path: Path) -> None:  # I9
    answer = run("publish", "plan", tmp_path, "--data", data, "--viewer")
    assert answer.exit_code == 0, answer.exception
    client = tmp_path / "client"
    viewer, store = ((client / name).read_text() for name in ("viewer.js", "sharelite.js"))
    loaded = re.findall(r"\./([\w-]+\.js)", viewer) + re.findall(r"\./([\w-]+\.wasm|patterns\.js)", store)
    assert {*loaded, "viewer.js", "assets.js"} == {path.name for path in client.iterdir()}


def test_a_project_is_published_from_a_data_directory(data: Path, tmp_path: Path) -> None:  # I9
    for _ in range(2):
        answer = run("publish", "plan", tmp_path / "out", "--data", data)
        assert answer.exit_code == 0, answer.output
    latest = json.loads((tmp_path / "out/latest.json").read_text())
    assert (latest["version"], (tmp_path / "out" / latest["url"]).stat().st_size) == (3, latest["size"])
    assert isinstance(run("publish", "missing", tmp_path / "out", "--data", data).exception, ShareliteError)


@pytest.mark.slow
@pytest.mark.parametrize("served", [True, False])
def test_a_damaged_chunk_is_rebuilt_before_publishing(data: Path, tmp_path: Path, served: bool) -> None:  # I2, I9
    (manifest,) = (path for path in (project_of(data) / "snapshots").glob("*-3-*"))
    first = decode(manifest.read_bytes(), "").chunk(0).hex()
    (data / "chunks" / first).write_bytes(b"harmed")
    with ServerThread(data) if served else nullcontext() as server:
        where = ("--url", server.url) if server else ("--data", data)
        answer = run("publish", "plan", tmp_path / "out", *where)
    assert answer.exit_code == 0, answer.exception
    latest = json.loads((tmp_path / "out/latest.json").read_text())
    with closing(sqlite3.connect(tmp_path / "out" / latest["url"])) as plain:
        assert plain.execute("PRAGMA integrity_check").fetchone() == ("ok",)
    assert served or run("verify", data).exit_code == 0


def test_a_corrupted_download_is_not_published(tmp_path: Path) -> None:  # I9
    snapshot = {"version": 2, "hash": "0" * 64, "size": 5}
    with pytest.raises(Damaged):
        write(tmp_path, "plan", snapshot, [b"other"])
    assert list(tmp_path.iterdir()) == []


def announced(content: bytes, version: int) -> dict[str, Any]:
    found = SnapshotHash()
    found.update(content)
    described = {"project": "p", "epoch": "e", "seq": version, "version": version, "page_size": 4096}
    return {**described, "hash": found.hexdigest(), "size": len(content)}


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["kill", "full"])
def test_latest_json_names_a_complete_file_after_any_interruption(tmp_path: Path, fault: Fault) -> None:  # I9
    old = b"old" * 9000
    new = b"new" * 90_000
    step = 0
    hit = True
    while hit:
        step += 1
        folder = tmp_path / str(step)
        write(folder, "plan", announced(old, 1), [old])
        if not (child := os.fork()):
            try:
                write(folder, "plan", announced(new, 2), [new], FaultyFiles(Steps(step, fault)))
                os._exit(0)
            finally:
                os._exit(1)
        hit = os.waitpid(child, 0)[1] != 0
        latest = json.loads((folder / "latest.json").read_text())
        assert (folder / latest["url"]).read_bytes() == {1: old, 2: new}[latest["version"]]
        assert hit or latest["version"] == 2
    assert step > 6, f"only {step} steps"


def test_an_interrupted_publish_leaves_no_files(tmp_path: Path) -> None:  # I9
    def half() -> Iterator[bytes]:
        yield b"x" * CHUNK
        raise ConnectionError

    with pytest.raises(ConnectionError):
        write(tmp_path, "plan", {"version": 2, "hash": "0" * 64, "size": 2 * CHUNK}, half())
    assert list(tmp_path.iterdir()) == []
