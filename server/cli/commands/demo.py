"""`sharelite demo`: a server with the map editor and a project full of cities."""

from __future__ import annotations

import asyncio
import gzip
import os
import socket
import sys
import webbrowser
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import click
import msgspec
from rich.console import Console
from rich.markup import escape
from rich.progress import MofNCompleteColumn

from ...api.http.routes.static_pages import STATIC, ClientNotBuilt
from ...app import Sharelite, create_app
from ...catalog.catalog import Catalog
from ...catalog.catalog_records import ProjectSettings
from ...common import logs
from ...common.model import Edit, Mutation, Operation
from ...common.names import DEFAULT_WORKSPACE
from ...platforms import system
from ...schema.contract import Contract
from ...schema.contract_files import SUFFIX, read
from ..command_failed import CommandFailed
from ..http_server import HttpServer, uvicorn_config
from ..progress import progress_bar
from .serve import PORT, bind_socket, data_directory_errors

PROJECT = "World"
CONTRACT = "annotation"
BY = "demo"
BATCH = 1_000
#: The contract in a checkout, or next to the built demo in a wheel.
CONTRACT_FILES = (
    Path(__file__).parents[3] / "contracts" / f"{CONTRACT}{SUFFIX}",
    STATIC / "demo" / f"{CONTRACT}{SUFFIX}",
)
#: Written by demo/data/pack.py during the installation.
OPERATIONS_FILE = "demo-operations.json.gz"


@click.command()
@click.argument("data", type=click.Path(path_type=Path, file_okay=False), default=Path("sharelite-demo"))
@click.option("--port", default=8080, show_default=True, type=PORT, help="The port to listen on; 0 selects a free one.")
@click.option(
    "--browser/--no-browser", default=None, help="Open the demo in a browser. Default: only if a display is available."
)
def demo(data: Path, port: int, browser: bool | None) -> None:
    """Start the map editor demo on the data directory DATA (default: sharelite-demo).

    The first start creates a project "World" with 25,000 real cities. Later starts keep your changes.

    \b
    Examples:
      sharelite demo
      sharelite demo /tmp/world --port 0 --no-browser
    """
    if not (STATIC / "demo" / "index.html").exists():
        raise ClientNotBuilt("the demo")
    logs.set_up("rich" if sys.stderr.isatty() else "json", "WARNING")
    app = create_app(data)
    listener = bind_socket("127.0.0.1", port)
    address = f"http://127.0.0.1:{listener.getsockname()[1]}/demo/"

    def ready() -> None:
        Console(stderr=True, highlight=False).print(
            f"The demo runs at [bold]{escape(address)}[/] (press Ctrl-C to stop)"
        )
        # A browser can be opened with a graphical session and a local terminal, not over SSH.
        has_screen = system.has_screen() and sys.stderr.isatty() and "SSH_CONNECTION" not in os.environ
        if has_screen if browser is None else browser:
            webbrowser.open(address)

    with data_directory_errors(data), asyncio.Runner(loop_factory=system.new_event_loop) as runner:
        runner.run(_serve(app, listener, ready))


async def _serve(app: Sharelite, listener: socket.socket, ready: Callable[[], None]) -> None:
    """Open the data directory and load the demo data before the server accepts connections."""
    async with app.running():
        await create_demo_project(app.state.backend.catalog, packaged_operations())
        server = HttpServer(uvicorn_config(app, lifespan="off"), ready, app.disconnect_clients)
        await server.serve(sockets=[listener])


async def create_demo_project(catalog: Catalog, operations: Sequence[Operation]) -> str:
    """Create the demo project, or complete one that an interrupted run left. Returns its id. Raises CommandFailed."""
    await catalog.contracts.put(CONTRACT, packaged_contract().document, BY)
    record = catalog.projects.by_name(DEFAULT_WORKSPACE, PROJECT)
    record = record or await catalog.create(ProjectSettings(PROJECT), CONTRACT, BY)
    async with catalog.hold(record.id) as project:
        for batch in batches_to_load(operations, project.version):
            outcome = await project.mutate(Mutation(BY, Edit(batch), tag="load"))
            if outcome.rejection is not None:
                raise CommandFailed(f"the demo's data was rejected: {outcome.rejection.message}")
    return record.id


def batches_to_load(operations: Sequence[Operation], version: int) -> Iterator[tuple[Operation, ...]]:
    """The batches for a project at this version, with a progress bar; none if it is loaded.

    Version 1 is the empty project, and each batch adds one. A batch that is loaded again changes nothing.
    """
    starts = range(0, len(operations), BATCH)
    if version > len(starts):
        return
    with progress_bar(MofNCompleteColumn()) as bar:
        task = bar.add_task("Loading places", total=len(operations))
        for start in starts:
            batch = tuple(operations[start : start + BATCH])
            yield batch
            bar.advance(task, len(batch))


def packaged_operations() -> list[Operation]:
    """Raises ClientNotBuilt."""
    try:
        packed = (STATIC / OPERATIONS_FILE).read_bytes()
    except FileNotFoundError as error:
        raise ClientNotBuilt("the demo's data") from error
    rows = msgspec.json.decode(gzip.decompress(packed))
    return [Operation(op, table, tuple(key), values) for op, table, key, values in rows]


def packaged_contract() -> Contract:
    return read(next((path for path in CONTRACT_FILES if path.exists()), CONTRACT_FILES[-1]))
