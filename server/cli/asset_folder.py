"""Assets as plain files `assets/<id>/<path>`, which `publish` and `export` write and `import` reads (SPEC J29)."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

import click
from rich.markup import escape

from ..common.errors import ShareliteError
from ..storage.assets.asset_manifest import AssetInvalid
from ..storage.assets.asset_store import AssetStore
from ..storage.folder_store import open_store
from ..storage.object_store import parse_address
from ..transfer.assets.asset_transfer import RETRY_SECONDS, AssetOrigin, download, retry, upload
from ..transfer.assets.http_assets import HttpAssets
from ..transfer.assets.local_asset import AssetProgress, LocalAsset
from ..transfer.assets.portable_paths import find_active_content
from .command_failed import CommandFailed
from .progress import progress_bar
from .remote_server import RemoteServer

SUBFOLDER = "assets"
#: Errors that concern one asset, and not the server or the disk. The other assets are still copied.
ASSET_ERROR_CODES = frozenset({"not_found", "conflict", "invalid", "damaged"})
IDS_PER_REQUEST = 100


def open_asset_store(data: Path, address: str | None) -> AssetStore:
    """The store of a server that does not run. Raises ObjectStoreError, CommandFailed."""
    if address is not None and not parse_address(address).bucket and not Path(address.removeprefix("file://")).is_dir():
        raise CommandFailed(f"--assets {address}: there is no such folder")
    return AssetStore(open_store(address or str(data / "assets")))


def remote_assets(server: RemoteServer, project: str) -> closing[HttpAssets]:
    """`project`: an id."""
    return closing(HttpAssets([server.url], project, server.token))


@contextmanager
def asset_progress(label: str) -> Iterator[AssetProgress]:
    """A progress bar for the transfer of one asset."""
    with progress_bar() as progress:
        bars = {}

        def report(phase: str, done: int, total: int) -> None:
            if phase not in bars:
                bars[phase] = progress.add_task(f"{phase} {escape(label)}", total=total, completed=done)
            progress.update(bars[phase], completed=done)

        yield report


def count_assets(count: int) -> str:
    return f"{count:,} asset{'s' * (count != 1)}"


def write_assets(origin: AssetOrigin, ids: Collection[str], folder: Path, *, allow_scripts: bool) -> int:
    """Write the assets that the folder lacks. Prints those that cannot be written, and returns their number."""
    lacking = [id for id in sorted(ids) if not (folder / SUBFOLDER / id).is_dir()]
    failures = 0
    for number, id in enumerate(lacking, 1):
        try:
            files = retry(partial(origin.files, id), RETRY_SECONDS)
            if not allow_scripts and (path := find_active_content([path for path, _ in files])) is not None:
                raise AssetInvalid(
                    f"{path!r} could run scripts as your web site; if you trust the project's editors, "
                    "use --allow-scripts"
                )
            with asset_progress(f"asset {number} of {len(lacking)}") as progress:
                download(origin, id, files, folder / SUBFOLDER / id, progress, RETRY_SECONDS)
        except ShareliteError as problem:
            if problem.code not in ASSET_ERROR_CODES:
                raise
            failures += 1
            why = re.sub(f"^asset '?{id}'?", "it", str(problem))
            click.echo(f"not written: asset {id}: {why}", err=True)
    if ids:
        written = len(lacking) - failures
        counts = f"{written:,} written, {len(ids) - len(lacking):,} already there, {failures:,} left out"
        click.echo(f"{folder / SUBFOLDER}: {counts}", err=True)
    return failures


def add_assets(server: RemoteServer, project: str, ids: Collection[str], folder: Path | None) -> int:
    """Upload the assets that a project lacks. Prints those that cannot be added, and returns their number. Without
    a folder, it prints a hint instead."""
    if not ids:
        return 0
    failures = 0
    with remote_assets(server, project) as assets:
        lacking = _not_ready(assets, sorted(ids))
        if folder is None:
            if lacking:
                click.echo(
                    f"The file refers to {count_assets(len(lacking))} that the project lacks. Write them with "
                    "`sharelite export --assets DIR`, and import with --assets DIR, or add them now: "
                    f"sharelite assets add {project} DIR/{SUBFOLDER}/*",
                    err=True,
                )
            return 0
        for number, id in enumerate(lacking, 1):
            try:
                with asset_progress(f"asset {number} of {len(lacking)}") as progress:
                    upload(assets, _read_asset(folder, id, progress), progress, RETRY_SECONDS)
            except AssetInvalid as problem:
                failures += 1
                click.echo(f"not added: asset {id}: {problem}", err=True)
    click.echo(f"{count_assets(len(lacking) - failures)} added", err=True)
    return failures


def _not_ready(assets: HttpAssets, ids: list[str]) -> list[str]:
    ready = set()
    for start in range(0, len(ids), IDS_PER_REQUEST):
        page = retry(partial(assets.page, ids=",".join(ids[start : start + IDS_PER_REQUEST])), RETRY_SECONDS)
        ready |= {asset.id for asset in page.assets if asset.state == "ready"}
    return [id for id in ids if id not in ready]


def _read_asset(folder: Path, id: str, progress: AssetProgress) -> LocalAsset:
    """Raises AssetInvalid. Files with another id are never uploaded, so an archive cannot smuggle in a link."""
    source = folder / SUBFOLDER / id
    if not source.is_dir():
        raise AssetInvalid(f"{source} does not exist; give the folder that `export --assets` or `publish` wrote")
    for skip_clutter in (False, True):  # it may be a part of the asset, or have appeared since the export
        asset = LocalAsset(source, progress, skip_clutter=skip_clutter, unpack=False)
        if asset.manifest.id == id:
            return asset
    raise AssetInvalid(f"the files in {source} were changed, or others were added; export them again")
