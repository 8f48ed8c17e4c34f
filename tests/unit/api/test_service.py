"""The service layer checks access itself, whichever interface calls it (SPEC P)."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from pathlib import Path

import apsw
import pytest

from sharelite.access.auth import Identity
from sharelite.app import Sharelite
from sharelite.common.errors import Forbidden, NotFound, Unavailable
from sharelite.common.model import Edit, Mutation, Statement
from sharelite.processes.budget import Reservation
from sharelite.service.asset_access import AssetAccess
from sharelite.service.download_access import DownloadAccess, SignedAccess
from sharelite.service.history_access import HistoryAccess
from sharelite.service.permissions import ProjectAction
from sharelite.service.project_access import ProjectAccess
from sharelite.service.sharing_access import SharingAccess
from sharelite.service.sql_access import SqlAccess, SqlSession
from sharelite.sql.sql_requests import SqlRequest
from sharelite.transfer.csv.csv_import import CsvOptions
from tests.support.project_assets import AssetFiles
from tests.unit.api.test_embedded import run

Action = Callable[[ProjectAccess], Awaitable[object]]
ASSET = AssetFiles({"plan.txt": b"plan"})
READS: list[Action] = [
    lambda access: access.contract(None),
    lambda access: access.tables(None),
    lambda access: SqlAccess(access).run(SqlRequest((Statement("SELECT 1"),))),
    lambda access: SqlAccess(access).begin("read_only", None),
    lambda access: HistoryAccess(access).named_versions(),
    lambda access: HistoryAccess(access).commits(10, 10),
    lambda access: HistoryAccess(access).diff(0, None, 0, 10),
    lambda access: DownloadAccess(access).database(None),
    lambda access: DownloadAccess(access).newest(),
    lambda access: AssetAccess(access).find_all([ASSET.id]),
    lambda access: AssetAccess(access).get(ASSET.id, lambda files: None),
]
WRITES: list[Action] = [
    lambda access: AssetAccess(access).begin_upload(ASSET.id, ASSET.manifest),
    lambda access: AssetAccess(access).put_piece(ASSET.id, 0, "eve", lambda _: asyncio.sleep(0, ASSET.pieces[0])),
    lambda access: AssetAccess(access).page("", 10),
    lambda access: AssetAccess(access).remove(ASSET.id),
    lambda access: access.mutate(Mutation("eve", Edit(()))),
    lambda access: access.import_csv(b"id\na\n", CsvOptions("note")),
    lambda access: access.update(public=True),
    lambda access: SharingAccess(access).put_member("eve", "owner", {}, None),
    lambda access: SharingAccess(access).create_link("editor", {}, None),
    lambda access: access.delete(),
    lambda access: SqlAccess(access).run(SqlRequest((Statement("DELETE FROM note"),))),
    lambda access: HistoryAccess(access).name_version("mine", None),
    lambda access: HistoryAccess(access).rename_version(1, "mine"),
    lambda access: HistoryAccess(access).remove_name(1),
    lambda access: HistoryAccess(access).rollback(1, partial=False, dry_run=False, id=None, tag=None),
]


async def find(app: Sharelite, identity: Identity) -> ProjectAccess:
    return await ProjectAccess.find(app.state.backend.services, identity, "Plan A", ProjectAction.VIEW, by_name=True)


async def expect(error: type[Exception], access: ProjectAccess, actions: list[Action]) -> None:
    for action in actions:
        with pytest.raises(error):
            await action(access)


def test_a_reader_who_has_found_a_project_cannot_change_it(tmp_path: Path) -> None:  # P3
    async def scenario(app: Sharelite) -> None:
        await expect(Forbidden, await find(app, Identity("eve", {"default": "reader"})), WRITES)

    run(tmp_path, scenario)


def test_each_action_needs_the_rights_of_its_moment(tmp_path: Path) -> None:  # P9
    async def scenario(app: Sharelite) -> None:
        sharing = SharingAccess(await find(app, Identity("ann", admin=True)))
        await sharing.put_member("eve", "owner", {}, None)
        access = await find(app, Identity("eve"))
        await sharing.remove_member("eve")
        await expect(NotFound, access, READS + WRITES)

    run(tmp_path, scenario)


@pytest.mark.parametrize("action", [ProjectAction.READ_SNAPSHOT, ProjectAction.READ_ASSET])
def test_a_signed_url_allows_nothing_but_its_file(tmp_path: Path, action: ProjectAction) -> None:  # P3
    async def scenario(app: Sharelite) -> None:
        access = await find(app, Identity("eve", {"default": "owner"}))
        await expect(Forbidden, SignedAccess(access.services, access.record, 2**40, action), READS + WRITES)

    run(tmp_path, scenario)


SELECT = SqlRequest((Statement("SELECT id FROM note"),))


async def read_lines(access: ProjectAccess) -> object:
    async with AsyncExitStack() as stack:
        return [line async for line in await SqlAccess(access).read_lines(SELECT, stack)]


async def read_in_session(access: ProjectAccess) -> object:
    session = SqlSession(access)
    try:
        return [piece async for piece in session.run(SELECT)]
    finally:
        await session.close("done")


async def export(access: ProjectAccess) -> object:
    async with AsyncExitStack() as stack:
        file = await DownloadAccess(access).export("json", None, False, "eve", Reservation(access.memory, "eve"), stack)
        return [piece async for piece in file.content]


async def lose_access_during(app: Sharelite, action: Action, project: str = "Plan A") -> object:
    """Run an action as an owner who loses access as soon as it waits for anything."""
    services = app.state.backend.services
    record = services.catalog.projects.resolve(project)
    access = ProjectAccess(services, Identity("eve", {"default": "owner"}), record)
    async with services.catalog.hold(record.id):
        running = asyncio.ensure_future(action(access))
        await asyncio.sleep(0)
        access.identity = Identity("eve")
        return await running


SLOW: dict[str, Action] = {
    "read": lambda access: SqlAccess(access).run(SELECT),
    "lines": read_lines,
    "session": read_in_session,
    "export": export,
    "csv": lambda access: access.import_csv(b"id\nb\n", CsvOptions("note")),
    "rollback": lambda access: HistoryAccess(access).rollback(1, partial=False, dry_run=False, id=None, tag=None),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", SLOW)
def test_work_that_waits_ends_when_its_user_loses_access(tmp_path: Path, name: str) -> None:  # P9
    async def scenario(app: Sharelite) -> None:
        version, _ = await app.sql("Plan A", "INSERT INTO note(id) VALUES ('a')")
        with pytest.raises(NotFound):
            await lose_access_during(app, SLOW[name])
        assert (await app.sql("Plan A", "SELECT 1"))[0] == version

    run(tmp_path, scenario)


@pytest.mark.slow
def test_a_merge_ends_when_its_user_loses_access(tmp_path: Path) -> None:  # P9
    async def scenario(app: Sharelite) -> None:
        fork = await app.api().create_project(origin="Plan A")
        await app.sql(fork.id, "INSERT INTO note(id) VALUES ('a')")
        with pytest.raises(NotFound):
            await lose_access_during(
                app, lambda access: HistoryAccess(access).merge(fork.id, prefer=None, dry_run=False, id=None, tag=None)
            )
        assert (await app.sql("Plan A", "SELECT id FROM note"))[1][0].rows == []

    run(tmp_path, scenario)


@pytest.mark.slow
def test_changes_of_tables_end_when_their_user_loses_access(tmp_path: Path) -> None:  # P9
    async def scenario(app: Sharelite) -> None:
        await app.api().create_project(name="Plain")
        request = SqlRequest(tuple(Statement(f"CREATE TABLE {name}(id TEXT PRIMARY KEY)") for name in "ab"))
        with pytest.raises(NotFound):
            await lose_access_during(app, lambda access: SqlAccess(access).run(request), "Plain")
        assert (await app.sql("Plain", "SELECT name FROM sqlite_schema WHERE name='b'"))[1][0].rows == []

    run(tmp_path, scenario)


@pytest.mark.slow
def test_separate_statements_end_when_their_user_loses_access(tmp_path: Path) -> None:  # P9
    async def scenario(app: Sharelite) -> None:
        texts = ("DELETE FROM note", "INSERT INTO note(id) VALUES ('a')", "SELECT 'secret'")
        request = SqlRequest(tuple(map(Statement, texts)), atomic=False)
        response = str(await lose_access_during(app, lambda access: SqlAccess(access).run(request)))
        assert "not_found" in response and "secret" not in response
        assert (await app.sql("Plan A", "SELECT id FROM note"))[1][0].rows == []

    run(tmp_path, scenario)


def test_an_unreadable_catalog_is_unavailable_for_a_while(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def cannot_open() -> None:
        raise apsw.CantOpenError("too many open files")

    async def scenario(app: Sharelite) -> None:
        with monkeypatch.context() as patch, pytest.raises(Unavailable):
            patch.setattr(app.state.backend.catalog.own.readers, "acquire", cannot_open)
            await app.api().find_project("Plan A")
        assert await app.api().find_project("Plan A") is not None

    run(tmp_path, scenario)


def test_a_page_names_no_project_that_the_token_does_not_open(tmp_path: Path) -> None:  # P18
    async def scenario(app: Sharelite) -> None:
        roles = {(await app.api().create_project(title=title)).id: "unknown-role" for title in "ab"}
        page = await app.api(Identity("eve", projects=roles)).list_projects(limit=1, sort="title")
        assert (page.projects, page.next) == ([], None)

    run(tmp_path, scenario)
