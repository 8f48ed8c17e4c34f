"""`sharelite serve --shards N`, with real processes. test_windows.py also runs this file under Wine."""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from sharelite.cli.supervisor.shard_folders import ShardFolders
from sharelite.common.slots import slot_of_workspace
from sharelite.storage.directory_lock import DirectoryInUse, DirectoryLock
from tests.support.command_line import error_of, notes_of, output_of
from tests.support.raw_client import RawClient
from tests.support.server_process import ROOT, TIMEOUT, RunningServer
from tests.support.server_thread import NOTES, ServerThread
from tests.support.waiting import wait_for

pytestmark = pytest.mark.portable

#: One on each of two shards.
WORKSPACES = [
    next(name for name in map("team-{}".format, count()) if int(slot_of_workspace(name), 16) // 128 == shard)
    for shard in (0, 1)
]
ORIGIN = "https://app.example"
SIGKILL = 9


class ShardedServer(RunningServer):
    def __init__(self, data: Path, shards: int, *options: str) -> None:
        super().__init__(data, "--shards", str(shards), *options)
        self.log.write_bytes(b"")  # on Windows, it cannot be deleted until the last child of a killed server is gone

    def logged(self, message: str) -> list[dict[str, Any]]:
        complete = self.log.read_text("utf-8").split("\n")[:-1]
        return [line for text in complete if text.startswith("{") and message in (line := json.loads(text))["message"]]

    def wait_for_slots(self) -> list[str]:
        wait_for(lambda: self.logged("the slots are in place") or None, TIMEOUT)
        return [shard["slots"] for shard in self.request("GET", "/v1/shards")[1]["shards"]]

    def stop(self) -> None:
        super().stop()
        wait_for(lambda: is_unlocked(self.data), TIMEOUT)  # on Windows, `stop` kills the parent

    def notes(self, project: str) -> list[list[str]]:
        """Waits while the project is unavailable, but not if it is missing."""

        def read() -> list[list[str]] | None:
            status, body = self.request("POST", f"/v1/projects/{project}/sql", {"statements": ["SELECT id FROM note"]})
            assert status in (200, 503), body
            return body["results"][0]["rows"] if status == 200 else None

        return wait_for(read, TIMEOUT)


def is_unlocked(data: Path) -> bool:
    folders = ShardFolders(data)
    with suppress(DirectoryInUse), ExitStack() as locks:
        for number in folders.existing():
            locks.enter_context(DirectoryLock(folders.of(number)))
        return True
    return False


def failure_of(data: Path, *options: object) -> str:
    """The message of a server that does not start."""
    command = [sys.executable, "-m", "sharelite", "serve", str(data), "--port", "0", *map(str, options)]
    done = subprocess.run(command, input="", capture_output=True, encoding="utf-8", timeout=TIMEOUT)
    assert done.returncode == 1 and "Traceback" not in done.stderr, done.stderr
    return done.stderr.splitlines()[-1]


@pytest.fixture(scope="module")
def original(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, list[str]]:
    """A directory that got its projects before it got two shards, and the project on each."""
    data = tmp_path_factory.mktemp("original") / "数据"
    projects = []
    with ServerThread(data) as plain:
        for workspace in WORKSPACES:
            created = plain.http.post(f"/v1/workspaces/{workspace}/projects", json={"name": "plan", "contract": NOTES})
            projects.append(created.raise_for_status().json()["id"])
            changes = [["i", "note", ["first"], {"text": "牛奶"}]]
            plain.http.post(f"/v1/projects/{projects[-1]}/mutations", json={"changes": changes}).raise_for_status()
    with ShardedServer(data, 2) as server:
        assert [server.notes(project) for project in projects] == [[["first"]]] * 2
        assert server.wait_for_slots() == ["00-7f", "80-ff"]
    return data, projects


@pytest.fixture
def data(original: tuple[Path, list[str]], tmp_path: Path) -> Path:
    return shutil.copytree(original[0], tmp_path / "data", copy_function=shutil.copy)


@pytest.fixture
def projects(original: tuple[Path, list[str]]) -> list[str]:
    return original[1]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ShardedServer]:
    options = ("--contracts", str(ROOT / "contracts"), "--origin", ORIGIN)
    with ShardedServer(tmp_path_factory.mktemp("new") / "data", 2, *options) as running:
        assert running.wait_for_slots() == ["00-7f", "80-ff"]
        yield running


def create(server: RunningServer, workspace: str, contract: object = NOTES) -> str:
    status, project = server.request("POST", f"/v1/workspaces/{workspace}/projects", {"contract": contract})
    assert status == 201, project
    return str(project["id"])


def test_all_shards_get_the_options_and_mark_their_log_lines(server: ShardedServer) -> None:  # K25
    for number, workspace in enumerate(WORKSPACES):
        project = create(server, workspace, "todo")
        assert (ShardFolders(server.data).of(number) / "projects" / project).is_dir()
        assert server.request("PATCH", f"/v1/projects/{project}", {"title": "Plan"}, {"origin": ORIGIN})[0] == 200
    assert {line["shard"] for line in server.logged("node")} == {0, 1}


@pytest.mark.parametrize("is_port_taken", [False, True])
def test_a_shard_that_dies_is_restarted(server: ShardedServer, is_port_taken: bool) -> None:  # K25
    untouched, project = (create(server, workspace) for workspace in WORKSPACES)
    with RawClient(server, project) as editor:
        editor.push([["i", "note", ["kept"], {}]])
    starts = server.logged("shard started")
    victim = next(line for line in reversed(starts) if line["shard"] == 1)
    with RawClient(server, untouched) as editor, socket.socket() as stranger:
        os.kill(victim["pid"], SIGKILL)

        def take_port() -> bool:
            with suppress(OSError):
                stranger.bind(("127.0.0.1", victim["port"]))
                stranger.listen()
                return True
            return len(server.logged("shard started")) > len(starts)

        if is_port_taken:
            if sys.platform != "win32":
                stranger.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            wait_for(take_port, TIMEOUT)
        assert editor.push([["i", "note", ["meanwhile"], {}]])["type"] == "commits"
        wait_for(lambda: len(server.logged("shard started")) > len(starts), TIMEOUT)
    assert server.notes(project) == [["kept"]]
    assert server.logged("a shard has stopped")[-1]["shard"] == 1


def test_a_directory_has_only_one_server(server: ShardedServer) -> None:
    assert "is in use by another server" in failure_of(server.data, "--shards", 3)
    assert ShardFolders(server.data).existing() == [0, 1]


def test_the_error_of_a_shard_ends_the_start(tmp_path: Path) -> None:  # K25
    (tmp_path / "bad.schema.json").write_text("{")
    message = failure_of(tmp_path / "data", "--shards", 2, "--contracts", tmp_path)
    assert "shard 0 cannot start" in message and "bad.schema.json" in message
    assert is_unlocked(tmp_path / "data")


def test_shards_excludes_the_options_for_several_machines(tmp_path: Path) -> None:
    assert "excludes --cluster, --shard" in error_of("serve", tmp_path, "--shards", 2, "--shard", 0)


def test_the_shards_end_with_a_killed_parent_and_keep_the_operators_moves(data: Path) -> None:
    with ShardedServer(data, 2) as server:
        server.wait_for_slots()
        output_of("shards", "--url", server.url, "move", "ff", "--to", 0)
        server.kill()
        wait_for(lambda: is_unlocked(data), TIMEOUT)
    with ShardedServer(data, 2) as server:
        assert server.wait_for_slots() == ["00-7f,ff", "80-fe"]
    assert server.process and (server.process.returncode == 0 or sys.platform == "win32")
    assert not server.logged("a shard has stopped")


def test_fewer_shards_keep_all_projects(data: Path, projects: list[str]) -> None:  # K25
    with ShardedServer(data, 1) as server:
        assert [server.notes(project) for project in projects] == [[["first"]]] * 2
        assert server.wait_for_slots() == ["00-ff"]
        assert server.logged("you can delete") and not server.logged("a shard has stopped")
        with DirectoryLock(data / "shards/1"):
            assert len(server.request("GET", "/v1/projects")[1]["projects"]) == 2
    with ServerThread(data) as plain:
        assert len(plain.http.get("/v1/projects").json()["projects"]) == 2


def test_a_start_that_would_hide_projects_fails(data: Path) -> None:  # K25
    assert "--shards" in failure_of(data)
    assert "--shards 1" in error_of("cluster", "init", data.parent / "nodes", "--data", data, "--node", "a=127.0.0.1")
    shutil.rmtree(data / "shards/1")
    assert "slots 80-ff have no owner" in failure_of(data, "--shards", 2)


def test_verify_checks_all_shards(data: Path, projects: list[str]) -> None:
    assert "OK" in notes_of("verify", data)
    shutil.rmtree(data / "shards/1/projects" / projects[1])
    assert "is damaged" in error_of("verify", data)


def test_publish_says_how_to_reach_the_projects_of_shards(data: Path, projects: list[str]) -> None:
    assert "--url instead of --data" in error_of("publish", projects[1], data.parent / "public", "--data", data)
