"""The service layer checks access itself, whichever interface calls it (SPEC P)."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from sharelite.access.auth import Identity
from sharelite.app import Sharelite
from sharelite.common.errors import Forbidden, NotFound
from sharelite.common.model import Edit, Mutation, Statement
from sharelite.service.download_access import DownloadAccess, SignedAccess
from sharelite.service.history_access import HistoryAccess
from sharelite.service.permissions import ProjectAction
from sharelite.service.project_access import ProjectAccess
from sharelite.service.sharing_access import SharingAccess
from sharelite.service.sql_access import SqlAccess
from sharelite.sql.sql_requests import SqlRequest
from sharelite.transfer.csv.csv_import import CsvOptions
from tests.unit.api.test_embedded import run

Action = Callable[[ProjectAccess], Awaitable[object]]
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
]
WRITES: list[Action] = [
    lambda access: access.mutate(Mutation("eve", Edit(()))),
    lambda access: access.import_csv(b"id\na\n", CsvOptions("note")),
    lambda access: access.update(public=True),
    lambda access: SharingAccess(access).put_member("eve", "owner", None),
    lambda access: SharingAccess(access).create_link("editor", None),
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
        await sharing.put_member("eve", "owner", None)
        access = await find(app, Identity("eve"))
        await sharing.remove_member("eve")
        await expect(NotFound, access, READS + WRITES)

    run(tmp_path, scenario)


def test_a_signed_url_allows_nothing_but_its_snapshot(tmp_path: Path) -> None:  # P3
    async def scenario(app: Sharelite) -> None:
        access = await find(app, Identity("eve", {"default": "owner"}))
        await expect(Forbidden, SignedAccess(access.services, access.record, 2**40), READS + WRITES)

    run(tmp_path, scenario)
