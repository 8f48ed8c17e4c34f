"""`sharelite publish`: write the newest snapshot of a project, or the part that a role reads, as static files."""

from __future__ import annotations

import asyncio
import gzip
import hashlib
import json
import secrets
from collections.abc import Callable, Iterable, Iterator
from contextlib import AsyncExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlencode, urlsplit

import click

from ...access.roles import role_text
from ...api.embedded import APPLICATION
from ...api.http.backend import Backend
from ...api.http.routes.static_pages import STATIC
from ...app import create_app
from ...common.errors import Damaged
from ...common.model import GrantedRole
from ...schema.contract import Contract
from ...service.load_access import LoadAccess, ViewAs
from ...service.project_access import ProjectAccess
from ...shards.moves.shard_identity import WrongDirectory
from ...storage.assets.asset_store import AssetStore
from ...storage.checksums import PAGE_SIZE
from ...storage.files import Files
from ...storage.snapshots.chunk_store import ChunkStore
from ...storage.snapshots.manifest import CHUNK, Snapshot, describe
from ...transfer.assets.asset_transfer import AssetOrigin
from ...transfer.assets.stored_assets import StoredAssets
from ...transfer.scope_copy import ScopeFile
from ..asset_folder import count_assets, open_asset_store, remote_assets, write_assets
from ..command_failed import CommandFailed
from ..options import RoleOrRules, parameters_option, role_from_options
from ..progress import progress_bar
from ..referenced_assets import ids_in_asset_properties, ids_in_meta, ids_in_snapshot
from ..remote_server import RemoteServer, ServerError, server_options

FORMAT = 1
LATEST = "latest.json"
LATEST_MEMBERS = ("project", "epoch", "version", "seq", "size", "page_size", "hash", "role")
#: The files that a page needs to read a published project, and to join the live one if its server can be reached.
VIEWER = ("viewer.js", "viewer-worker.js", "sqlite3.wasm", "sharelite.js", "assets.js", "patterns.js", "sql-wasm.wasm")


@dataclass
class _PublishedAssets:
    origin: AssetOrigin
    meta: object
    allow_scripts: bool
    left_out: int = 0

    def write(self, database: Path, hiding: Contract | None = None) -> None:
        """Write the assets of a published file beside it. `hiding`: its contract, if its role hides something. Such a
        role gets neither `meta`, nor an asset whose id is only mentioned in a text (SPEC J24)."""
        if hiding is None:
            ids = ids_in_snapshot(database) | ids_in_meta(self.meta)
        else:
            ids = ids_in_asset_properties(database, hiding)
        self.left_out = write_assets(self.origin, ids, database.parent, allow_scripts=self.allow_scripts)


@click.command()
@click.argument("project")
@click.argument("folder", metavar="DIR", type=click.Path(path_type=Path, file_okay=False))
@server_options
@click.option(
    "--data",
    type=click.Path(path_type=Path, exists=True, file_okay=False),
    help="Read from this data directory instead of a server. No server may use it, and it must have no shards.",
)
@click.option(
    "--assets",
    metavar="ADDRESS",
    envvar="SHARELITE_ASSETS",
    show_envvar=True,
    show_default="DATA/assets",
    help="With --data: the folder or bucket of the assets, as for `sharelite serve`.",
)
@click.option(
    "--allow-scripts",
    is_flag=True,
    help="Also publish assets with HTML, SVG, XML or scripts. They can act as the web site that serves DIR.",
)
@click.option("--viewer", is_flag=True, help="Also write client/viewer.js for pages without a bundler.")
@click.option(
    "--role",
    type=RoleOrRules(),
    help="Publish only what this role reads: a role of the contract, or rules as JSON or as @FILE. `$user` matches "
    "no row.",
)
@parameters_option
def publish(
    project: str,
    folder: Path,
    url: str,
    token: str | None,
    data: Path | None,
    assets: str | None,
    allow_scripts: bool,
    viewer: bool,
    role: str | dict[str, Any] | None,
    parameters: dict[str, Any],
) -> None:
    """Publish the current version of PROJECT (id, NAME or WORKSPACE/NAME) to the folder DIR, for any static web server
    or bucket.

    Writes an immutable file <version>-<hash>.db and then latest.json, which names it. Files of earlier versions are
    kept: delete them when no page uses them any more, or if they contain something that is now hidden.

    The assets that the rows refer to are written as assets/ID/PATH, unless they are there already. An asset that is
    incomplete, or not safe to write, is named and left out; the command then exits with status 1.

    \b
    Examples:
      sharelite publish "Harbour plan" public
      sharelite publish acme/plan public --url https://sharelite.example
      sharelite publish plan public --data data
      sharelite publish plan public --viewer
      sharelite publish plan public --role guest
      sharelite publish plan walls --role contractor --set layers=walls
    """
    if role is None and parameters:
        raise click.UsageError("--set needs --role")
    granted = None if role is None else role_from_options(role, parameters)
    if data is None:
        with RemoteServer(url, token) as server:
            found = server.project(project)
            with remote_assets(server, found["id"]) as origin:
                published = _PublishedAssets(origin, found["meta"], allow_scripts)
                if granted is None:
                    _from_server(server, found, folder, published)
                else:
                    _role_from_server(server, found, folder, granted, published)
    else:
        store = open_asset_store(data, assets)
        try:
            published = asyncio.run(_from_data(data, project, folder, granted, store, allow_scripts))
        except WrongDirectory:
            why = "belongs to a server with shards; start the server, and give its --url instead of --data"
            raise CommandFailed(f"{data} {why}") from None
    if viewer:
        files = Files()
        files.make_folder(folder / "client")
        for name in VIEWER:
            files.write(folder / "client" / name, (STATIC / "client" / name).read_bytes())
    if published.left_out:
        raise CommandFailed(f"{folder} lacks {count_assets(published.left_out)}; everything else was published")


def _from_server(server: RemoteServer, found: dict[str, Any], folder: Path, assets: _PublishedAssets) -> None:
    prefix = urlsplit(server.url).path.rstrip("/")

    def attempt() -> None:
        server.request("HEAD", f"/v1/projects/{found['id']}/db")
        snapshot = server.request("GET", f"/v1/projects/{found['id']}/snapshot")
        # A server mounted under a path includes it in the URL; behind a proxy that strips the path, it does not.
        with server.stream(snapshot["url"].removeprefix(prefix)) as response:
            write(folder, found["title"], snapshot, response.pieces(), write_beside=assets.write)

    try:
        attempt()
    except (ServerError, Damaged):  # the server rebuilds damaged chunks, so a second attempt succeeds
        attempt()


def _role_from_server(
    server: RemoteServer, found: dict[str, Any], folder: Path, role: GrantedRole, assets: _PublishedAssets
) -> None:
    with server.stream(f"/v1/projects/{found['id']}/db?{urlencode({'role': role_text(role)})}") as response:
        headers = response.headers
        version, size = (int(headers[f"sharelite-{name}"]) for name in ("version", "size"))
        described = _describe_part(found["id"], headers["sharelite-epoch"], version, size, role)
        hiding = None
        if json.loads(headers["sharelite-rights"]).get("hides"):
            contract = server.request("GET", f"/v1/projects/{found['id']}/contract?version={version}")
            hiding = Contract.parse(contract["document"])
        write(folder, found["title"], described, response.pieces(), write_beside=partial(assets.write, hiding=hiding))


def _describe_part(project: str, epoch: str, version: int, size: int, role: GrantedRole) -> dict[str, Any]:
    """Like a snapshot, but without `seq`. Its hash is known only when it is written."""
    position = {"project": project, "epoch": epoch, "version": version}
    return {**position, "size": size, "page_size": PAGE_SIZE, "role": role.name}


async def _from_data(
    data: Path, project: str, folder: Path, role: GrantedRole | None, store: AssetStore, allow_scripts: bool
) -> _PublishedAssets:
    app = create_app(data)  # without the store, which its background jobs must not change
    async with app.running():
        backend: Backend = app.state.backend
        catalog = backend.catalog
        record = catalog.projects.resolve(project)
        assets = _PublishedAssets(StoredAssets(store, record.workspace, record.id), record.meta, allow_scripts)
        async with catalog.hold(record.id) as opened, AsyncExitStack() as stack:
            if role is not None:
                access = ProjectAccess(backend.services, APPLICATION, record)
                loaded = await LoadAccess(access, view_as=ViewAs(role, None)).database(None, stack)
                file = loaded.file
                if isinstance(file, ScopeFile):
                    described = _describe_part(record.id, opened.epoch, file.version, file.size, role)
                    write_beside = partial(assets.write, hiding=opened.contract if loaded.rights.hides else None)
                    with gzip.open(file.path) as content:
                        pieces = iter(partial(content.read, CHUNK), b"")
                        write(folder, record.shown_title, described, pieces, write_beside=write_beside)
                    return assets
            snapshot = await opened.snapshot()
            chunks = catalog.snapshot_stores.chunks
            try:
                _write_snapshot(folder, record.shown_title, snapshot, chunks, assets)
            except Damaged as problem:  # the next snapshot rebuilds the damaged chunk
                snapshots = catalog.snapshot_stores.of(record.id)
                snapshots.report_damage(problem)
                _write_snapshot(folder, record.shown_title, await opened.snapshot(), chunks, assets)
                snapshots.retire_damaged(snapshot, problem)
    return assets


def _write_snapshot(folder: Path, title: str, snapshot: Snapshot, chunks: ChunkStore, assets: _PublishedAssets) -> None:
    manifest = snapshot.manifest
    pieces = (chunks.read(manifest.chunk(index)) for index in range(manifest.count()))
    write(folder, title, describe(snapshot, ""), pieces, write_beside=assets.write)


def write(
    folder: Path,
    title: str,
    snapshot: dict[str, Any],
    pieces: Iterable[bytes],
    files: Files | None = None,
    write_beside: Callable[[Path], None] | None = None,
) -> None:
    """Write and verify the database file, then latest.json, which is therefore always valid. Raises Damaged if the
    content does not match its size, or its hash if `snapshot` has one. `write_beside` gets the database file before
    latest.json names it."""
    files = files or Files()
    files.make_folder(folder)
    temporary = folder / f".{snapshot['version']}-{snapshot.get('hash') or secrets.token_hex(8)}.db.new"
    digests = hashlib.sha256()
    size = 0
    try:
        with progress_bar() as progress, temporary.open("wb") as out:
            bar = progress.add_task(f"version {snapshot['version']}", total=snapshot["size"])
            for chunk in _chunks(pieces):
                digests.update(hashlib.sha256(chunk).digest())
                size += len(chunk)
                out.write(chunk)
                progress.advance(bar, len(chunk))
        snapshot = {"hash": digests.hexdigest(), **snapshot}
        file = f"{snapshot['version']}-{snapshot['hash']}.db"
        if digests.hexdigest() != snapshot["hash"] or size != snapshot["size"]:
            raise Damaged(file, "the download does not match the hash of the snapshot; try again")
        files.sync(temporary)
        files.rename(temporary, folder / file)
    finally:
        temporary.unlink(missing_ok=True)
    files.sync_folder(folder)
    if write_beside is not None:
        write_beside(folder / file)
    members = {name: snapshot[name] for name in LATEST_MEMBERS if name in snapshot}
    latest = {"format": FORMAT, "title": title, "url": file, **members}
    files.write(folder / LATEST, json.dumps(latest, indent=2).encode() + b"\n")
    click.echo(str(folder / file))


def _chunks(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """The same bytes in chunks of 64 KiB; the last one may be shorter."""
    buffer = bytearray()
    for piece in pieces:
        buffer += piece
        while len(buffer) >= CHUNK:
            yield bytes(buffer[:CHUNK])
            del buffer[:CHUNK]
    if buffer:
        yield bytes(buffer)
