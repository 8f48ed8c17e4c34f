"""`sharelite members`: share a project with users."""

from __future__ import annotations

import json
from typing import Any

import click

from ..options import RoleOrRules, parameters_option
from ..remote_server import RemoteServer, member_path, pass_server, server_options
from ..role_table import granted_text
from ..text_table import format_time, print_table


@click.group()
@server_options
@click.pass_context
def members(context: click.Context, url: str, token: str | None) -> None:
    """Share a project with users, and take their access away.

    A member is a user with a role in one project. A reader can read, an editor can also write, and an owner can also
    share, change and delete the project. A role of the contract reads and writes what its rules say. USER is the id
    from your login: the `sub` of their token. Changes reach open connections within a second. You must be an owner of
    the PROJECT (id, NAME or WORKSPACE/NAME).

    \b
    Examples:
      sharelite members set acme/plan bob editor --name "Bob Li"
      sharelite members set acme/plan eva contractor --set layers=L3 --set layers=L4
      sharelite members list acme/plan
      sharelite members remove acme/plan bob
    """
    context.obj = context.with_resource(RemoteServer(url, token))


@members.command("list")
@click.argument("project")
@click.option("--json", "as_json", is_flag=True, help="Print the members as JSON.")
@pass_server
def list_(server: RemoteServer, project: str, as_json: bool) -> None:
    """List the members of a project. Users whose token grants the project or its workspace have access too."""
    found = server.request("GET", f"{server.project_path(project)}/members")["members"]
    if as_json:
        click.echo(json.dumps(found, indent=2))
        return
    rows = [
        (each["user"], each["name"] or "", granted_text(each), format_time(each["created"]), each["by"])
        for each in found
    ]
    print_table(("User", "Name", "Role", "Since", "By"), rows)


@members.command("set")
@click.argument("project")
@click.argument("user")
@click.argument("role", type=RoleOrRules())
@parameters_option
@click.option("--name", help="The name to show in the list of members.")
@pass_server
def set_(
    server: RemoteServer,
    project: str,
    user: str,
    role: str | dict[str, Any],
    parameters: dict[str, Any],
    name: str | None,
) -> None:
    """Add a member, or change their role.

    ROLE is reader, editor, owner, a role of the contract, or rules as JSON or as @FILE.
    """
    body = {"role": role, "parameters": parameters, "name": name}
    server.request("PUT", server.project_path(project) + member_path(user), body)


@members.command()
@click.argument("project")
@click.argument("user")
@pass_server
def remove(server: RemoteServer, project: str, user: str) -> None:
    """Remove a member, and revoke the links that they created. Every member can remove themselves.

    To remove a user from all projects of a workspace, use `sharelite workspaces remove-member`.
    """
    server.request("DELETE", server.project_path(project) + member_path(user))
