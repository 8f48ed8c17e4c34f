"""`sharelite backup`: check, list, verify and clean up backups."""

from __future__ import annotations

import sys
import tempfile
from datetime import datetime
from pathlib import Path

import click
from rich.console import Console
from rich.markup import escape

from ...backup.backed_up_assets import verify_assets
from ...backup.backup_check import check as steps_of
from ...backup.backup_check import verify_restore
from ...backup.backup_layout import BackupIndex, index_key
from ...backup.backup_parts import ProjectCopies, all_parts, with_shared_assets
from ...backup.project_restorer import all_projects, find_project
from ...common.errors import NotFound
from ...common.names import CATALOG_ID
from ...config import BackupPolicy
from ...storage.assets.asset_store import AssetStore, Pin, best_pins, pinned_bytes
from ...storage.folder_store import open_store
from ...storage.object_store import ObjectStore
from ..progress import progress_callback
from ..text_table import print_table

ADDRESS_ARGUMENT = click.argument("address", envvar="SHARELITE_BACKUP")


@click.group()
def backup() -> None:
    """Check, list, verify and clean up backups in a folder or an S3 bucket (s3://bucket/prefix).

    \b
    Add options to an S3 address after a question mark:
      endpoint=https://...   an S3-compatible store other than Amazon S3
      region=eu-central-1    the region of the bucket
      path-style=no          put the bucket name into the host name (default without an endpoint)
    Credentials are looked up by boto3: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AWS_PROFILE, or a role.

    With shards, give the address that all of them have as --backup: the commands cover the part of each shard.

    \b
    Examples:
      sharelite backup check 's3://backups/sharelite?region=eu-central-1'
      sharelite backup status 's3://backups/sharelite?endpoint=https://minio.example:9000'
      sharelite backup verify backups
    """


@backup.command()
@ADDRESS_ARGUMENT
def check(address: str) -> None:
    """Check access to the backup.

    Tests writing, reading, listing and deleting, and whether the clocks agree.
    """
    out = Console(highlight=False, soft_wrap=True)
    for step in steps_of(open_store(address)):
        result = f"[bold red]no[/]: {escape(step.error)}" if step.error else f"yes ({step.seconds * 1000:.0f} ms)"
        out.print(f"{step.what}: {result}")
        if step.error:
            sys.exit(1)


@backup.command()
@ADDRESS_ARGUMENT
def status(address: str) -> None:
    """List the projects in a backup, with one table for each shard."""
    store = open_store(address)
    parts = all_parts(store)
    for shard, part in parts.items():
        if len(parts) > 1:
            click.echo(f"Shard {shard}: {part.address}")
        _print_projects(part, AssetStore(with_shared_assets(store, [part])))


def _print_projects(store: ObjectStore, assets_store: AssetStore) -> None:
    pins: dict[str, list[Pin]] = {}
    for pin in assets_store.pins():
        pins.setdefault(pin.project, []).append(pin)
    rows = []
    for each in all_projects(store):
        snapshot = each.snapshots[-1].version if each.snapshots else ""
        name = each.label + ("" if each.deleted is None else f" (deleted {_format_time(each.deleted)})")
        if each.moved is not None:
            name += f" ({'no slots since' if each.id == CATALOG_ID else 'moved away'} {_format_time(each.moved)})"
        log = f"{sum(segment.size for segment in each.log) // 1024:,}"
        own = best_pins(pins.get(each.id, ())).values()
        assets = f"{len(own):,} ({pinned_bytes(own) // 1024:,} KiB)" if own else ""
        updated = _format_time(each.updated)
        rows.append((name, each.version, updated, snapshot, len(each.snapshots), log, assets, each.id))
    print_table(("Name", "Version", "Last change", "Snapshot", "Snapshots", "Log KiB", "Assets", "Id"), rows)


@backup.command()
@ADDRESS_ARGUMENT
@click.option(
    "--project", "projects", multiple=True, help="Verify only this project (id, name or workspace/name); repeatable."
)
def verify(address: str, projects: tuple[str, ...]) -> None:
    """Test whether all projects can be restored.

    Restores every project to a temporary folder and compares all digests. Reads all assets and compares their hashes.
    Exits with status 1 if a project cannot be restored exactly. A project that has moved between shards counts once
    for each shard that still has a copy.
    """
    store = open_store(address)
    parts = all_parts(store)
    ids = [find_project(store, name).id for name in projects]
    indexes = [(shard, index) for shard, part in parts.items() for index in _indexes(store, part, ids)]
    if not indexes:
        raise NotFound("project in the backup", address)
    failed = 0
    assets = {shard: AssetStore(with_shared_assets(store, [part])) for shard, part in parts.items()}
    verified: dict[int, dict[str, str | None]] = {shard: {} for shard in parts}
    with tempfile.TemporaryDirectory(prefix="sharelite-verify-") as folder, progress_callback() as progress:
        for shard, each in indexes:
            problems = verify_restore(parts[shard], each, Path(folder), progress)
            problems += verify_assets(assets[shard], each, verified[shard], progress)
            failed += bool(problems)
            for problem in problems:
                click.echo((f"shard {shard}: " if len(parts) > 1 else "") + f"{each.label}: {problem}")
    out = Console(stderr=True, highlight=False, soft_wrap=True)
    if failed:
        out.print(f"[bold red]{failed} of {len(indexes)}[/] projects cannot be restored exactly")
        sys.exit(1)
    out.print(f"[bold]{len(indexes)} of {len(indexes)}[/] projects can be restored exactly")


def _indexes(store: ObjectStore, part: ObjectStore, ids: list[str]) -> list[BackupIndex]:
    """The copies that a part has of some projects. Without ids, of all."""
    if not ids:
        return all_projects(part)
    return [ProjectCopies(store, id, [part]).index for id in ids if part.stat(index_key(id)) is not None]


@backup.command()
@ADDRESS_ARGUMENT
@click.option(
    "--days",
    default=BackupPolicy().days,
    show_default=True,
    help="Keep deleted projects and removed assets for this many days.",
)
def sweep(address: str, days: float) -> None:
    """Delete unreferenced objects. A running server does this once a day."""
    from ...backup.garbage_collection import sweep as collect_garbage

    removed = sum(collect_garbage(part, BackupPolicy(days=days)) for part in all_parts(open_store(address)).values())
    click.echo(f"{removed:,} objects removed")


def _format_time(at: int) -> str:
    return datetime.fromtimestamp(at / 1000).strftime("%Y-%m-%d %H:%M:%S") if at else ""
