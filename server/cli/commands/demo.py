"""`sharelite demo`: a server with the site editor and a building site."""

from __future__ import annotations

import asyncio
import os
import socket
import sys
import threading
import webbrowser
from collections.abc import Callable
from pathlib import Path

import click
from rich.console import Console
from rich.markup import escape

from ...api.http.routes.static_pages import STATIC, ClientNotBuilt
from ...app import Sharelite, create_app
from ...common import logs
from ...platforms import system
from ..demo_projects import DEMO_DATA, folder_project, load_projects, packaged_projects
from ..http_server import HttpServer, uvicorn_config
from ..remote_server import RemoteServer
from ..server_setup import PORT, bind_socket, data_directory_errors


@click.command()
@click.argument("data", type=click.Path(path_type=Path, file_okay=False), default=Path("sharelite-demo"))
@click.option(
    "--site",
    type=click.Path(path_type=Path, exists=True, file_okay=False),
    metavar="DIR",
    help="Also make a project of the 3D files in this folder: COPC, Potree 2, glTF, 3D Tiles and JPEG panoramas. "
    "A project that already has the folder's name is kept as it is.",
)
@click.option("--port", default=8080, show_default=True, type=PORT, help="The port to listen on; 0 selects a free one.")
@click.option(
    "--browser/--no-browser", default=None, help="Open the demo in a browser. Default: only if a display is available."
)
def demo(data: Path, site: Path | None, port: int, browser: bool | None) -> None:
    """Start the site editor demo on the data directory DATA (default: sharelite-demo).

    The first start creates a building site with real lidar, and a fork of it. Later starts keep your changes.

    \b
    Examples:
      sharelite demo
      sharelite demo --site scans/harbour
      sharelite demo /tmp/demo --port 0 --no-browser
    """
    if not (STATIC / "demo" / "index.html").exists():
        raise ClientNotBuilt("the demo")
    sources = [(packaged_projects(), DEMO_DATA), *([([folder_project(site)], site)] if site else [])]
    logs.set_up("rich" if sys.stderr.isatty() else "json", "WARNING")
    app = create_app(data)
    listener = bind_socket("127.0.0.1", port)
    url = f"http://127.0.0.1:{listener.getsockname()[1]}"

    def load_and_announce() -> None:
        with RemoteServer(url, None) as server:
            for projects, folder in sources:
                load_projects(server, projects, folder)
        Console(stderr=True, highlight=False).print(
            f"The demo runs at [bold]{escape(url)}/demo/[/] (press Ctrl-C to stop)"
        )
        # A browser can be opened with a graphical session and a local terminal, not over SSH.
        has_screen = system.has_screen() and sys.stderr.isatty() and "SSH_CONNECTION" not in os.environ
        if has_screen if browser is None else browser:
            webbrowser.open(f"{url}/demo/")

    with data_directory_errors(data), asyncio.Runner(loop_factory=system.new_event_loop) as runner:
        runner.run(_serve(app, listener, load_and_announce))


async def _serve(app: Sharelite, listener: socket.socket, load: Callable[[], None]) -> None:
    """Serve until a signal arrives. `load` runs beside the server once it listens; if it raises, so does this."""
    failures: list[Exception] = []

    def load_or_stop() -> None:
        try:
            load()
        except Exception as problem:
            if not server.should_exit:  # otherwise it failed because the user has stopped the server
                failures.append(problem)
                server.should_exit = True

    # A daemon, so that Ctrl-C does not wait for the retries of an upload.
    loading = threading.Thread(target=load_or_stop, daemon=True)
    async with app.running():
        server = HttpServer(uvicorn_config(app, lifespan="off"), loading.start, app.disconnect_clients)
        await server.serve(sockets=[listener])
    if failures:
        raise failures[0]
