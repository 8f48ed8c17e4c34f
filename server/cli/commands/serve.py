"""`sharelite serve`: start a server on a data directory."""

from __future__ import annotations

import asyncio
import logging
import socket
import sys
from collections.abc import Callable, Coroutine
from functools import partial
from ipaddress import IPv4Network, IPv6Network, ip_network
from pathlib import Path
from typing import Any

import click
from rich.console import Console
from rich.markup import escape

from ...app import InCluster, InShard, ShardTable, Sharelite, create_app
from ...cluster.cluster_config import ClusterConfig, is_loopback, read_cluster_config
from ...cluster.raft_port import Member, RaftPort
from ...common import logs
from ...config import BackupPolicy, Limits, WebhookPolicy
from ...platforms import system
from ...storage.node_identity import NodeIdentity
from ...storage.object_store import parse_address
from ..command_failed import CommandFailed
from ..http_server import HttpServer, uvicorn_config
from ..limit_options import list_limits, parse_limits
from ..server_setup import (
    DEFAULT_PORT,
    LEVELS,
    PORT,
    bind_socket,
    data_directory_errors,
    start_listening,
    start_service,
    tune,
)

logger = logging.getLogger(__name__)
#: Serves on a bound socket, and calls the function when it is ready.
Server = Callable[[socket.socket, Callable[[], None]], Coroutine[Any, Any, None]]


@click.command()
@click.argument("data", type=click.Path(path_type=Path, file_okay=False))
@click.option(
    "--port",
    type=PORT,
    show_default="8080; in a cluster, the port in its configuration",
    help="The port to listen on; 0 selects a free one and prints it.",
)
@click.option("--host", default="127.0.0.1", show_default=True, help="The address to listen on.")
@click.option(
    "--contracts",
    type=click.Path(path_type=Path, exists=True, file_okay=False),
    help="Load the contracts (*.schema.json) in this folder at startup.",
)
@click.option(
    "--keys",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="Require access tokens signed with this key file (see `sharelite token --help`).",
)
@click.option(
    "--origin",
    "origins",
    multiple=True,
    help="Allow requests from pages of this origin, e.g. https://app.example; repeatable.",
)
@click.option("--name", "names", multiple=True, help="Accept only requests for this host name; repeatable.")
@click.option(
    "--personal-workspaces",
    is_flag=True,
    help="Give every user with a valid token a workspace of their own, in which they can create projects.",
)
@click.option(
    "--webhook-network",
    "webhook_networks",
    metavar="NETWORK",
    multiple=True,
    type=ip_network,
    help="Let the webhooks of all workspaces reach this private address or network, e.g. 10.1.0.0/16; repeatable.",
)
@click.option(
    "--cluster",
    "config",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    envvar="SHARELITE_CLUSTER",
    show_envvar=True,
    help="Run as a cluster node with this configuration (see `sharelite cluster --help`).",
)
@click.option(
    "--shards",
    "shard_count",
    type=click.IntRange(1, 256),
    metavar="N",
    envvar="SHARELITE_SHARDS",
    show_envvar=True,
    help="Use N cores: spread the workspaces over N processes behind this port. You can change N at any start.",
)
@click.option(
    "--shard-table",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    envvar="SHARELITE_SHARD_TABLE",
    show_envvar=True,
    help="Run as one of the shards in this table (see `sharelite shards --help`).",
)
@click.option(
    "--shard",
    "shard_number",
    type=click.IntRange(0, 255),
    envvar="SHARELITE_SHARD",
    show_envvar=True,
    help="The number of this shard in that table.",
)
@click.option(
    "--assets",
    envvar="SHARELITE_ASSETS",
    show_envvar=True,
    show_default="DATA/assets",
    help="Store the files of projects in s3://bucket/prefix or a folder. All nodes of a cluster need the same one.",
)
@click.option(
    "--backup",
    envvar="SHARELITE_BACKUP",
    show_envvar=True,
    help="Back up continuously to s3://bucket/prefix or a folder (see `sharelite backup --help`).",
)
@click.option(
    "--backup-days",
    default=BackupPolicy().days,
    show_default=True,
    type=click.FloatRange(0),
    help="Keep old snapshots and deleted projects in the backup for this many days. Logs are always kept.",
)
@click.option(
    "--backup-idle-days",
    type=click.FloatRange(0),
    help="Delete database files unused for this many days; they are restored from the backup on demand.",
)
@click.option(
    "--limit",
    "limits",
    metavar="NAME=VALUE",
    multiple=True,
    callback=parse_limits,
    envvar="SHARELITE_LIMITS",
    show_envvar=True,
    help="Change a limit or a default quota, e.g. quota_bytes=2GiB or idle_seconds=5min; repeatable.",
)
@click.option(
    "--list-limits",
    is_flag=True,
    callback=list_limits,
    is_eager=True,
    expose_value=False,
    help="Show all limits with their defaults, and exit.",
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
def serve(
    data: Path,
    port: int | None,
    host: str,
    contracts: Path | None,
    keys: Path | None,
    origins: tuple[str, ...],
    names: tuple[str, ...],
    personal_workspaces: bool,
    webhook_networks: tuple[IPv4Network | IPv6Network, ...],
    config: Path | None,
    shard_count: int | None,
    shard_table: Path | None,
    shard_number: int | None,
    assets: str | None,
    backup: str | None,
    backup_days: float,
    backup_idle_days: float | None,
    limits: Limits,
    form: logs.LogFormat | None,
    log_level: str,
) -> None:
    """Start a server on the data directory DATA, which is created if it does not exist.

    Without --keys, authentication is disabled and every client has owner access, so the server accepts only local
    connections.

    \b
    Examples:
      sharelite serve data
      sharelite serve data --port 0 --contracts contracts
      sharelite serve data --shards 4
      sharelite serve data --cluster nodes/a.toml
      sharelite serve data --backup 's3://backups/sharelite?region=eu-central-1'
      sharelite serve data --host 0.0.0.0 --keys keys.json --origin https://app.example
    """
    if keys is None and not is_loopback(host):
        raise CommandFailed(
            f"--host {host} accepts remote connections, which requires --keys; see `sharelite token --help`"
        )
    if shard_count is not None and (config, shard_table, shard_number) != (None, None, None):
        raise CommandFailed(
            "--shards runs all shards on this machine, so it excludes --cluster, --shard and --shard-table; "
            "for several machines, see `sharelite shards --help`"
        )
    logs.set_up(form or ("rich" if sys.stderr.isatty() else "json"), log_level)
    for address in filter(None, (assets, backup)):
        parse_address(address)  # report an invalid address immediately
    cluster = None if config is None else InCluster(read_cluster_config(config), raft_port)
    if port is None:
        port = DEFAULT_PORT if cluster is None else cluster.config.me.port or DEFAULT_PORT
    options: dict[str, Any] = {
        "contracts": contracts,
        "keys": keys,
        "origins": origins,
        "hosts": names or None,
        "personal_workspaces": personal_workspaces,
        "limits": limits,
        "assets": assets,
        "backup": backup,
        "backup_policy": BackupPolicy(days=backup_days, idle_days=backup_idle_days),
        "webhooks": WebhookPolicy(networks=tuple(map(str, webhook_networks))),
    }
    note = "" if keys else "Authentication is disabled: every client has owner access."
    if shard_count is None:
        app = create_app(data, cluster=cluster, shard=_shard(shard_table, shard_number), **options)
        _run(partial(_serve, app), data, host, port, note)
    else:
        from ..supervisor.shard_supervisor import ShardSupervisor  # with the router, which other servers do not need

        _run(ShardSupervisor(data, shard_count, options, log_level).run, data, host, port, note)


def _shard(path: Path | None, number: int | None) -> InShard | None:
    if path is None and number is None:
        return None
    if path is None or number is None:
        raise CommandFailed("give both --shard and --shard-table, or neither")
    table = ShardTable(path)
    if number not in table.addresses:
        raise CommandFailed(f"{path}: there is no shard {number}; add its addresses to [shards]")
    return InShard(table, number)


def raft_port(config: ClusterConfig, node: NodeIdentity, data: Path, joins: bool) -> RaftPort:
    """The interface to the Raft process, which replicates the log."""
    from ...cluster.raft.process_pipe import Setup
    from ...cluster.raft.raft_client import RaftClient

    members = {name: Member(name, 1, address.raft) for name, address in config.nodes.items()}
    me = Member(node.node, node.incarnation, config.me.raft)
    founders = () if joins else tuple(members.values())
    return RaftClient(Setup(data / "raft", config.cluster, me, founders, config.key))


def _run(server: Server, data: Path, host: str, port: int, note: str) -> None:
    """Serve until SIGINT or SIGTERM. Startup errors are raised with a one-line message."""
    listener = bind_socket(host, port)
    address = f"http://{'[' + host + ']' if ':' in host else host}:{listener.getsockname()[1]}"

    def ready() -> None:
        out = Console(stderr=True, highlight=False, soft_wrap=True)
        out.print(f"Sharelite serves [bold]{escape(str(data))}[/] at [bold]{address}[/]")
        if note:
            out.print(note, style="dim")
        logger.info("ready", extra={"address": address})

    tune()
    with data_directory_errors(data), asyncio.Runner(loop_factory=system.new_event_loop) as runner:
        runner.run(server(listener, ready))


async def _serve(app: Sharelite, listener: socket.socket, ready: Callable[[], None]) -> None:
    """Run the server with the data directory open around it, so that errors in opening or closing it can be reported.
    Raises CommandFailed if a cluster node had to stop, because it cannot trust or write its files."""
    why: list[str] = []
    task = asyncio.current_task()
    server = HttpServer(uvicorn_config(app, app.settings.limits, lifespan="off"), ready, app.disconnect_clients)

    def stop_server(reason: str) -> None:
        why.append(reason)
        server.should_exit = True
        if not server.started and task is not None:
            task.cancel()

    app.on_fatal_error.append(stop_server)
    try:
        async with app.running():
            start_listening(listener)
            await server.serve(sockets=[listener])
    except (asyncio.CancelledError, OSError) as problem:  # a failing disk raises again while files are closed
        if not why:
            raise
        raise CommandFailed(f"this cluster node has stopped: {why[0]}") from problem
    if why:
        raise CommandFailed(f"this cluster node has stopped: {why[0]}")
