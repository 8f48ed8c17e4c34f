"""`sharelite links`: share a project with anyone who has a secret."""

from __future__ import annotations

import json
import time
from typing import Any

import click

from ..options import Duration, RoleOrRules, parameters_option
from ..remote_server import RemoteServer, pass_server, path_segment, server_options
from ..role_table import granted_text
from ..text_table import format_time, print_table


@click.group()
@server_options
@click.pass_context
def links(context: click.Context, url: str, token: str | None) -> None:
    """Share a project with people and programs that have no login.

    A link is a secret token that opens one project, until it expires or you revoke it. Use it like any access token,
    together with the project's id. You must be an owner of the PROJECT (id, NAME or WORKSPACE/NAME).

    \b
    Examples:
      sharelite links create acme/plan --role editor --expires 7d
      sharelite links create acme/plan --role contractor --set layers=L3
      sharelite links list acme/plan
      sharelite links revoke acme/plan LINK
    """
    context.obj = context.with_resource(RemoteServer(url, token))


@links.command("list")
@click.argument("project")
@click.option("--json", "as_json", is_flag=True, help="Print the links as JSON.")
@pass_server
def list_(server: RemoteServer, project: str, as_json: bool) -> None:
    """List the links of a project. The server does not store their tokens."""
    found = server.request("GET", f"{server.project_path(project)}/links")["links"]
    if as_json:
        click.echo(json.dumps(found, indent=2))
        return
    rows = []
    for each in found:
        expires = "never" if each["expires"] is None else format_time(each["expires"])
        rows.append((granted_text(each), format_time(each["created"]), each["by"], expires, each["id"]))
    print_table(("Role", "Created", "By", "Expires", "Id"), rows)


@links.command()
@click.argument("project")
@click.option(
    "--role",
    type=RoleOrRules(),
    default="reader",
    show_default=True,
    help="reader, editor, a role of the contract, or rules as JSON or as @FILE.",
)
@parameters_option
@click.option("--expires", type=Duration(), help="How long it is valid: 30m, 8h, 7d. Default: until you revoke it.")
@pass_server
def create(
    server: RemoteServer, project: str, role: str | dict[str, Any], parameters: dict[str, Any], expires: int | None
) -> None:
    """Create a link and print its token. You cannot get the token again later."""
    end = None if expires is None else int((time.time() + expires) * 1000)
    body = {"role": role, "parameters": parameters, "expires": end}
    link = server.request("POST", f"{server.project_path(project)}/links", body)
    click.echo(f"created link {link['id']}", err=True)
    click.echo(link["token"])


@links.command()
@click.argument("project")
@click.argument("link")
@pass_server
def revoke(server: RemoteServer, project: str, link: str) -> None:
    """Revoke a link, and close the connections that use it. LINK is its id from `sharelite links list`."""
    if link.startswith("link."):  # a token must not get into a URL, which proxies log
        raise click.UsageError("LINK is the id of a link, not its token; `sharelite links list` shows the ids")
    server.request("DELETE", f"{server.project_path(project)}/links/{path_segment(link)}")
