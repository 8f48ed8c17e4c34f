"""A damaged log.db on a single server never makes sound rows unreadable (SPEC L5, L7, L8, L9)."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path
from shutil import copytree, rmtree
from typing import Any

import pytest

from sharelite.access.auth import Identity
from sharelite.common.errors import Damaged
from sharelite.common.model import Mutation, Outcome
from sharelite.pipeline.log_rebuild import rebuild_log
from sharelite.storage.checksums import PAGE_SIZE
from sharelite.storage.files import Files
from sharelite.storage.project_databases import ProjectDatabases
from sharelite.sync.log.project_log import EntryLost, read_commits
from sharelite.sync.mutations.recent_changes import RecentChanges
from tests.crash.test_damaged_files import ALL, TEXT, project, rows_when_available, sql_for
from tests.support.faulty_disk import FaultyFiles, Steps
from tests.support.server_thread import ServerThread
from tests.support.waiting import wait_for
from tests.support.write_pipelines import (
    PROJECT,
    Client,
    databases,
    insert,
    new_pipeline,
    reopen_pipeline,
    rows,
    run_batch,
)

pytestmark = pytest.mark.slow

COUNT = "SELECT count(*) FROM note"


def write_notes(folder: Path, count: int, killed: Path | None = None, large: int = -1) -> list[Mutation]:
    """Create a project whose version n + 2 inserts "text n". `killed` gets the files as a killed server leaves them."""
    folder.mkdir()
    with closing(new_pipeline(folder)) as pipeline:
        ann = Client(pipeline)
        texts = [f"text {n:03} " + "x" * (1_000_000 if n == large else 100) for n in range(count)]
        mutations = [ann.mutation(insert("note", f"n{n}", any=text)) for n, text in enumerate(texts)]
        for mutation in mutations:
            run_batch(pipeline, [mutation])
        if killed is not None:
            copytree(folder, killed)
    return mutations


def overwrite(path: Path, offset: int, content: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


def damage_text(path: Path, text: str) -> None:
    """Damage every copy of a text."""
    path.write_bytes(path.read_bytes().replace(text.encode(), b"@" + text[1:].encode()))


def damage_root(folder: Path, name: str) -> None:
    """Damage the root page of a table or index in log.db."""
    with closing(databases(folder).log_reader()) as log:
        page: Any = log.execute("SELECT rootpage FROM sqlite_schema WHERE name=?", (name,)).get
    overwrite(folder / "log.db", (page - 1) * PAGE_SIZE + 7, b"\x01")


def lost_versions(folder: Path, last: int) -> list[int]:
    lost = []
    with closing(databases(folder).log_reader()) as log:
        for version in range(1, last + 1):
            try:
                assert [commit.version for commit in read_commits(log, version - 1, 1, 0)] == [version]
            except EntryLost:
                lost.append(version)
    return lost


def assert_continues(folder: Path, count: int) -> None:
    """The project has all its rows and accepts the next commit."""
    with closing(reopen_pipeline(folder)) as pipeline:
        assert Client(pipeline, "c" * 32).do(insert("note", "next")) == Outcome("committed", count + 2)
    assert rows(folder, COUNT) == [(count + 1,)]


@pytest.mark.parametrize("number", [0, 11, 19])
@pytest.mark.parametrize("large", [-1, 11])
def test_only_the_damaged_entry_is_lost(tmp_path: Path, number: int, large: int) -> None:  # L7
    folder = tmp_path / "project"
    mutations = write_notes(folder, 20, large=large)
    damage_text(folder / "log.db", f"text {number:03}")
    assert rebuild_log(databases(folder))
    assert lost_versions(folder, 21) == [number + 2]
    with closing(reopen_pipeline(folder)) as pipeline:
        assert run_batch(pipeline, [mutations[number]]).answers == (Outcome("committed", number + 2),)
    assert_continues(folder, 20)


@pytest.mark.parametrize("name", ["entries", "outcomes", "clients", "identity", "entries_version"])
def test_a_damaged_log_with_intact_entries_loses_nothing(tmp_path: Path, name: str) -> None:  # L7
    folder = tmp_path / "project"
    mutations = write_notes(folder, 20)
    damage_root(folder, name)
    assert rebuild_log(databases(folder))
    assert lost_versions(folder, 21) == [] and not (folder / "history-lost").exists()
    with closing(reopen_pipeline(folder)) as pipeline:
        assert run_batch(pipeline, mutations[:1]).answers == (Outcome("committed", 2),)


def test_an_entry_that_is_wrong_in_a_sound_page_is_lost(tmp_path: Path) -> None:  # L7
    folder = tmp_path / "project"
    write_notes(folder, 3)
    with closing(Files().log(folder / "log.db")) as log:
        log.execute("UPDATE entries SET body=zeroblob(10) WHERE version=3")
    assert rebuild_log(databases(folder))
    assert lost_versions(folder, 4) == [3]
    assert not rebuild_log(databases(folder))


def flip_bit(path: Path, page: int, rng: random.Random) -> None:
    offset = page * PAGE_SIZE + rng.choice((rng.randrange(128), rng.randrange(PAGE_SIZE)))
    overwrite(path, offset, bytes([path.read_bytes()[offset] ^ 1 << rng.randrange(8)]))


def zero_page(path: Path, page: int, rng: random.Random) -> None:
    overwrite(path, page * PAGE_SIZE, bytes(PAGE_SIZE))


def scramble_page(path: Path, page: int, rng: random.Random) -> None:
    overwrite(path, page * PAGE_SIZE, rng.randbytes(PAGE_SIZE))


def truncate(path: Path, page: int, rng: random.Random) -> None:
    path.write_bytes(path.read_bytes()[: page * PAGE_SIZE])


@pytest.mark.parametrize("rounds", [1, pytest.param(10, marks=pytest.mark.long)])
@pytest.mark.parametrize("how", [flip_bit, zero_page, scramble_page, truncate])
def test_the_rows_survive_damage_in_any_page(
    tmp_path: Path, how: Callable[[Path, int, random.Random], None], rounds: int
) -> None:  # L7
    write_notes(tmp_path / "sound", 25)
    rng = random.Random(rounds)
    for page in [*range((tmp_path / "sound" / "log.db").stat().st_size // PAGE_SIZE)] * rounds:
        folder = copytree(tmp_path / "sound", tmp_path / "damaged")
        how(folder / "log.db", page, rng)
        assert rebuild_log(databases(folder)), page
        lost_versions(folder, 26)
        assert_continues(folder, 25)
        rmtree(folder)


@pytest.mark.parametrize("number", [2, 4])
def test_commits_behind_a_damaged_frame_keep_their_rows(tmp_path: Path, number: int) -> None:  # L7
    folder = tmp_path / "killed"
    write_notes(tmp_path / "project", 5, killed=folder)
    damage_text(folder / "log.db-wal", f"text {number:03}")
    assert rebuild_log(databases(folder))
    assert lost_versions(folder, 6) == list(range(number + 2, 7))
    assert_continues(folder, 5)


@pytest.mark.parametrize("file", ["log.db", "log.db-wal"])
def test_a_log_is_not_rebuilt_without_commits_that_data_db_lacks(tmp_path: Path, file: str) -> None:  # L7, L8
    write_notes(tmp_path / "project", 3)
    older_rows = (tmp_path / "project" / "data.db").read_bytes()
    with closing(reopen_pipeline(tmp_path / "project")) as pipeline:
        bob = Client(pipeline, "c" * 32)
        for name in "ab":
            bob.do(insert("note", name, any=TEXT))
        folder = copytree(tmp_path / "project", tmp_path / "killed") if file == "log.db-wal" else tmp_path / "project"
    (folder / "data.db").write_bytes(older_rows)
    (folder / "data.db-wal").unlink()
    damage_text(folder / file, TEXT)
    before = (folder / file).read_bytes()
    with pytest.raises(Damaged, match=r"log.db: .* commits after version 4 are lost. Restore the project"):
        rebuild_log(databases(folder))
    assert (folder / file).read_bytes() == before


def test_an_interrupted_rebuild_is_completed(tmp_path: Path) -> None:  # L7
    write_notes(tmp_path / "project", 3, killed=tmp_path / "killed")
    damage_text(tmp_path / "killed" / "log.db-wal", "text 001")
    counted = Steps()
    rebuild_log(ProjectDatabases(FaultyFiles(counted), copytree(tmp_path / "killed", tmp_path / "counted"), PROJECT))
    for step in range(counted.count - 15, counted.count + 1):
        folder = copytree(tmp_path / "killed", tmp_path / str(step))
        with suppress(Damaged):
            rebuild_log(ProjectDatabases(FaultyFiles(Steps(step, "full")), folder, PROJECT))
        databases(folder).finish_new_log()
        rebuild_log(databases(folder))
        assert lost_versions(folder, 4) == [3, 4]
        assert_continues(folder, 3)


def test_a_row_counts_as_changed_since_a_lost_version(tmp_path: Path) -> None:  # L7
    folder = tmp_path / "project"
    write_notes(folder, 5)
    damage_text(folder / "log.db", "text 002")
    rebuild_log(databases(folder))
    with closing(databases(folder).log_reader()) as log:
        recent = RecentChanges(lambda after: read_commits(log, after, 100, 1 << 20))
        assert [recent.touched("note", ("n0",), since, 6) for since in (2, 3, 4)] == [True, True, False]


def test_a_server_reports_lost_history_and_serves_the_rows(tmp_path: Path) -> None:  # L7, L9
    id, folder = project(tmp_path / "data")
    damage_text(folder / "log.db", TEXT)
    with ServerThread(tmp_path / "data") as server:
        sql = sql_for(server, id)
        assert rows_when_available(sql, "SELECT id, text FROM note ORDER BY id") == ALL
        assert rows_when_available(sql, "INSERT INTO note(id) VALUES('new')", COUNT) == [[len(ALL) + 1]]
        assert server.http.get(f"/v1/projects/{id}/db").content.count(TEXT.encode()) == len(ALL)
        routes = ("commits?after=0", "diff?from=2&to=4")
        errors = [server.http.get(f"/v1/projects/{id}/{route}").json()["error"]["code"] for route in routes]
        assert errors == ["reset", "damaged"]
        assert server.http.get(f"/v1/projects/{id}/commits?after=3").json()["version"] == 4
    with ServerThread(tmp_path / "data") as server:
        assert server.http.get("/readyz").json() == {"status": "ready", "history_lost": [id]}
        trimmed = asyncio.run_coroutine_threadsafe(server.app.state.backend.catalog.keep_only_log(id), server.loop)
        assert not trimmed.result()


def test_damage_that_a_reader_finds_is_repaired_at_once(tmp_path: Path) -> None:  # L7
    id, folder = project(tmp_path / "data")
    with ServerThread(tmp_path / "data") as server:
        assert rows_when_available(sql_for(server, id), COUNT) == [[len(ALL)]]
        damage_root(folder, "entries_version")
        commits = f"/v1/projects/{id}/commits?after=0"
        assert server.http.get(commits).json()["error"]["code"] == "unavailable"
        assert server.http.get(commits).status_code == 200
        assert server.http.get("/readyz").json() == {"status": "ready"}
    assert not list(folder.glob("data.db.damaged*"))


@pytest.mark.parametrize("how", [damage_text, lambda path, _: path.write_bytes(b"")], ids=["flipped", "emptied"])
def test_a_server_starts_with_a_damaged_catalog_log(tmp_path: Path, how: Callable[[Path, str], None]) -> None:  # L7
    id, _ = project(tmp_path / "data")
    how(tmp_path / "data" / "catalog" / "log.db", id)
    with ServerThread(tmp_path / "data") as server:
        assert rows_when_available(sql_for(server, id), COUNT) == [[len(ALL)]]
        server.project()


def test_a_project_that_cannot_open_makes_the_server_unready_until_it_can(tmp_path: Path) -> None:  # L8
    id, folder = project(tmp_path / "data")
    sound = (folder / "log.db").read_bytes()
    damage_text(folder / "log.db", TEXT)
    (folder / "data.db").unlink()
    with ServerThread(tmp_path / "data") as server:
        assert sql_for(server, id).post(COUNT).json()["error"]["code"] == "damaged"
        answer = server.http.get("/readyz")
        assert answer.status_code == 503 and f"{id}/log.db: is damaged" in answer.text
        (folder / "sound").write_bytes(sound)
        (folder / "sound").replace(folder / "log.db")
        wait_for(lambda: server.http.get("/readyz").status_code == 200)


@pytest.mark.parametrize("can_open", [True, False])
def test_only_the_operator_learns_which_one_is_damaged(tmp_path: Path, can_open: bool) -> None:  # W12
    async def login(token: str | None, connection: object) -> Identity | None:
        users = {"operator": Identity("olga", admin=True), "tenant": Identity("tim", {"default": "owner"})}
        return users.get(token or "")

    id, folder = project(tmp_path / "data")
    damage_text(folder / "log.db", TEXT)
    if not can_open:
        (folder / "data.db").unlink()
    with ServerThread(tmp_path / "data", token="operator", authenticate=login) as server:
        sql_for(server, id).post(COUNT)
        tokens = ("Bearer operator", "Bearer tenant", "Bearer invalid", "")
        answers = [server.http.get("/readyz", headers={"authorization": token}) for token in tokens]

    assert {answer.status_code for answer in answers} == {200 if can_open else 503}
    assert [id in answer.text for answer in answers] == [True, False, False, False]
