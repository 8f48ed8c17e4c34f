"""`sharelite shards`: write the shard table, show the status of the shards, and move slots between them."""

from __future__ import annotations

import asyncio
import re
import sys
from collections import defaultdict
from collections.abc import Callable
from itertools import filterfalse
from pathlib import Path
from typing import Any

import click
import msgspec
from rich.filesize import decimal

from ....cluster.cluster_config import is_loopback
from ....common.slots import SLOTS, format_slots, parse_slots
from ....shards.rebalancing import Goal, Rebalancer, even_spread, slots_on, without_slots
from ....shards.shard_status import ShardsStatus, owners, targets, total_size
from ....shards.shard_table import ShardTable, add_shards, write_table
from ...command_failed import CommandFailed
from ...move_progress import move_progress
from ...options import Duration
from ...remote_server import RemoteServer, ServerError, pass_server, server_options
from ...text_table import print_table
from .nginx_config import nginx_config
from .remote_shards import RemoteShards, fetch_status

NUMBER = click.IntRange(0, len(SLOTS) - 1)
SHARD = re.compile(r"([0-9]{1,3})=(\S+)")


@click.group()
@server_options
@click.pass_context
def shards(context: click.Context, url: str, token: str | None) -> None:
    """Set up shards on several machines, show their status, and move slots between them.

    Each workspace is in one of 256 slots (00 to ff), and each slot is on one shard. To use the cores of one machine,
    `sharelite serve data --shards 4` is enough.

    \b
    Examples:
      sharelite shards init shards.toml --shard 0=http://10.0.0.1:8080 --shard 1=http://10.0.0.2:8080
      sharelite serve data --host 0.0.0.0 --keys keys.json --shard 1 --shard-table shards.toml
      sharelite shards --url https://sync.example rebalance
      sharelite shards move 40-7f --to 2
      sharelite shards drain 2
    """
    context.obj = context.with_resource(RemoteServer(url, token))


@shards.command()
@click.argument("table", type=click.Path(path_type=Path, dir_okay=False))
@click.option(
    "--shard",
    "lines",
    metavar="NUMBER=URL",
    multiple=True,
    required=True,
    help="A shard and its address; for a cluster, the URLs of all nodes with commas between them. Repeatable.",
)
def init(table: Path, lines: tuple[str, ...]) -> None:
    """Write the shard table TABLE, or add shards to it.

    A new table gets a key file beside it, which only you can read. Copy both to all shards and routers. They notice a
    changed table without a restart. An existing server or cluster must be shard 0.

    \b
    Examples:
      sharelite shards init shards.toml --shard 0=http://10.0.0.1:8080 --shard 1=http://10.0.0.2:8080
      sharelite shards init shards.toml --shard 2=http://10.0.2.1:8080,http://10.0.2.2:8080,http://10.0.2.3:8080
    """
    before = ShardTable(table).addresses if table.exists() else {}
    addresses = dict(before)
    added = [_parse_shard(line) for line in lines]
    for number, urls in added:
        if (known := addresses.setdefault(number, urls)) != urls:
            raise CommandFailed(f"shard {number} already has the address {','.join(known)}; to change it, edit {table}")
    if before:
        add_shards(table, {number: urls for number, urls in addresses.items() if number not in before})
    else:
        write_table(table, addresses)
    for number, urls in added:
        host = urls[0].partition("://")[2].rpartition(":")[0].strip("[]")
        options = "" if is_loopback(host) else " --host 0.0.0.0 --keys keys.json"
        options += " --cluster NODE.toml" if len(urls) > 1 else _port_option(urls[0])
        click.echo(f"sharelite serve DATA{options} --shard {number} --shard-table {table}")
    router = "" if before else f"Start a router with `sharelite route {table}`.\n"
    click.echo(
        f"\nCopy {table} and its key file to all machines.\n"
        "Start each shard as above, with the same --keys, --contracts, --assets and --backup on all.\n"
        f"{router}Then run `sharelite shards rebalance` to spread the slots.",
        err=True,
    )


def _parse_shard(line: str) -> tuple[int, list[str]]:
    found = SHARD.fullmatch(line)
    if found is None:
        raise CommandFailed(f"--shard {line}: expected NUMBER=URL, such as 1=http://10.0.0.2:8080")
    return int(found[1]), [url.rstrip("/") for url in found[2].split(",")]


def _port_option(url: str) -> str:
    port = url.rpartition(":")[2]
    return f" --port {port}" if url.startswith("http://") and port.isdecimal() else ""


@shards.command()
@click.option("--slots", "by_slot", is_flag=True, help="List the slots that have projects, the largest first.")
@click.option("--json", "as_json", is_flag=True, help="Print the JSON response of the server.")
@pass_server
def status(server: RemoteServer, by_slot: bool, as_json: bool) -> None:
    """Show the shards, their slots and the unfinished moves. Exits with status 1 if there are problems."""
    found = fetch_status(server)
    if as_json:
        click.echo(msgspec.json.format(msgspec.json.encode(found)).decode())
    elif by_slot:
        _print_slots(found)
    else:
        _print_shards(found)
        _print_moves(found)
    for problem in found.problems:
        click.echo(f"Problem: {problem}", err=True)
    if found.problems:
        sys.exit(1)


def _print_shards(found: ShardsStatus) -> None:
    rows = []
    for shard in found.shards:
        counts = (shard.slot_count, shard.workspaces, shard.projects, shard.open_projects, shard.connections)
        cells = [*(f"{count:,}" for count in counts), decimal(shard.bytes), shard.slots or "none"]
        state = "not ready" if shard.problem else "drained" if shard.drained else "ready"
        shown = [state, *cells] if shard.reachable else ["down", *"?" * len(cells)]
        rows.append((shard.number, *shown, " ".join(shard.urls)))
    print_table(
        ("Shard", "State", "Slots", "Workspaces", "Projects", "Open", "Connections", "Size", "Ranges", "URL"), rows
    )


def _print_moves(found: ShardsStatus) -> None:
    if found.moves:
        click.echo()
        rows = [
            (move.slots, move.source, move.target, move.state, f"{move.projects_done:,}/{move.projects:,}")
            for move in found.moves
        ]
        print_table(("Moving", "From", "To", "State", "Projects"), rows)


def _print_slots(found: ShardsStatus) -> None:
    owner = owners(found)
    rows = [
        (slot, owner[slot], f"{size.workspaces:,}", f"{size.projects:,}", decimal(size.bytes))
        for slot, size in sorted(found.sizes.items(), key=lambda item: -item[1].bytes)
    ]
    print_table(("Slot", "Shard", "Workspaces", "Projects", "Size"), rows)


def move_options(command: Callable[..., Any]) -> Callable[..., Any]:
    dry_run = click.option("--dry-run", is_flag=True, help="Only show what would move.")
    wait = click.option(
        "--wait",
        type=Duration(),
        default="2m",
        show_default=True,
        help="How long to wait for a router or shard that is starting or down. Moves themselves may take any time.",
    )
    return dry_run(wait(pass_server(command)))


@shards.command()
@click.argument("slots")
@click.option("--to", "target", type=NUMBER, required=True, help="The number of the shard that gets them.")
@move_options
def move(server: RemoteServer, slots: str, target: int, dry_run: bool, wait: int) -> None:
    """Move SLOTS to a shard while people edit.

    SLOTS is a list such as 3c or 00-0f,40-7f. The slot of a workspace is the first two digits of the ids of its
    projects. If you interrupt the command, the move continues; run it again to watch.
    """
    _reach(server, slots_on(parse_slots(slots), target), dry_run, wait)


@shards.command()
@click.option("--without", type=NUMBER, multiple=True, help="Leave this shard without slots; repeatable.")
@click.option(
    "--shards",
    "expected",
    type=click.IntRange(1, len(SLOTS)),
    help="Wait until the shard table lists this many shards. Use it if the new table may still be on its way.",
)
@move_options
def rebalance(server: RemoteServer, without: tuple[int, ...], expected: int | None, dry_run: bool, wait: int) -> None:
    """Give each shard the same number of slots, with the fewest moves.

    Run it once for a new deployment, and after you have added shards. People can edit meanwhile. If you interrupt the
    command, the moves that have begun continue; run it again for the rest.
    """
    _reach(server, even_spread(without, expected), dry_run, wait)


@shards.command()
@click.argument("numbers", metavar="SHARD...", type=NUMBER, nargs=-1, required=True)
@click.option("--check", is_flag=True, help="Move nothing, and fail unless the shards are empty already.")
@move_options
def drain(server: RemoteServer, numbers: tuple[int, ...], check: bool, dry_run: bool, wait: int) -> None:
    """Move all slots of a shard to the others, so that you can remove it.

    People can edit meanwhile. If you interrupt the command, the moves that have begun continue; run it again for the
    rest. Shard 0 can be drained, but it must keep running, because it numbers the versions of contracts.
    """
    if check:
        _require_empty(fetch_status(server), numbers)
    else:
        _reach(server, without_slots(numbers), dry_run, wait)
    for number in () if dry_run else sorted(set(numbers)):
        if number == 0:
            click.echo("Shard 0 is empty. Keep it running and in the table: it numbers the versions of contracts.")
        else:
            click.echo(f"Shard {number} is empty, and safe to remove: delete its line from the table, then stop it.")


def _require_empty(found: ShardsStatus, numbers: tuple[int, ...]) -> None:
    plan = without_slots(numbers)(found)
    if slots := {*plan, *targets(found)}:
        drain = f"sharelite shards drain {' '.join(map(str, numbers))}"
        raise CommandFailed(f"slots {format_slots(slots)} still have to move; run `{drain}` first")


@shards.command()
@pass_server
def cancel(server: RemoteServer) -> None:
    """Cancel all moves. Slots that their former shard has already given up still arrive."""
    server.request("DELETE", "/v1/shards/moves")
    found = fetch_status(server)
    click.echo("These moves can no longer be cancelled:" if found.moves else "No slots are moving.")
    _print_moves(found)


@shards.command()
@click.option("--router", "routers", metavar="URL", multiple=True, required=True, help="A router; repeatable.")
@click.option(
    "--listen", metavar="ADDRESS", multiple=True, required=True, help="Where nginx listens, e.g. '443 ssl'; repeatable."
)
@click.option("--include", metavar="FILE", help="A file of yours for the server block, e.g. with the certificate.")
@pass_server
def nginx(server: RemoteServer, routers: tuple[str, ...], listen: tuple[str, ...], include: str | None) -> None:
    """Print an nginx configuration that sends requests straight to their shard.

    Requests without the id of a project go to the routers. So do those that reach a former owner or no shard at all,
    so an outdated configuration only costs a hop. Generate it again after slots have moved.

    \b
    Example:
      sharelite shards nginx --router http://10.0.0.9:8080 --listen '443 ssl' --include tls.conf >sharelite.conf
    """
    found = fetch_status(server)
    if (remote := next(filterfalse(_listens_locally, listen), None)) is not None and not _has_authentication(server):
        raise CommandFailed(
            f"--listen {remote} accepts remote connections, which requires --keys, but the shards run without; "
            "see `sharelite token --help`"
        )
    directives = [f"listen {address}" for address in listen] + ([f'include "{include}"'] if include else [])
    click.echo(nginx_config(found.shards, routers, directives), nl=False)
    for problem in found.problems:
        click.echo(f"Problem: {problem}", err=True)


def _listens_locally(listen: str) -> bool:
    """`listen`: the arguments of nginx's directive, such as `443 ssl` or `[::1]:80`."""
    address = listen.strip().partition(" ")[0]
    return address.startswith("unix:") or is_loopback(re.sub(r":[0-9]+$", "", address).strip("[]"))


def _has_authentication(server: RemoteServer) -> bool:
    """Without it, a request that has no token is the operator's."""
    with RemoteServer(server.url, None) as stranger:
        try:
            return not stranger.request("GET", "/v1/me")["admin"]
        except ServerError as problem:
            if problem.status not in (401, 403):
                raise
            return True


def _reach(server: RemoteServer, goal: Goal, dry_run: bool, wait: int) -> None:
    if dry_run:
        _print_plan(fetch_status(server), goal)
        return
    rebalancer = Rebalancer(RemoteShards(server), goal, wait)
    try:
        with move_progress() as report:
            found = asyncio.run(rebalancer.run(report))
    except KeyboardInterrupt:
        raise CommandFailed(
            "interrupted. Moves that have begun continue: run the command again, or `sharelite shards cancel`"
        ) from None
    _print_shards(found)


def _print_plan(found: ShardsStatus, goal: Goal) -> None:
    plan = goal(found)
    owner = dict.fromkeys(SLOTS, "?" if found.initialized else 0) | owners(found) | targets(found)
    groups: dict[tuple[object, int], list[str]] = defaultdict(list)
    for slot, target in plan.items():
        groups[owner[slot], target].append(slot)
    rows = []
    for (source, target), slots in groups.items():
        size = total_size(found.sizes, slots)
        rows.append((format_slots(slots), source, target, f"{size.projects:,}", decimal(size.bytes)))
    if rows:
        print_table(("Slots", "From", "To", "Projects", "Size"), rows)
    else:
        click.echo("No further slots need to move." if found.moves else "No slots need to move.")
    _print_moves(found)
