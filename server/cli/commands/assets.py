"""`sharelite assets`: add, list, download and remove the files that rows refer to."""

from __future__ import annotations

import json
from functools import partial
from pathlib import Path

import click
import msgspec
from rich.filesize import decimal

from ...storage.assets.asset_manifest import AssetInvalid
from ...transfer.assets.asset_transfer import RETRY_SECONDS, asset_id, download, retry, similar_path, upload
from ...transfer.assets.local_asset import LocalAsset
from ...transfer.assets.portable_paths import check_portable
from ..asset_folder import asset_progress, count_assets, remote_assets
from ..command_failed import CommandFailed
from ..remote_server import RemoteServer, pass_server, project_label, server_options
from ..text_table import format_time, print_table

#: Files that usually load others by relative paths.
REFERRING_FILES = (".gltf", ".obj", "tileset.json", "metadata.json")


@click.group()
@server_options
@click.pass_context
def assets(context: click.Context, url: str, token: str | None) -> None:
    """Add, list, download and remove the files of a project: meshes, point clouds, images.

    An asset is a file or a folder that never changes. A row refers to one of its files with the text asset:ID/PATH,
    usually in a property with "format": "asset". The same files always have the same ID. PROJECT is an id, NAME or
    WORKSPACE/NAME.

    \b
    Examples:
      sharelite assets add plan cloud.copc.laz
      sharelite assets add plan tiles --path tileset.json
      sharelite assets list plan
      sharelite assets get plan asset:ID/tileset.json tiles
      sharelite assets prune plan --dry-run
    """
    context.obj = context.with_resource(RemoteServer(url, token))


@assets.command(short_help="Upload files or folders, and print their references.")
@click.argument("project")
@click.argument("sources", metavar="FILE_OR_FOLDER...", nargs=-1, required=True, type=click.Path(exists=True))
@click.option("--path", help="Print only the reference to this file of the folder, such as tileset.json.")
@pass_server
def add(server: RemoteServer, project: str, sources: tuple[str, ...], path: str | None) -> None:
    """Upload each file or folder as an asset, and print the references to put into rows.

    Add a folder if its files refer to each other, as in glTF, 3D Tiles and Potree. Paths are relative to the folder,
    and the references of the files at its top are printed. Links are followed only to files inside the folder.

    Run the same command again to resume an interrupted upload, or to repair a damaged asset.

    \b
    Examples:
      sharelite assets add plan cloud.copc.laz panorama.jpg
      model=$(sharelite assets add plan house --path house.gltf)
      sharelite sql plan -c "UPDATE layer SET model = '$model' WHERE id = 'house'"
    """
    with remote_assets(server, server.project(project)["id"]) as remote:
        for source in sources:
            with asset_progress(Path(source).name) as progress:
                local = LocalAsset(Path(source), progress)
                if path is not None and local.manifest.find(path) is None:
                    similar = similar_path(path, local.manifest.paths)
                    raise CommandFailed(f"--path: {source} has no file {path!r}; did you mean {similar!r}?")
                added = upload(remote, local, progress, RETRY_SECONDS)
            top = min(each.count("/") for each in added.paths)
            for each in [path] if path is not None else [each for each in added.paths if each.count("/") == top]:
                click.echo(f"asset:{added.id}/{each}")
            if Path(source).is_file() and source.lower().endswith(REFERRING_FILES):
                click.echo(f"warning: if {source} refers to other files, add its folder instead", err=True)
            try:
                check_portable(added.paths)
            except AssetInvalid as problem:
                click.echo(f"warning: {problem}, so `assets get`, `export` and `publish` can refuse it", err=True)


@assets.command("list")
@click.argument("project")
@click.option("--json", "as_json", is_flag=True, help="Print the assets as JSON, with their URLs.")
@pass_server
def list_(server: RemoteServer, project: str, as_json: bool) -> None:
    """List the assets of a project, oldest first. One that is `missing` is not completely uploaded."""
    with remote_assets(server, server.project(project)["id"]) as remote:
        found = sorted(remote.all(RETRY_SECONDS), key=lambda asset: asset.added)
    if as_json:
        click.echo(json.dumps(msgspec.to_builtins(found), indent=2))
        return
    rows = []
    for each in found:
        state = each.state if each.state == "ready" else f"missing ({each.received * 100 // max(each.size, 1)} %)"
        rows.append((each.path, each.file_count, decimal(each.size), state, format_time(each.added), each.id))
    print_table(("First file", "Files", "Size", "State", "Added", "Id"), rows)


@assets.command(short_help="Download an asset into a folder.")
@click.argument("project")
@click.argument("asset")
@click.argument("folder", metavar="DIR", type=click.Path(path_type=Path, file_okay=False))
@pass_server
def get(server: RemoteServer, project: str, asset: str, folder: Path) -> None:
    """Download all files of ASSET (an id or a reference) into the folder DIR.

    The files appear only when all of them match the id. Existing files are never replaced.
    """
    id = asset_id(asset)
    with remote_assets(server, server.project(project)["id"]) as remote, asset_progress("asset") as progress:
        files = retry(partial(remote.files, id), RETRY_SECONDS)
        written = download(remote, id, files, folder, progress, RETRY_SECONDS)
    click.echo(str(written[0] if len(written) == 1 else folder))


@assets.command(short_help="Remove an asset from all versions.")
@click.argument("project")
@click.argument("asset")
@click.option("--yes", is_flag=True, help="Skip the confirmation.")
@pass_server
def remove(server: RemoteServer, project: str, asset: str, yes: bool) -> None:
    """Remove ASSET (an id or a reference) from all versions of a project.

    Rows that refer to it stay, and forks keep it. To remove only what is unused, use `sharelite assets prune`.
    """
    id = asset_id(asset)
    found = server.project(project)
    if not yes:
        click.confirm(f"Remove this asset from all versions of {project_label(found)}?", abort=True, err=True)
    server.request("DELETE", f"/v1/projects/{found['id']}/assets/{id}")


@assets.command(short_help="Remove the assets that no version refers to.")
@click.argument("project")
@click.option("--before", metavar="VERSION", help="Also remove what only unnamed versions before this one refer to.")
@click.option(
    "--keep-days", type=click.IntRange(0), default=30, show_default=True, help="Keep assets that are more recent."
)
@click.option("--dry-run", is_flag=True, help="Only show what would be removed.")
@pass_server
def prune(server: RemoteServer, project: str, before: str | None, keep_days: int, dry_run: bool) -> None:
    """Remove the assets that no version of a project refers to, and print their ids.

    Recent assets are kept, because a draft or an offline edit may be about to refer to them. With --before (a number
    or a name), old versions stay in the history, but without their files. Forks keep their assets.

    \b
    Examples:
      sharelite assets prune plan --dry-run
      sharelite assets prune plan --before "Handover" --keep-days 7
    """
    version = int(before) if before is not None and before.isdecimal() else before
    with remote_assets(server, server.project(project)["id"]) as remote:
        result = retry(partial(remote.prune, version, keep_days, dry_run), RETRY_SECONDS)
    for each in result.removed:
        click.echo(each.id)
    verb = "would remove" if dry_run else "removed"
    click.echo(f"{verb} {count_assets(len(result.removed))} with {decimal(result.bytes)}", err=True)
    if keep_days and not result.removed:
        click.echo(f"Assets of the last {keep_days} days are always kept; see --keep-days.", err=True)
