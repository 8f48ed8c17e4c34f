"""`sharelite verify`: check the integrity of a data directory."""

from __future__ import annotations

import sys
from contextlib import ExitStack
from pathlib import Path

import click
from rich.console import Console
from rich.markup import escape

from ...assets.asset_verifier import AssetVerifier
from ...catalog.data_verifier import Finding, Verifier
from ...storage.directory_lock import DirectoryLock
from ...storage.node_identity import in_cluster
from ..asset_folder import open_asset_store
from ..progress import progress_callback
from ..supervisor.shard_folders import ShardFolders

REPAIR_HINT = "Repair chunks with `sharelite publish`; restore logs and databases with `sharelite restore`."
ASSET_HINT = "Repair an asset by adding the same files again with `sharelite assets add`, then verify again."

CLUSTER_HINT = (
    "This directory belongs to a cluster node, whose Raft log may hold newer commits: start it with --cluster."
)


@click.command()
@click.argument("data", type=click.Path(path_type=Path, exists=True, file_okay=False))
@click.option("--replay", is_flag=True, help="Also rebuild each database from its log and compare (slow).")
@click.option(
    "--assets",
    metavar="ADDRESS",
    envvar="SHARELITE_ASSETS",
    show_envvar=True,
    show_default="DATA/assets",
    help="The folder or bucket of the assets, as for `sharelite serve`.",
)
def verify(data: Path, replay: bool, assets: str | None) -> None:
    """Check the integrity of the data directory DATA, with all shards in it. Stop its server first.

    Recomputes the digest of every log entry and the hash of every snapshot chunk, and checks each database with
    SQLite's integrity check, its row digest and its log. If something is damaged, the command lists it with the
    affected versions and exits with status 1.

    It also reads every piece of the projects' assets. A damaged piece or manifest is removed, so that adding the same
    files again repairs the asset. Nothing else is changed.

    \b
    Examples:
      sharelite verify data
      sharelite verify data --replay
      sharelite verify data --assets s3://bucket/assets
    """
    out = Console(stderr=True, highlight=False, soft_wrap=True)
    store = open_asset_store(data, assets)
    folders = ShardFolders(data)
    shards = [folders.of(number) for number in folders.existing()]
    in_data: list[Finding] = []
    projects: dict[str, str] = {}
    unreferenced = 0
    with ExitStack() as locks, progress_callback() as progress:
        for shard in shards:
            locks.enter_context(DirectoryLock(shard))
        for shard in shards:
            verifier = Verifier(shard, progress)
            for finding in verifier.run(replay):  # now, because the store may be unreachable
                click.echo(f"{shard}: " * (len(shards) > 1) + line(finding))
                in_data.append(finding)
            projects |= verifier.projects
            unreferenced += verifier.unreferenced
        asset_verifier = AssetVerifier(store, projects, progress)
        in_assets = asset_verifier.run()
    for finding in in_assets:
        click.echo(line(finding))
    if asset_verifier.unfinished:
        out.print(f"Assets whose upload is not finished: {asset_verifier.unfinished:,}.")
    if findings := in_data + in_assets:
        hints = " ".join(hint for hint, found in ((REPAIR_HINT, in_data), (ASSET_HINT, in_assets)) if found)
        places = "one place" if len(findings) == 1 else f"{len(findings)} places"
        out.print(f"[bold red]{escape(str(data))} is damaged[/] in {places}. {hints}")
        sys.exit(1)
    garbage = f" {unreferenced} unreferenced chunks will be garbage-collected." if unreferenced else ""
    out.print(f"[bold]{escape(str(data))}[/]: OK.{garbage}")
    if assets is None and not (data / "assets").exists():
        out.print("No assets were found. If the server stores them elsewhere, verify them with --assets.")
    if in_cluster(data):
        out.print(CLUSTER_HINT)


def line(finding: Finding) -> str:
    """One finding as a line of text."""
    versions = ", ".join(map(str, finding.versions))
    affected = f" (touches version{'s' if len(finding.versions) > 1 else ''} {versions})" if versions else ""
    return f"{finding.project}: {finding.what}{affected}"
