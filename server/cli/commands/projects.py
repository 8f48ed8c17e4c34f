"""`sharelite projects`: manage the projects of a running server."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import click

from ..remote_server import RemoteServer, pass_server, server_options
from ..text_table import print_table


@click.group()
@server_options
@click.pass_context
def projects(context: click.Context, url: str, token: str | None) -> None:
    """List, create, fork, rename and delete projects of a running server.

    \b
    Examples:
      sharelite projects list
      sharelite projects create plan --contract todo
      sharelite projects create plan --contract contracts/todo.schema.json
      sharelite projects create shop
      sharelite projects fork plan "Plan B" --version 41
      sharelite projects delete plan
    """
    context.obj = context.with_resource(RemoteServer(url, token))


@projects.command("list")
@click.option("--json", "as_json", is_flag=True, help="Print the JSON response of the server.")
@pass_server
def list_(server: RemoteServer, as_json: bool) -> None:
    """List the projects that you can read.

    A project with an older version of its contract could not be upgraded, or was not opened since the contract changed.
    `sharelite contract push` shows why, and goes on.
    """
    found = server.request("GET", "/v1/projects")["projects"]
    if as_json:
        click.echo(json.dumps(found, indent=2))
        return
    rows = []
    for each in found:
        size = "?" if each["size"] is None else f"{each['size'] // 1024:,}"
        version = each["problem"] or each["version"]
        contract = f"{each['contract'] or ''}{' (older version)' if each['outdated'] else ''}"
        rows.append((each["name"], version, size, each["connections"], contract, each["id"]))
    print_table(("Name", "Version", "KiB", "Online", "Contract", "Id"), rows)


@projects.command()
@click.argument("name")
@click.option("--contract", help="A contract on the server or a file. Without one, create tables with SQL.")
@click.option("--public", is_flag=True, help="Let anyone read the project.")
@pass_server
def create(server: RemoteServer, name: str, contract: str | None, public: bool) -> None:
    """Create a project and print its id."""
    body: dict[str, Any] = {"name": name, "public": public}
    if contract is not None:
        body["contract"] = contract
    if contract is not None and contract.endswith(".json"):
        from ...schema.contract_files import load

        body["contract"] = load(Path(contract))
    project = server.request("POST", "/v1/projects", body)
    click.echo(project["id"])


@projects.command()
@click.argument("project")
@click.argument("name")
@click.option("--version", help="The version to fork: a number or the name of a version. Default: the current version.")
@click.option("--public", is_flag=True, help="Let anyone read the project.")
@pass_server
def fork(server: RemoteServer, project: str, name: str, version: str | None, public: bool) -> None:
    """Copy a project to a new project NAME and print its id. The copies change independently; use `sharelite history
    merge` to merge changes back."""
    origin: dict[str, Any] = {"project": server.project(project)["id"]}
    if version is not None:
        origin["version"] = int(version) if version.isdecimal() else version
    click.echo(server.request("POST", "/v1/projects", {"name": name, "public": public, "from": origin})["id"])


@projects.command()
@click.argument("project")
@click.argument("name")
@pass_server
def rename(server: RemoteServer, project: str, name: str) -> None:
    """Rename a project (id or name)."""
    server.request("PATCH", f"/v1/projects/{server.project(project)['id']}", {"name": name})


@projects.command()
@click.argument("project")
@click.option("--yes", is_flag=True, help="Skip the confirmation.")
@pass_server
def delete(server: RemoteServer, project: str, yes: bool) -> None:
    """Delete a project (id or name) with its whole history."""
    found = server.project(project)
    if not yes:
        click.confirm(f"Delete {found['name']!r} (version {found['version']}) and its history?", abort=True)
    server.request("DELETE", f"/v1/projects/{found['id']}")
