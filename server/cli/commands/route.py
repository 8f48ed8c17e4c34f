"""`sharelite route`: start a router in front of the shards."""

from __future__ import annotations

import asyncio
import logging
import sys
from contextlib import ExitStack
from pathlib import Path

import click
from rich.console import Console
from rich.markup import escape

from ...common import logs
from ...config import Limits
from ...platforms import system
from ...router.router_server import Router
from ...shards.shard_table import ShardTable
from ..command_failed import CommandFailed
from ..limit_options import parse_limits
from ..server_setup import DEFAULT_PORT, LEVELS, PORT, bind_socket, start_listening, start_service, tune

logger = logging.getLogger(__name__)


@click.command()
@click.argument("table", type=click.Path(path_type=Path, exists=True, dir_okay=False), envvar="SHARELITE_SHARD_TABLE")
@click.option(
    "--port",
    type=PORT,
    default=DEFAULT_PORT,
    show_default=True,
    help="The port to listen on; 0 selects a free one and prints it.",
)
@click.option("--host", default="127.0.0.1", show_default=True, help="The address to listen on.")
@click.option(
    "--metrics-port",
    type=click.IntRange(1, 65535),
    help="Serve the router's own Prometheus metrics on this port, without authentication.",
)
@click.option(
    "--limit",
    "limits",
    metavar="NAME=VALUE",
    multiple=True,
    callback=parse_limits,
    envvar="SHARELITE_LIMITS",
    show_envvar=True,
    help="Change the limit connections, connection_buffers or header, e.g. connections=10000; repeatable.",
)
@click.option(
    "--log",
    "form",
    type=click.Choice(["rich", "json"]),
    help="The log format. Default: rich in a terminal, otherwise json.",
)
@click.option("--log-level", default="INFO", type=click.Choice(LEVELS), show_default=True)
@click.option(
    "--windows-service",
    metavar="LOG",
    type=click.Path(path_type=Path, dir_okay=False),
    callback=start_service,
    is_eager=True,
    expose_value=False,
    help="Run as a Windows service and append all output to this file.",
)
def route(
    table: Path,
    port: int,
    host: str,
    metrics_port: int | None,
    limits: Limits,
    form: logs.LogFormat | None,
    log_level: str,
) -> None:
    """Start a router, which gives the shards in the file TABLE one address.

    A router has no state, so you can run any number of them. It follows changes of the file, and moves of slots. If the
    shards run without --keys, it accepts only local connections.

    Behind a proxy on another machine, set FORWARDED_ALLOW_IPS to the proxy's addresses or networks.

    \b
    Examples:
      sharelite route shards.toml
      sharelite route shards.toml --host 0.0.0.0 --port 8000
    """
    logs.set_up(form or ("rich" if sys.stderr.isatty() else "json"), log_level)
    shards = ShardTable(table)
    with ExitStack() as stack:
        listener = stack.enter_context(bind_socket(host, port))
        address = f"http://{'[' + host + ']' if ':' in host else host}:{listener.getsockname()[1]}"
        start_listening(listener)
        router = Router(shards, listener, limits)
        if metrics_port is not None:
            from ...router.router_metrics import serving_metrics  # the import would slow every start

            try:
                stack.enter_context(serving_metrics(router, host, metrics_port))
            except OSError as problem:
                raise CommandFailed(f"--metrics-port {metrics_port}: {problem.strerror}; choose another") from None
        tune()
        with asyncio.Runner(loop_factory=system.new_event_loop) as runner:
            runner.run(_route(router, table, address))


async def _route(router: Router, table: Path, address: str) -> None:
    """Serve until SIGINT or SIGTERM."""
    stop = asyncio.Event()
    with system.stop_signals(lambda number: stop.set()):
        async with router.running():
            out = Console(stderr=True, highlight=False, soft_wrap=True)
            out.print(f"Sharelite routes to the shards of [bold]{escape(str(table))}[/] at [bold]{address}[/]")
            logger.info("ready", extra={"address": address})
            await stop.wait()
