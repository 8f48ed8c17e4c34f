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
from ...backup.project_restorer import all_projects, find_project
from ...common.errors import NotFound
from ...config import BackupPolicy
from ...storage.assets.asset_store import AssetStore, Pin, best_pins, pinned_bytes
from ...storage.folder_store import open_store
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
    """List the projects in a backup."""
    store = open_store(address)
    pins: dict[str, list[Pin]] = {}
    for pin in AssetStore(store).pins():
        pins.setdefault(pin.project, []).append(pin)
    rows = []
    for each in all_projects(store):
        snapshot = each.snapshots[-1].version if each.snapshots else ""
        name = each.label + ("" if each.deleted is None else f" (deleted {_format_time(each.deleted)})")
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
    Exits with status 1 if a project cannot be restored exactly.
    """
    store = open_store(address)
    indexes = [find_project(store, name) for name in projects] if projects else all_projects(store)
    if not indexes:
        raise NotFound("project in the backup", address)
    failed = 0
    verified: dict[str, str | None] = {}
    with tempfile.TemporaryDirectory(prefix="sharelite-verify-") as folder, progress_callback() as progress:
        for each in indexes:
            problems = verify_restore(store, each, Path(folder), progress)
            problems += verify_assets(AssetStore(store), each, verified, progress)
            failed += bool(problems)
            for problem in problems:
                click.echo(f"{each.label}: {problem}")
    out = Console(stderr=True, highlight=False, soft_wrap=True)
    if failed:
        out.print(f"[bold red]{failed} of {len(indexes)}[/] projects cannot be restored exactly")
        sys.exit(1)
    out.print(f"[bold]{len(indexes)} of {len(indexes)}[/] projects can be restored exactly")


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

    click.echo(f"{collect_garbage(open_store(address), BackupPolicy(days=days)):,} objects removed")


def _format_time(at: int) -> str:
    return datetime.fromtimestamp(at / 1000).strftime("%Y-%m-%d %H:%M:%S") if at else ""
