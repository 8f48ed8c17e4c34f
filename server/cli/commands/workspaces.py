"""`sharelite workspaces`: usage, quotas and retention of workspaces."""

from __future__ import annotations

import json
import re
import time
from typing import Any

import click
import httpx

from ..limit_options import SIZES
from ..remote_server import (
    RETRIES,
    RETRY_SECONDS,
    RemoteServer,
    ServerError,
    member_path,
    pass_server,
    server_options,
    workspace_path,
)
from ..text_table import print_table

QUOTAS = ("projects", "bytes", "open_projects", "connections")
UNITS = {"": 1, **SIZES}


@click.group()
@server_options
@click.pass_context
def workspaces(context: click.Context, url: str, token: str | None) -> None:
    """Show the usage of workspaces, set their quotas and retention, and delete them.

    A workspace holds the projects of one customer, team or person. It exists as soon as you create a project in it:
    `sharelite projects create acme/plan`. Except to list them, you must be an owner of the workspace.

    \b
    Examples:
      sharelite workspaces list
      sharelite workspaces show acme
      sharelite workspaces set acme --retention-days 90 --quota projects=100 --quota bytes=10GiB
      sharelite workspaces remove-member acme bob
      sharelite workspaces delete acme
    """
    context.obj = context.with_resource(RemoteServer(url, token))


@workspaces.command("list")
@click.option("--json", "as_json", is_flag=True, help="Print the workspaces as JSON.")
@pass_server
def list_(server: RemoteServer, as_json: bool) -> None:
    """List the workspaces in your token, or all if you are the operator."""
    found = list(server.pages("/v1/workspaces", "workspaces"))
    if as_json:
        click.echo(json.dumps(found, indent=2))
    else:
        print_table(("Workspace", "Your role"), [(each["name"], each["role"] or "") for each in found])
    server.require_complete_lists()


@workspaces.command()
@click.argument("workspace")
@click.option("--json", "as_json", is_flag=True, help="Print the workspace as JSON.")
@pass_server
def show(server: RemoteServer, workspace: str, as_json: bool) -> None:
    """Show what a workspace uses of its quotas, and how long it keeps history."""
    found = server.request("GET", workspace_path(workspace))
    if as_json:
        click.echo(json.dumps(found, indent=2))
        return
    rows = []
    for name, used in found["usage"].items():
        quota = found["quotas"][name]
        rows.append((name, f"{used:,}", "unlimited" if quota is None else f"{quota:,}"))
    print_table(("Resource", "Used", "Quota"), rows)
    days = found["retention_days"]
    click.echo("All history is kept." if days is None else f"History is dropped after {days:g} days.")


def _parse_quotas(context: click.Context, option: click.Parameter, values: tuple[str, ...]) -> dict[str, int | None]:
    quotas: dict[str, int | None] = {}
    for value in values:
        match = re.fullmatch(rf"({'|'.join(QUOTAS)})=(?:default|([0-9]{{1,15}})({'|'.join(UNITS)}))", value)
        if match is None or (match[3] and match[1] != "bytes"):
            raise click.BadParameter(
                f"{value!r}: use a form like projects=100, bytes=10GiB or connections=default; "
                f"the quotas are {', '.join(QUOTAS)}"
            )
        quotas[match[1]] = None if match[2] is None else int(match[2]) * UNITS[match[3]]
    return quotas


@workspaces.command("set")
@click.argument("workspace")
@click.option(
    "--retention-days",
    type=click.FloatRange(0, min_open=True),
    metavar="DAYS",
    help="Drop older history of all its projects. Dropped history cannot be restored.",
)
@click.option("--keep-history", is_flag=True, help="Stop dropping history.")
@click.option(
    "--quota",
    "quotas",
    multiple=True,
    callback=_parse_quotas,
    metavar="NAME=VALUE",
    help=f"For operators: limit {', '.join(QUOTAS)}; repeatable. The value `default` restores the server's setting.",
)
@pass_server
def set_(
    server: RemoteServer,
    workspace: str,
    retention_days: float | None,
    keep_history: bool,
    quotas: dict[str, int | None],
) -> None:
    """Set the retention period or the quotas of a workspace.

    \b
    Examples:
      sharelite workspaces set acme --retention-days 90
      sharelite workspaces set acme --quota bytes=10GiB --quota connections=default
    """
    if keep_history and retention_days is not None:
        raise click.UsageError("give either --retention-days or --keep-history")
    changes: dict[str, Any] = {"quotas": quotas} if quotas else {}
    if keep_history or retention_days is not None:
        changes["retention_days"] = retention_days
    if not changes:
        raise click.UsageError("nothing to change: give --retention-days, --keep-history or --quota")
    server.request("PATCH", workspace_path(workspace), changes)


@workspaces.command("remove-member")
@click.argument("workspace")
@click.argument("user")
@pass_server
def remove_member(server: RemoteServer, workspace: str, user: str) -> None:
    """Remove a user from all projects of a workspace, with the links and webhooks that they created.

    Use it when a person leaves: otherwise they still own the projects that they created. The roles in their token last
    until it expires.
    """
    server.request("DELETE", workspace_path(workspace) + member_path(user))


@workspaces.command()
@click.argument("workspace")
@click.option("--yes", is_flag=True, help="Skip the confirmation.")
@pass_server
def delete(server: RemoteServer, workspace: str, yes: bool) -> None:
    """Delete a workspace with all its projects, their history, members and links, and its webhooks."""
    path = workspace_path(workspace)
    if not yes:
        count = server.request("GET", path)["usage"]["projects"]
        click.confirm(f"Delete the workspace {workspace} and its {count:,} project{'s' * (count != 1)}?", abort=True)
    for _ in range(RETRIES):
        try:
            server.request("DELETE", path)
            return
        except ServerError as problem:
            if problem.status != httpx.codes.SERVICE_UNAVAILABLE:  # a large workspace takes longer than one request
                raise
            click.echo(f"waiting: {problem}", err=True)
            time.sleep(RETRY_SECONDS)
    server.request("DELETE", path)
