"""Cuts in awkward places of a log: within an entry, between shared pieces, and next to damage (SPEC H14, H15)."""

from __future__ import annotations

import asyncio
import shutil
from contextlib import closing
from pathlib import Path

import apsw
import pytest

from sharelite.common.errors import DiskFull, RateLimited, Unavailable
from sharelite.common.model import Edit, EncodedCommit, Expectation, Mutation
from sharelite.pipeline.log_rebuild import rebuild_log
from sharelite.project.project import Project
from sharelite.sync.log.log_entry import PART_BYTES
from sharelite.sync.log.project_log import read_commits, read_log_start
from tests.support.markers import files_with
from tests.support.write_pipelines import databases, delete, put, reopen_pipeline, rows
from tests.unit.project.test_project import open_project
from tests.unit.sync.test_long_values import NOTES, prose

pytestmark = pytest.mark.slow

MARKER = "zq7marker"


async def drop(project: Project, before: int) -> list[EncodedCommit]:
    """Drop history, and check that the later commits stay the same. Returns them."""
    later = await project.commits(before)
    await project.history.drop(before)
    await project.history.erase_dropped()
    assert await project.commits(before) == later
    return later


def rebuilt_rows(folder: Path, sql: str) -> list[object]:
    for path in folder.glob("data.db*"):
        path.unlink()
    reopen_pipeline(folder, NOTES).close()
    return list(rows(folder, sql))


@pytest.mark.parametrize("size", [10, PART_BYTES])
def test_a_cut_within_an_entry_keeps_its_later_commits(tmp_path: Path, size: int) -> None:  # H14, H15
    async def scenario() -> None:
        async with open_project(tmp_path, contract=NOTES) as (project, _):
            edits = [put("note", "a", contract_hash=MARKER), delete("note", "a")]
            edits += [put("note", "b", contract_hash="x" * size), put("note", "c")]
            await asyncio.gather(*[project.mutate(Mutation("ann", Edit((edit,)))) for edit in edits])
            assert len({commit.digest for commit in await project.commits(1)}) == 1
            await drop(project, 3)
            for version in (3, 4):
                await project.history.snapshot(version)
                found = await project.readers.query(
                    lambda then: then.connection.execute("SELECT count(*) FROM note").get, version
                )
                assert found == version - 3
            assert files_with(MARKER, tmp_path) == []
            await drop(project, 4)

    asyncio.run(scenario())
    assert rebuilt_rows(tmp_path, "SELECT id FROM note ORDER BY id") == [("b",), ("c",)]


def test_a_second_cut_within_the_same_entry_is_erased_too(tmp_path: Path) -> None:  # H15
    async def scenario() -> None:
        async with open_project(tmp_path, contract=NOTES) as (project, _):
            edits = [put("note", "a"), put("note", "b", body=MARKER), delete("note", "b"), put("note", "c")]
            await asyncio.gather(*[project.mutate(Mutation("ann", Edit((edit,)))) for edit in edits])
            assert len({commit.digest for commit in await project.commits(1)}) == 1
            await drop(project, 3)
            await drop(project, 4)
            assert files_with(MARKER, tmp_path) == []

    asyncio.run(scenario())
    assert rebuilt_rows(tmp_path, "SELECT id FROM note ORDER BY id") == [("a",), ("c",)]


def test_an_expectation_since_a_kept_version_holds(tmp_path: Path) -> None:  # H16, M10
    async def scenario() -> None:
        async with open_project(tmp_path, contract=NOTES) as (project, ann):

            async def write_if_unchanged(key: str, since: int) -> str:
                unchanged = Expectation("since", "note", (key,), {}, since)
                return (await project.mutate(ann.mutation(put("note", key), expect=(unchanged,)))).kind

            assert [await write_if_unchanged(key, 1) for key in "abc"] == ["committed"] * 3
            await drop(project, 4)
            assert await write_if_unchanged("d", 4) == "committed"
            assert await write_if_unchanged("c", 3) == "rejected"

    asyncio.run(scenario())


def test_a_large_project_is_not_rewritten_after_every_commit(tmp_path: Path) -> None:  # H21
    async def scenario() -> None:
        async with open_project(tmp_path, contract=NOTES) as (project, ann):
            for key in "abcdef":
                await project.mutate(ann.mutation(put("note", key, contract_hash=key * 1_000_000)))
            await project.history.drop(3)
            with pytest.raises(RateLimited):
                await project.history.drop(4)
            await project.history.drop(3)
            assert project.history.first_version == 3

    asyncio.run(scenario())


@pytest.mark.parametrize("full", ["data", "temporary"])
def test_nothing_is_dropped_without_space_to_rewrite_the_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, full: str
) -> None:  # H14
    usage = shutil.disk_usage(tmp_path)
    folder = tmp_path if full == "data" else tmp_path.parent
    monkeypatch.setenv("SQLITE_TMPDIR", str(tmp_path.parent))
    monkeypatch.setattr(shutil, "disk_usage", lambda path: usage._replace(free=0) if Path(path) == folder else usage)

    async def scenario() -> None:
        async with open_project(tmp_path, contract=NOTES) as (project, ann):
            await project.mutate(ann.mutation(put("note", "a")))
            with pytest.raises(Unavailable, match="free space"):
                await project.history.drop(2)
            assert project.history.first_version == 1

    asyncio.run(scenario())


def test_erasing_waits_for_free_space(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:  # H15
    usage = shutil.disk_usage(tmp_path)

    async def scenario() -> None:
        async with open_project(tmp_path, contract=NOTES) as (project, _):
            for edit in (put("note", "a", body=MARKER), delete("note", "a")):
                await project.mutate(Mutation("ann", Edit((edit,))))
            await project.history.drop(3)
            with monkeypatch.context() as full, pytest.raises(DiskFull):
                full.setattr(shutil, "disk_usage", lambda _: usage._replace(free=1000))
                await project.history.erase_dropped()
            assert not list(tmp_path.glob("base-*"))
            await project.history.erase_dropped()
            assert files_with(MARKER, tmp_path) == []

    asyncio.run(scenario())


def test_a_damaged_carryover_does_not_prevent_the_next_cut(tmp_path: Path) -> None:  # H15, H16
    def carryover() -> Path:
        with closing(databases(tmp_path).log_reader()) as log:
            start = read_log_start(log)
        assert start is not None
        return databases(tmp_path).base_path(start.carryover.hash)

    async def scenario() -> None:
        async with open_project(tmp_path, contract=NOTES) as (project, ann):
            await project.mutate(ann.mutation(put("note", "a", body=MARKER + prose(100))))
            await drop(project, 2)
            carryover().write_bytes(b"damage")
            await project.mutate(ann.mutation(delete("note", "a")))
            await project.history.name_version("kept", "ann", 3)
            await project.mutate(ann.mutation(put("note", "b")))
            await project.history.name_version("later", "ann", 4)
            await drop(project, 3)
            assert files_with(MARKER, tmp_path) == []

    asyncio.run(scenario())
    with closing(apsw.Connection(str(carryover()))) as state:
        assert state.execute("SELECT version FROM outcomes ORDER BY counter").get == [2, 3]
        assert state.execute("SELECT counter FROM clients").get == 2
        assert state.execute("SELECT name FROM named_versions").get == "kept"
        assert state.execute("SELECT count(*) FROM contracts").get == 1


def test_a_cut_at_a_snapshot_replaces_a_damaged_base(tmp_path: Path) -> None:  # H15
    async def scenario() -> None:
        async with open_project(tmp_path, contract=NOTES) as (project, _):
            await project.mutate(Mutation("ann", Edit((put("note", "a", body=MARKER),))))
            await drop(project, 2)
            for path in tmp_path.glob("base-*.db"):
                path.write_text(MARKER)
            await project.mutate(Mutation("ann", Edit((put("note", "a", body="kept"),))))
            await project.snapshot()
            await drop(project, 3)
            assert [name for name in files_with(MARKER, tmp_path) if not name.startswith("chunks/")] == []

    asyncio.run(scenario())
    assert rebuilt_rows(tmp_path, "SELECT body FROM note") == [("kept",)]


def test_later_commits_keep_the_pieces_that_they_share_with_dropped_ones(tmp_path: Path) -> None:  # H15, Y7
    text = prose(20_000)

    async def write(project: Project, *bodies: str) -> None:
        for body in bodies:
            await project.mutate(Mutation("ann", Edit((put("note", "a", body=body),))))

    async def scenario() -> None:
        async with open_project(tmp_path, contract=NOTES) as (project, _):
            await write(project, text + MARKER, text, text + "one", text + "two")
            await drop(project, 3)
            assert files_with(MARKER, tmp_path) == []
            await write(project, text + "three")
            await drop(project, 4)

    asyncio.run(scenario())
    assert rebuilt_rows(tmp_path, "SELECT body FROM note") == [(text + "three",)]


def test_a_damaged_log_is_rebuilt_from_its_start_record(tmp_path: Path) -> None:  # L7
    async def scenario() -> list[EncodedCommit]:
        async with open_project(tmp_path, contract=NOTES) as (project, ann):
            for key in "abc":
                await project.mutate(ann.mutation(put("note", key)))
            return await drop(project, 3)

    later = asyncio.run(scenario())
    with closing(databases(tmp_path).log_reader()) as log:
        page = log.execute("SELECT rootpage FROM sqlite_schema WHERE name='outcomes'").get
    with (tmp_path / "log.db").open("r+b") as file:
        file.seek((page - 1) * 4096 + 100)
        file.write(b"damage")
    assert rebuild_log(databases(tmp_path))
    with closing(databases(tmp_path).log_reader()) as log:
        assert read_commits(log, 3, 10, 1 << 20) == later
        assert log.execute("SELECT count(*) FROM outcomes").get == 3
