"""`sharelite restore`: restore projects from a backup into a data directory or a running server."""

from __future__ import annotations

import asyncio
import sys
from datetime import datetime
from pathlib import Path
from typing import Any

import click
from rich.console import Console
from rich.markup import escape

from ...api.http.backend import Backend
from ...app import create_app
from ...backup.project_restorer import Progress, Restorer, find_project
from ...backup.restore_all import RestoreOutcome, restore_everything
from ...backup.restore_point import RestorePoint
from ...backup.restore_service import RestoredFiles, RestoreRequest, RestoreService
from ...storage.directory_lock import DirectoryLock
from ...storage.files import Files
from ...storage.folder_store import open_backup
from ..progress import progress_callback
from ..remote_server import DEFAULT_URL, RemoteServer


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
@click.option("--project", help="Restore only this project (id or name).")
@click.option("--version", type=click.IntRange(1), help="The version to restore. Default: the newest.")
@click.option("--at", type=Timestamp(), help="The time to restore, e.g. '2026-12-18 09:30' (local time).")
@click.option("--as", "name", help="The name of the restored project. Required if its own name is taken.")
@click.option("--replace", is_flag=True, help="Replace the existing project; its id and name stay the same.")
@click.option(
    "--url", "--server", "url", envvar="SHARELITE_URL", help="Restore into this running server instead of DATA."
)
@click.option(
    "--token", envvar="SHARELITE_TOKEN", show_envvar=True, help="Your access token. Prefer the environment variable."
)
def restore(
    data: Path | None,
    address: str | None,
    project: str | None,
    version: int | None,
    at: int | None,
    name: str | None,
    replace: bool,
    url: str | None,
    token: str | None,
) -> None:
    """Restore projects from a backup: all of them into a new data directory DATA, or one --project into DATA or a
    running server.

    All data is verified: chunks and rows against their hashes, log entries against their chain of digests. If you
    replace a project, connected clients reload it and keep their unsent changes.

    \b
    Examples:
      sharelite restore data --backup 's3://backups/sharelite?region=eu-central-1'
      sharelite restore data --backup backups --at '2026-12-18 09:30'
      sharelite restore data --backup backups --project plan --as 'plan of yesterday' --at 2026-12-17T18:00
      sharelite restore --url http://127.0.0.1:8080 --project plan --version 41 --replace
    """
    if version is not None and at is not None:
        raise click.UsageError("use either --version or --at, not both")
    if replace and name is not None:
        raise click.UsageError("a replaced project keeps its name: omit --as")
    if project is None and (data is None or name or replace or version):
        raise click.UsageError("choose a --project, or give only DATA to restore all projects into that directory")
    point = RestorePoint(version, at)
    if data is None:
        body = {"project": project, "version": version, "at": at, "name": name, "replace": replace}
        with RemoteServer(url or DEFAULT_URL, token) as server, Console(stderr=True).status("restoring"):
            restored = server.request("POST", "/v1/backup/restore", body, seconds=None)
        click.echo(f"restored {restored['name']} at version {restored['version']} ({restored['id']})")
        return
    if address is None:
        raise click.UsageError("missing option --backup: the backup to restore from")
    with progress_callback() as progress:
        if project is None:
            with DirectoryLock(data):
                done = restore_everything(open_backup(address), Files(), data, at, progress)
            asyncio.run(_delete_missing(data, done))
        else:
            done = [asyncio.run(_restore_project(data, address, project, point, name, replace, progress))]
    _print_report(data, done)


async def _delete_missing(data: Path, outcomes: list[RestoreOutcome]) -> None:
    """Delete the projects from the catalog that were never backed up."""
    app = create_app(data)
    async with app.running():
        for each in outcomes:
            if each.missing:
                await app.state.backend.catalog.delete(each.id, "restore")


async def _restore_project(
    data: Path, address: str, project: str, point: RestorePoint, name: str | None, replace: bool, progress: Progress
) -> RestoreOutcome:
    """Restore one project as the server would, with progress bars. A restored copy under a new id is not backed up
    here: the server does that when it runs."""

    async def restore_files(request: RestoreRequest) -> RestoredFiles:
        return await asyncio.to_thread(_restore_files, address, request, progress)

    app = create_app(data, backup=address if replace else None)
    async with app.running():
        backend: Backend = app.state.backend
        if backend.services.backup is not None:
            restores = backend.services.backup.restores
            restores.restore_files = restore_files
            record = backend.catalog.projects.resolve(project)
            done = await restores.restore_in_place(record, point)
        else:
            restores = RestoreService(backend.catalog, data, restore_files, _skip_upload, lambda project: None)
            record, done = await restores.restore_as_new(project, point, name, "restore")
        return RestoreOutcome(record.id, record.label, done.version, unreadable=done.unreadable)


async def _skip_upload(project: str) -> None:
    """No preparation: a new project replaces nothing."""


def _restore_files(address: str, request: RestoreRequest, progress: Progress) -> RestoredFiles:
    backup = open_backup(address)
    project = find_project(backup, request.project)
    done = Restorer(backup, Files(), project, progress).restore(
        request.point, Path(request.folder), request.id, request.epoch
    )
    return RestoredFiles(project, done)


def _print_report(data: Path, done: list[RestoreOutcome]) -> None:
    out = Console(stderr=True, highlight=False, soft_wrap=True)
    for each in done:
        if each.missing:
            out.print(f"{escape(each.name)}: not restored, because it was created after the last backup")
        elif each.problem:
            out.print(f"[bold red]{escape(each.name)}[/]: {escape(each.problem)}")
        else:
            click.echo(f"restored {each.name} at version {each.version} ({each.id})")
    restored = sum(not (each.missing or each.problem) for each in done)
    out.print(f"[bold]{restored}[/] of {len(done)} projects restored; next: `sharelite serve {escape(str(data))}`")
    if any(each.problem for each in done):
        sys.exit(1)
