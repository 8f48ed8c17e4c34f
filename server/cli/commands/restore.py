"""`sharelite restore`: restore projects from a backup into a data directory or a running server."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Sequence
from datetime import datetime
from pathlib import Path
from typing import Any, NamedTuple

import click
from rich.console import Console
from rich.markup import escape

from ...api.http.backend import Backend
from ...app import create_app
from ...backup.backed_up_assets import pins_to_restore, restore_assets
from ...backup.backup_layout import BackupIndex
from ...backup.backup_parts import ProjectCopies, whole_backup
from ...backup.project_restorer import Progress, RestoreResult, find_project
from ...backup.restore_all import OneShard, RestoreOutcome, restore_everything
from ...backup.restore_point import RestorePoint
from ...backup.restore_service import RestoreRequest, RestoreService
from ...common.names import with_workspace
from ...shards.shard_client import ShardClient
from ...shards.shard_table import ShardTable
from ...shards.slot_map import FetchSlots, SlotMap
from ...storage.assets.asset_store import AssetStore, Pin
from ...storage.directory_lock import DirectoryLock
from ...storage.files import Files
from ...storage.folder_store import open_store
from ..progress import progress_callback
from ..remote_server import DEFAULT_URL, RemoteServer
from ..supervisor.shard_folders import ShardFolders


class Timestamp(click.ParamType[int]):
    name = "time"

    def convert(self, value: Any, param: click.Parameter | None, context: click.Context | None) -> int:
        try:
            return int(datetime.fromisoformat(value).timestamp() * 1000)
        except ValueError:
            self.fail(
                f"{value!r} is not a time; use a format like '2026-12-18 09:30' or 2026-12-18T09:30:00Z", param, context
            )


@click.command()
@click.argument("data", required=False, type=click.Path(path_type=Path, file_okay=False))
@click.option(
    "--backup",
    "address",
    envvar="SHARELITE_BACKUP",
    show_envvar=True,
    help="The backup: a folder or s3://bucket/prefix.",
)
@click.option(
    "--assets",
    envvar="SHARELITE_ASSETS",
    show_envvar=True,
    show_default="DATA/assets",
    help="Where the server on DATA stores the files of projects, as for `sharelite serve`. A cluster needs it.",
)
@click.option("--shard", type=click.IntRange(0, 255), help="Restore only this shard into DATA. Needs --assets.")
@click.option(
    "--shard-table",
    type=click.Path(path_type=Path, dir_okay=False, exists=True),
    help="With --shard: the shard table. The other shards are asked which slots they own now.",
)
@click.option("--project", help="Restore only this project (id, name or workspace/name).")
@click.option("--version", type=click.IntRange(1), help="The version to restore. Default: the newest.")
@click.option("--at", type=Timestamp(), help="The time to restore, e.g. '2026-12-18 09:30' (local time).")
@click.option("--as", "name", help="The name of the restored project. Required if its own name is taken.")
@click.option("--replace", is_flag=True, help="Replace the existing project; its id and name stay the same.")
@click.option(
    "--with-members", is_flag=True, help="Give a project that is restored as a new one the original's members."
)
@click.option(
    "--old-access",
    is_flag=True,
    help="When restoring all projects with --at, also restore the members, links and public access of that time. "
    "With --replace, accept roles that allow more than now.",
)
@click.option(
    "--url", "--server", "url", envvar="SHARELITE_URL", help="Restore into this running server instead of DATA."
)
@click.option(
    "--token", envvar="SHARELITE_TOKEN", show_envvar=True, help="Your access token. Prefer the environment variable."
)
def restore(
    data: Path | None,
    address: str | None,
    assets: str | None,
    shard: int | None,
    shard_table: Path | None,
    project: str | None,
    version: int | None,
    at: int | None,
    name: str | None,
    replace: bool,
    with_members: bool,
    old_access: bool,
    url: str | None,
    token: str | None,
) -> None:
    """Restore projects from a backup: all of them into a new data directory DATA, or one --project into DATA or a
    running server.

    All data is verified: chunks, rows and assets against their hashes, log entries against their chain of digests. If
    you replace a project, connected clients reload it and keep their unsent changes.

    Revoked access does not return unless you ask for it: members, links and public access stay as they were last,
    and a project that is restored as a new one is private.

    If the backup has shards, DATA gets all of them, for `sharelite serve DATA --shards N`, or only one --shard. Each
    slot stays with its newest owner, also with --at. To restore a project of any shard, use --url.

    \b
    Examples:
      sharelite restore data --backup 's3://backups/sharelite?region=eu-central-1'
      sharelite restore data --backup backups --at '2026-12-18 09:30'
      sharelite restore data --backup backups --project acme/plan --as 'plan of yesterday' --at 2026-12-17T18:00
      sharelite restore data --backup backups --shard 1 --shard-table shards.toml --assets /mnt/assets
      sharelite restore --url http://127.0.0.1:8080 --project plan --version 41 --replace
    """
    if version is not None and at is not None:
        raise click.UsageError("use either --version or --at, not both")
    if replace and name is not None:
        raise click.UsageError("a replaced project keeps its name: omit --as")
    if project is None and (data is None or name or replace or version or with_members):
        raise click.UsageError("choose a --project, or give only DATA to restore all projects into that directory")
    if replace and with_members:
        raise click.UsageError("a replaced project keeps its members: omit --with-members")
    if old_access and not replace and (project is not None or at is None):
        raise click.UsageError("--old-access needs --replace, or --at and no --project")
    if (shard is not None or shard_table is not None) and (None in (shard, shard_table, assets) or project is not None):
        raise click.UsageError("to restore a shard, give --shard, --shard-table and --assets, and no --project")
    point = RestorePoint(version, at)
    if data is None:
        body = {
            "project": project,
            "version": version,
            "at": at,
            "name": name,
            "replace": replace,
            "with_members": with_members,
            "old_access": old_access,
        }
        with RemoteServer(url or DEFAULT_URL, token) as server, Console(stderr=True).status("restoring"):
            restored = server.request("POST", "/v1/backup/restore", body, seconds=None)
        label = with_workspace(restored["workspace"], restored["name"])
        click.echo(f"restored {label} at version {restored['version']} ({restored['id']})")
        if incomplete := restored.get("incomplete_assets"):
            click.echo(f"{label}: {_incomplete_assets(incomplete)}", err=True)
            sys.exit(1)
        return
    if address is None:
        raise click.UsageError("missing option --backup: the backup to restore from")
    only = None if shard is None or shard_table is None else asyncio.run(_ask_other_shards(shard, shard_table))
    with progress_callback() as progress:
        if project is None:
            with DirectoryLock(data):
                store = None if assets is None else open_store(assets)
                done = restore_everything(open_store(address), Files(), data, at, progress, old_access, store, only)
        else:
            options = RestoreOptions(name, replace, with_members, old_access, assets)
            done = [asyncio.run(_restore_project(data, address, project, point, options, progress))]
    command = f"sharelite serve {data}" + ("" if assets is None else f" --assets '{assets}'")
    if only is not None:
        command += f" --shard {shard} --shard-table {shard_table}"
    elif last := ShardFolders(data).existing()[-1]:
        command += f" --shards {last + 1}"
    _print_report(command, done)


async def _ask_other_shards(shard: int, path: Path) -> OneShard:
    table = ShardTable(path)
    client = ShardClient(table)
    slot_map = SlotMap(lambda: table.addresses.keys() - {shard}, lambda other: client.request(other, FetchSlots()))
    try:
        await slot_map.refresh()
    finally:
        await client.close()
    for other, why in slot_map.problems.items():
        click.echo(f"shard {other} does not answer, so its slots are taken from the backup ({why})", err=True)
    return OneShard(shard, slot_map.records)


class RestoreOptions(NamedTuple):
    name: str | None
    replace: bool
    with_members: bool
    old_access: bool
    assets: str | None


class DirectSource:
    """Reads a backup in this process, so that progress can be shown."""

    def __init__(self, address: str, progress: Progress) -> None:
        self._backup = open_store(address)
        self._progress = progress

    async def find(self, project: str) -> BackupIndex:
        return await asyncio.to_thread(find_project, self._backup, project)

    async def restore(self, request: RestoreRequest) -> RestoreResult:
        return await asyncio.to_thread(request.run, self._backup, self._progress)

    async def find_pins(self, index: BackupIndex, since: int | None) -> list[Pin]:
        return await asyncio.to_thread(lambda: pins_to_restore(ProjectCopies(self._backup, index.id), since))

    async def restore_assets(self, address: str, pins: dict[Pin, Pin]) -> list[str]:
        stores = AssetStore(await asyncio.to_thread(whole_backup, self._backup)), AssetStore(open_store(address))
        return await asyncio.to_thread(restore_assets, *stores, pins, self._progress)


async def _restore_project(
    data: Path, address: str, project: str, point: RestorePoint, options: RestoreOptions, progress: Progress
) -> RestoreOutcome:
    """Restore one project as the server would, with progress bars. A restored copy under a new id is not backed up
    here: the server does that when it runs."""
    source = DirectSource(address, progress)
    app = create_app(data, assets=options.assets, backup=address if options.replace else None)
    async with app.running():
        backend: Backend = app.state.backend
        if backend.services.backup is not None:
            restores = backend.services.backup.restores
            restores.source = source
            record = backend.catalog.projects.resolve(project)
            done = await restores.restore_in_place(record, point, options.old_access)
        else:
            restores = RestoreService(
                backend.catalog, backend.services.assets, data, source, _skip_upload, lambda project: None
            )
            record, done = await restores.restore_as_new(project, point, options.name, "restore", options.with_members)
        label = with_workspace(record.workspace, record.label)
        return RestoreOutcome(
            record.id, label, done.version, unreadable=done.unreadable, incomplete_assets=done.incomplete_assets
        )


async def _skip_upload(project: str) -> None:
    """No preparation: a new project replaces nothing."""


def _incomplete_assets(ids: Sequence[str]) -> str:
    return f"the backup has lost pieces of these assets; add their files again: {', '.join(ids)}"


def _print_report(command: str, done: list[RestoreOutcome]) -> None:
    """`command` serves the restored projects."""
    out = Console(stderr=True, highlight=False, soft_wrap=True)
    for each in done:
        if each.missing:
            out.print(f"{escape(each.name)}: not restored, because it was created after the last backup")
        elif each.problem:
            out.print(f"[bold red]{escape(each.name)}[/]: {escape(each.problem)}")
        else:
            click.echo(f"restored {each.name} at version {each.version} ({each.id})")
            if each.incomplete_assets:
                out.print(f"[bold red]{escape(each.name)}[/]: {_incomplete_assets(each.incomplete_assets)}")
            if each.is_later:
                why = "its earlier history was dropped, so this is the oldest version that remains"
                out.print(f"[bold yellow]{escape(each.name)}[/] is newer than the requested time: {why}")
            if each.looser_roles:
                roles = escape(", ".join(each.looser_roles))
                advice = "Push the newest contract again before users can reach the server"
                out.print(
                    f"[bold yellow]{escape(each.name)}[/] has older rules, which may allow more: {roles}. {advice}"
                )
    restored = sum(not (each.missing or each.problem) for each in done)
    out.print(f"[bold]{restored}[/] of {len(done)} projects restored; next: `{escape(command)}`")
    out.print("Add your other options to that command, such as --keys and --backup.")
    if any(each.problem or each.incomplete_assets for each in done):
        sys.exit(1)
