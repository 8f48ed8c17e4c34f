"""`sharelite verify`: check the integrity of a data directory."""

from __future__ import annotations

import sys
from pathlib import Path

import click
from rich.console import Console
from rich.markup import escape

from ...catalog.data_verifier import Finding, Verifier
from ...storage.directory_lock import DirectoryLock
from ...storage.node_identity import in_cluster
from ..progress import progress_callback

REPAIR_HINT = "Repair chunks with `sharelite publish`; restore logs and databases with `sharelite restore`."

CLUSTER_HINT = (
    "This directory belongs to a cluster node, whose Raft log may hold newer commits: start it with --cluster."
)


@click.command()
@click.argument("data", type=click.Path(path_type=Path, exists=True, file_okay=False))
@click.option("--replay", is_flag=True, help="Also rebuild each database from its log and compare (slow).")
def verify(data: Path, replay: bool) -> None:
    """Check the integrity of the data directory DATA. Stop its server first.

    Recomputes the digest of every log entry and the hash of every snapshot chunk, and checks each database with
    SQLite's integrity check, its row digest and its log. Nothing is changed. If something is damaged, the command lists
    it with the affected versions and exits with status 1.

    \b
    Examples:
      sharelite verify data
      sharelite verify data --replay
    """
    out = Console(stderr=True, highlight=False, soft_wrap=True)
    with DirectoryLock(data), progress_callback() as progress:
        verifier = Verifier(data, progress)
        findings = verifier.run(replay)
    for finding in findings:
        click.echo(line(finding))
    if findings:
        places = "one place" if len(findings) == 1 else f"{len(findings)} places"
        out.print(f"[bold red]{escape(str(data))} is damaged[/] in {places}. {REPAIR_HINT}")
        sys.exit(1)
    garbage = (
        f" {verifier.unreferenced} unreferenced chunks will be garbage-collected." if verifier.unreferenced else ""
    )
    out.print(f"[bold]{escape(str(data))}[/]: OK.{garbage}")
    if in_cluster(data):
        out.print(CLUSTER_HINT)


def line(finding: Finding) -> str:
    """One finding as a line of text."""
    versions = ", ".join(map(str, finding.versions))
    affected = f" (touches version{'s' if len(finding.versions) > 1 else ''} {versions})" if versions else ""
    return f"{finding.project}: {finding.what}{affected}"
