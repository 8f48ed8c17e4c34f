"""The main uses of a server, with real processes. test_windows.py and test_arm.py run this file in their emulators."""

from __future__ import annotations

import json
import mimetypes
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import apsw
import httpx
import jwt
import pytest
from websockets.exceptions import ConnectionClosed

import sharelite
from sharelite.storage.folder_store import open_store
from tests.support.backup_stores import backup_index, make_bucket, s3_server
from tests.support.cluster_processes import cluster_processes
from tests.support.raw_client import RawClient
from tests.support.server_process import TIMEOUT, RunningServer
from tests.support.server_thread import NOTES, ServerThread
from tests.support.waiting import wait_for

pytestmark = pytest.mark.portable


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Has characters with a meaning in URIs, and is longer than the traditional limit of Windows, 260 characters."""
    path = tmp_path_factory.mktemp("paths") / "数据 ü #1 100%" / ("a" * 120) / ("b" * 120)
    path.mkdir(parents=True)
    return path


@pytest.fixture(scope="module")
def server(folder: Path) -> Iterator[RunningServer]:
    with Server(folder / "data") as server:
        yield server


class Server(RunningServer):
    def working_directory(self) -> Path:
        return Path(self.data.anchor)  # Windows cannot start a process in a folder with a long path


def command(*arguments: object, cwd: Path | None = None) -> str:
    words = [sys.executable, "-m", "sharelite", *map(str, arguments)]
    done = subprocess.run(words, cwd=cwd, input="", capture_output=True, encoding="utf-8")
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def sql(server: RunningServer, project: str, text: str, **options: object) -> Any:
    response = httpx.post(
        f"{server.url}/v1/projects/{project}/sql", json={"statements": [{"sql": text}], **options}, timeout=TIMEOUT
    )
    assert response.status_code == 200, response.text
    return response.json()["results"][0].get("rows")


def snapshot(server: RunningServer, project: str, version: int) -> bytes:
    path = f"/v1/projects/{project}/snapshot?version={version}"
    url = wait_for(lambda: server.request("GET", path)[1].get("url"), TIMEOUT)
    return httpx.get(server.url + url, timeout=TIMEOUT).raise_for_status().content


def test_two_editors_lose_nothing_when_the_server_is_killed(server: RunningServer) -> None:  # X1
    project = server.create("项目", NOTES)
    acknowledged: list[str] = []

    def write(editor: RawClient) -> None:
        with suppress(ConnectionClosed):
            while True:
                id = f"{editor.client[:8]}{editor.counter}"
                assert editor.push([["s", "note", [id], {"text": "牛奶"}]])["type"] == "commits"
                acknowledged.append(id)

    with ThreadPoolExecutor() as pool, RawClient(server, project) as ann, RawClient(server, project) as bob:
        writers = pool.map(write, (ann, bob))
        wait_for(lambda: len(acknowledged) > 50, TIMEOUT)
        server.kill()
        list(writers)
    server.start()
    assert set(acknowledged) <= {id for (id,) in sql(server, project, "SELECT id FROM note")}


def test_a_file_is_imported_changed_exported_and_deleted(server: RunningServer, folder: Path) -> None:  # X2
    with closing(apsw.Connection(str(folder / "城市.db"))) as file:
        file.execute("CREATE TABLE town(name TEXT PRIMARY KEY, people INTEGER); INSERT INTO town VALUES('东京', 14)")
    command("import", folder / "城市.db", "--name", "城市", "--url", server.url)
    (project,) = (each["id"] for each in server.request("GET", "/v1/projects")[1]["projects"] if each["name"] == "城市")
    with closing(sharelite.connect(f"sharelite://127.0.0.1:{server.port}/{project}")) as driver, driver:
        driver.execute("UPDATE town SET people = ?", (15,))

    assert "东京" in command("sql", "城市", "-c", "SELECT * FROM town", "--url", server.url)
    assert sql(server, project, "SELECT people FROM town", at=1) == [[14]]
    command("export", "城市", "-o", folder / "导出.db", "--url", server.url)
    (folder / "快照.db").write_bytes(snapshot(server, project, 2))
    for name in ("导出.db", "快照.db"):
        with closing(apsw.Connection(str(folder / name))) as file:
            assert file.execute("SELECT * FROM town").fetchall() == [("东京", 15)]

    httpx.delete(f"{server.url}/v1/projects/{project}", timeout=TIMEOUT).raise_for_status()
    wait_for(lambda: not (server.data / "projects" / project).exists(), TIMEOUT)


def test_search_works_in_any_folder(server: RunningServer) -> None:  # X2
    contract = json.loads((Path(__file__).parents[2] / "contracts/annotation.schema.json").read_bytes())
    project = server.create("search", contract)
    row = ["i", "annotation", ["o"], {"name": "Oslo", "position.lon": 10.7, "position.lat": 59.9}]
    assert server.request("POST", f"/v1/projects/{project}/mutations", {"changes": [row]})[0] == 200
    status, found = server.request("GET", f"/v1/projects/{project}/search?text=oslo")
    assert status == 200 and "Oslo" in str(found), found


def test_commands_do_not_expand_patterns(tmp_path: Path) -> None:  # X2
    (tmp_path / "team-notes.txt").touch()
    token = command("token", "--key", "keys.json", "--create", "--user", "ada", "--name", "team-*", cwd=tmp_path)
    assert jwt.decode(token.strip(), options={"verify_signature": False})["name"] == "team-*"


def test_file_names_that_windows_forbids_are_not_found(server: RunningServer) -> None:
    assert {server.request("GET", f"/client/{name}")[0] for name in ("a*b", "a%3Fb", "con", "C:x")} == {404}


def test_the_type_of_a_script_does_not_depend_on_the_system(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    mimetypes.init()
    monkeypatch.setitem(mimetypes.types_map, ".js", "text/plain")  # as some programs write it to the registry
    with ServerThread(tmp_path / "data") as serving:
        for encoding in ("gzip", "identity"):
            response = serving.http.get("/client/sharelite.js", headers={"accept-encoding": encoding})
            assert response.headers["content-type"] == "text/javascript; charset=utf-8"


def test_connections_that_are_reset_at_once_do_not_stop_the_server(server: RunningServer) -> None:
    for _ in range(100):
        with socket.create_connection(("127.0.0.1", server.port)) as client:
            linger = struct.pack("HH" if sys.platform == "win32" else "ii", 1, 0)
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
    assert server.request("GET", "/healthz")[0] == 200


@pytest.fixture(params=["folder", "s3"])
def backup(request: pytest.FixtureRequest, folder: Path) -> Iterator[str]:
    if request.param == "folder":
        yield str(folder / "备份")
    else:
        with s3_server() as endpoint:
            yield make_bucket(endpoint, "any-platform")


def test_a_server_is_restored_from_its_backup(backup: str, folder: Path, tmp_path: Path) -> None:  # X2
    with RunningServer(tmp_path / "data", "--backup", backup) as lost:
        project = lost.create("项目", NOTES)
        sql(lost, project, "INSERT INTO note(id, text) VALUES ('a', '牛奶')")
        store = open_store(backup)
        wait_for(lambda: (index := backup_index(store, project)) and index.version == 2, TIMEOUT)
    command("restore", folder / project, "--backup", backup)
    with Server(folder / project) as restored:
        assert sql(restored, project, "SELECT text FROM note") == [["牛奶"]]


def test_three_nodes_survive_the_loss_of_their_leader(tmp_path: Path) -> None:  # X1
    def insert(counter: int) -> bool:
        body = {"id": ["a" * 32, counter], "changes": [["s", "note", [str(counter)], {"text": "牛奶"}]]}
        return cluster.leader().request("POST", "/v1/projects/name:plan/mutations", body)[0] == 200

    with cluster_processes(tmp_path) as cluster:
        project = cluster.leader().create("plan", NOTES)
        wait_for(lambda: insert(1), TIMEOUT)
        killed = cluster.leader()
        killed.kill()
        wait_for(lambda: insert(2), TIMEOUT)
        killed.start()
        wait_for(lambda: sql(killed, project, "SELECT id FROM note ORDER BY id") == [["1"], ["2"]], TIMEOUT)
