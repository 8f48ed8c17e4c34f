"""`sharelite publish`: write the newest snapshot of a project as static files."""

from __future__ import annotations

import asyncio
import hashlib
import json
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import click

from ...api.http.backend import Backend
from ...api.http.routes.static_pages import STATIC
from ...app import create_app
from ...common.errors import Damaged
from ...storage.files import Files
from ...storage.snapshots.chunk_store import ChunkStore
from ...storage.snapshots.manifest import CHUNK, Snapshot, describe
from ..progress import progress_bar
from ..remote_server import RemoteServer, ServerError, server_options

FORMAT = 1
LATEST = "latest.json"
#: The files that a page needs to read a published project, and to join the live one if its server can be reached.
VIEWER = ("viewer.js", "viewer-worker.js", "sqlite3.wasm", "sharelite.js", "patterns.js", "sql-wasm.wasm")


@click.command()
@click.argument("project")
@click.argument("folder", metavar="DIR", type=click.Path(path_type=Path, file_okay=False))
@server_options
@click.option(
    "--data",
    type=click.Path(path_type=Path, exists=True, file_okay=False),
    help="Read from this data directory instead of a server. No server may use it.",
)
@click.option("--viewer", is_flag=True, help="Also write client/viewer.js for pages without a bundler.")
def publish(project: str, folder: Path, url: str, token: str | None, data: Path | None, viewer: bool) -> None:
    """Publish the current version of PROJECT (id, NAME or WORKSPACE/NAME) to the folder DIR, for any static web server
    or bucket.

    Writes an immutable file <version>-<hash>.db and then latest.json, which names it. Files of earlier versions are
    kept: delete them when no page uses them any more.

    \b
    Examples:
      sharelite publish "Harbour plan" public
      sharelite publish acme/plan public --url https://sharelite.example
      sharelite publish plan public --data data
      sharelite publish plan public --viewer
    """
    if viewer:
        files = Files()
        files.make_folder(folder / "client")
        for name in VIEWER:
            files.write(folder / "client" / name, (STATIC / "client" / name).read_bytes())
    if data is None:
        with RemoteServer(url, token) as server:
            _from_server(server, project, folder)
    else:
        asyncio.run(_from_data(data, project, folder))


def _from_server(server: RemoteServer, project: str, folder: Path) -> None:
    found = server.project(project)
    prefix = urlsplit(server.url).path.rstrip("/")

    def attempt() -> None:
        server.request("HEAD", f"/v1/projects/{found['id']}/db")
        snapshot = server.request("GET", f"/v1/projects/{found['id']}/snapshot")
        # A server mounted under a path includes it in the URL; behind a proxy that strips the path, it does not.
        with server.stream(snapshot["url"].removeprefix(prefix)) as response:
            write(folder, found["title"], snapshot, response.pieces())

    try:
        attempt()
    except (ServerError, Damaged):  # the server rebuilds damaged chunks, so a second attempt succeeds
        attempt()


async def _from_data(data: Path, project: str, folder: Path) -> None:
    app = create_app(data)
    async with app.running():
        backend: Backend = app.state.backend
        catalog = backend.catalog
        record = catalog.projects.resolve(project)
        async with catalog.hold(record.id) as opened:
            snapshot = await opened.snapshot()
            try:
                _write_snapshot(folder, record.shown_title, snapshot, catalog.snapshot_stores.chunks)
            except Damaged as problem:  # the next snapshot rebuilds the damaged chunk
                snapshots = catalog.snapshot_stores.of(record.id)
                snapshots.report_damage(problem)
                _write_snapshot(folder, record.shown_title, await opened.snapshot(), catalog.snapshot_stores.chunks)
                snapshots.retire_damaged(snapshot, problem)


def _write_snapshot(folder: Path, title: str, snapshot: Snapshot, chunks: ChunkStore) -> None:
    manifest = snapshot.manifest
    pieces = (chunks.read(manifest.chunk(index)) for index in range(manifest.count()))
    write(folder, title, describe(snapshot, ""), pieces)


def write(
    folder: Path, title: str, snapshot: dict[str, Any], pieces: Iterable[bytes], files: Files | None = None
) -> None:
    """Write and verify the database file, then latest.json, which is therefore always valid. Raises Damaged if the
    content does not match its hash."""
    files = files or Files()
    file = f"{snapshot['version']}-{snapshot['hash']}.db"
    files.make_folder(folder)
    path = folder / file
    temporary = folder / f".{file}.new"
    digests = hashlib.sha256()
    size = 0
    try:
        with progress_bar() as progress, temporary.open("wb") as out:
            bar = progress.add_task(file[:20], total=snapshot["size"])
            for chunk in _chunks(pieces):
                digests.update(hashlib.sha256(chunk).digest())
                size += len(chunk)
                out.write(chunk)
                progress.advance(bar, len(chunk))
        if digests.hexdigest() != snapshot["hash"] or size != snapshot["size"]:
            raise Damaged(file, "the download does not match the hash of the snapshot; try again")
        files.sync(temporary)
        files.rename(temporary, path)
    finally:
        temporary.unlink(missing_ok=True)
    files.sync_folder(folder)
    members = ("project", "epoch", "version", "seq", "size", "page_size", "hash")
    latest = {"format": FORMAT, "title": title, "url": file, **{member: snapshot[member] for member in members}}
    files.write(folder / LATEST, json.dumps(latest, indent=2).encode() + b"\n")
    click.echo(str(path))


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
