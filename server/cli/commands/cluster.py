"""`sharelite cluster`: create node configurations, show the status of a cluster, change its members and leader."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import click

from ...cluster.cluster_config import ClusterConfig, NodeAddress, is_loopback, new_key, read_cluster_config, to_toml
from ...shards.shard_table import ShardTable
from ...storage.directory_lock import DirectoryLock
from ...storage.files import Files
from ...storage.node_identity import identity, in_cluster, update_identity
from ..command_failed import CommandFailed
from ..remote_server import RemoteServer, on_shard, pass_server, server_options, shard_option
from ..supervisor.shard_folders import ShardFolders
from ..text_table import print_table

KEY_FILE = "cluster.key"
CLUSTER_SIZES = (1, 3, 5)
NODE = re.compile(r"[A-Za-z0-9_-]{1,32}=\S+\Z")


@click.group()
@server_options
@click.pass_context
def cluster(context: click.Context, url: str, token: str | None) -> None:
    """Set up a cluster of three or five nodes, show its status, and change its members.

    \b
    Examples:
      sharelite cluster init nodes --node a=10.0.0.1 --node b=10.0.0.2 --node c=10.0.0.3
      sharelite cluster init nodes --data data --node a=10.0.0.1
      sharelite serve data --host 0.0.0.0 --keys keys.json --cluster nodes/a.toml
      sharelite cluster add nodes/a.toml d=10.0.0.4
      sharelite cluster --url http://10.0.0.1:8080 status
    """
    context.obj = context.with_resource(RemoteServer(url, token))


@cluster.command()
@click.argument("folder", type=click.Path(path_type=Path, file_okay=False))
@click.option("--node", "nodes", multiple=True, required=True, help="NAME=HOST of each node: 3, 5, or 1 to start with.")
@click.option(
    "--data",
    type=click.Path(path_type=Path, exists=True, file_okay=False),
    help="An existing data directory to convert.",
)
@click.option("--raft-port", default=7400, show_default=True)
@click.option("--peer-port", default=7500, show_default=True)
@click.option("--http-port", default=8080, show_default=True)
def init(
    folder: Path, nodes: tuple[str, ...], data: Path | None, raft_port: int, peer_port: int, http_port: int
) -> None:
    """Write the configuration of a new cluster to FOLDER.

    This creates one file per node and the key that all nodes share. Copy NAME.toml and cluster.key to each node. With
    --data, a standalone server becomes the first node of a cluster and keeps its projects, ids and URLs. Give one
    --node in that case, start it, and add the others with `cluster add`.

    To store files, start all nodes with --assets and the same S3 bucket or shared folder. If the standalone server has
    files in DATA/assets, copy the content of that folder there first.
    """
    addresses = _addresses(nodes, raft_port, peer_port, http_port)
    if data is not None and len(addresses) != 1:
        raise CommandFailed(
            "--data creates the first node of a cluster: give one --node, then add the others while it runs"
        )
    for path in (folder / KEY_FILE, *(folder / f"{node}.toml" for node in addresses)):
        _check_absent(path)
    if data is None:
        name = new_key()[:32]
    else:
        with DirectoryLock(data):
            if in_cluster(data):
                node = identity(Files(), data).node
                why = f"already belongs to node {node} of a cluster; start it with that node's configuration"
                raise CommandFailed(f"{data} {why}")
            if (table := ShardFolders(data).table).exists() and len(ShardTable(table).addresses) > 1:
                raise CommandFailed(f"{data} has several shards; join them first: `sharelite serve {data} --shards 1`")
            name = update_identity(Files(), data, next(iter(addresses))).cluster
    _create_file(folder / KEY_FILE, new_key() + "\n", secret=True)
    for node in addresses:
        _create_file(folder / f"{node}.toml", to_toml(ClusterConfig(name, node, b"", addresses), KEY_FILE))
        _print_start_command(folder / f"{node}.toml", addresses[node], data)


def _addresses(nodes: tuple[str, ...], raft_port: int, peer_port: int, http_port: int) -> dict[str, NodeAddress]:
    """Raises CommandFailed."""
    hosts = [_parse_node(node) for node in nodes]
    if len(dict(hosts)) != len(hosts):
        raise CommandFailed("two nodes have the same name")
    if len(hosts) not in CLUSTER_SIZES:
        raise CommandFailed(f"a cluster starts with 1, 3 or 5 nodes; got {len(hosts)}")
    one_machine = len({host for _, host in hosts}) < len(hosts)
    addresses = {}
    for index, (name, host) in enumerate(hosts):
        shift = index if one_machine else 0
        addresses[name] = _address(host, raft_port + shift, peer_port + shift, http_port + shift)
    return addresses


@cluster.command()
@click.argument("data", type=click.Path(path_type=Path, exists=True, file_okay=False))
@click.option("--without-others", is_flag=True, help="Use this if the other nodes are permanently lost.")
@click.option("--yes", is_flag=True, help="Skip the confirmation.")
def leave(data: Path, without_others: bool, yes: bool) -> None:
    """Turn the last node of a cluster into a standalone server.

    DATA is its data directory. Remove the other nodes with `cluster remove` while the cluster runs, then stop this one
    with SIGTERM. If acknowledged commits would be lost, the command changes nothing and tells you what to do. If
    the nodes had the option --assets, keep it.

    If the cluster has permanently lost its majority, --without-others makes the node of DATA the only member. It may
    lack the most recent commits, so choose the node with the newest data. You can add other nodes again later.
    """
    from ...replication import leaving

    files = Files()
    with DirectoryLock(data):
        if without_others and (others := ", ".join(leaving.other_members(files, data))):
            if not yes:
                click.echo(
                    f"Commits that only {others} had will be lost. Never start those nodes with their old data again."
                )
                click.confirm(f"Make the node of {data} the only member of its cluster?", abort=True)
            leaving.remove_other_members(files, data)
            click.echo("The node is now the only member of its cluster.")
        leaving.leave(files, data)
    click.echo(f"sharelite serve {data}")


@cluster.command()
@click.argument("config", type=click.Path(path_type=Path, exists=True, dir_okay=False))
@click.argument("node")
@click.option("--raft-port", default=7400, show_default=True)
@click.option("--peer-port", default=7500, show_default=True)
@click.option("--http-port", default=8080, show_default=True)
def add(config: Path, node: str, raft_port: int, peer_port: int, http_port: int) -> None:
    """Write the configuration of an additional node.

    NODE is NAME=HOST. CONFIG is the configuration of an existing node; the new file is written next to it. Start the
    new node with it: it copies all data and becomes a member once it has caught up.
    """
    existing = read_cluster_config(config)
    name, host = _parse_node(node)
    if name in existing.nodes:
        raise CommandFailed(f"there is already a node {name}; choose another name")
    addresses = {**existing.nodes, name: _address(host, raft_port, peer_port, http_port)}
    joining = ClusterConfig(existing.cluster, name, b"", addresses, joins=True)
    _create_file(config.parent / f"{name}.toml", to_toml(joining, KEY_FILE))
    _print_start_command(config.parent / f"{name}.toml", addresses[name])


@cluster.command()
@click.option("--json", "as_json", is_flag=True, help="Print the JSON response of the server.")
@shard_option
@pass_server
def status(server: RemoteServer, as_json: bool, shard: int | None) -> None:
    """Show the nodes, their roles and how far each is behind."""
    found = server.request("GET", on_shard("/v1/cluster", shard))
    if as_json:
        click.echo(json.dumps(found, indent=2))
        return
    rows = []
    for each in found["nodes"]:
        behind = "?" if each["behind"] is None else f"{each['behind']:,}"
        rows.append((each["node"], each["role"], "yes" if each["connected"] else "no", behind, each["url"] or ""))
    print_table(("Node", "Role", "Connected", "Behind", "URL"), rows)
    for problem in found["problems"]:
        click.echo(problem)


@cluster.command()
@click.argument("node")
@shard_option
@pass_server
def remove(server: RemoteServer, node: str, shard: int | None) -> None:
    """Remove a node from the cluster. Stop it before or afterwards; its data directory is kept."""
    server.request("POST", on_shard("/v1/cluster", shard), {"remove": node})


@cluster.command()
@click.argument("node", required=False)
@shard_option
@pass_server
def transfer(server: RemoteServer, node: str | None, shard: int | None) -> None:
    """Transfer leadership to NODE, or to the most up-to-date follower."""
    response: Any = server.request("POST", on_shard("/v1/cluster", shard), {"transfer": node})
    click.echo(f"{response['leader']} is now the leader.")


def _parse_node(node: str) -> tuple[str, str]:
    """Raises CommandFailed."""
    if not NODE.match(node):
        raise CommandFailed(f"--node {node}: expected NAME=HOST; the name may have letters, digits, - and _")
    name, _, host = node.partition("=")
    return name, f"[{host}]" if ":" in host and not host.startswith("[") else host


def _address(host: str, raft: int, peer: int, http: int) -> NodeAddress:
    return NodeAddress(f"{host}:{raft}", f"{host}:{peer}", f"http://{host}:{http}")


def _print_start_command(config: Path, address: NodeAddress, data: Path | None = None) -> None:
    """Print the command that starts a node so that clients can reach it."""
    host = address.raft.rpartition(":")[0].strip("[]")
    others = "" if is_loopback(host) else " --host 0.0.0.0 --keys keys.json"
    click.echo(f"sharelite serve {data or 'DATA'}{others} --cluster {config}")


def _create_file(path: Path, content: str, secret: bool = False) -> None:
    """Create a file. Raises CommandFailed if it exists, because it may be a key or a configuration."""
    _check_absent(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch(0o600 if secret else 0o644, exist_ok=False)
    path.write_text(content, "utf-8")


def _check_absent(path: Path) -> None:
    """Raises CommandFailed."""
    if path.exists():
        raise CommandFailed(f"{path} already exists; remove it or choose another folder")
