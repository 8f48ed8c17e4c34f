"""`sharelite projects`: manage the projects of a running server."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import click

from ...common.names import split_project_name
from ..options import JsonObject, ProjectOptions, project_options, public_from_options, public_role_option
from ..remote_server import RemoteServer, pass_server, project_label, server_options, workspace_path
from ..text_table import print_table


@click.group()
@server_options
@click.pass_context
def projects(context: click.Context, url: str, token: str | None) -> None:
    """List, create, fork, change and delete projects of a running server.

    A project belongs to one workspace. It has an id, a title for its users, and optionally a name that is unique in
    its workspace. All commands accept a PROJECT as its id, as WORKSPACE/NAME, or as a NAME in the workspace `default`.
    With a link's token, or for a public project, use the id.

    \b
    Examples:
      sharelite projects list
      sharelite projects create plan --contract todo
      sharelite projects create acme/plan --title "Harbour plan" --contract contracts/todo.schema.json
      sharelite projects fork plan "Plan B" --version 41
      sharelite projects set acme/plan --title "Harbour plan 2030"
      sharelite projects delete plan
    """
    context.obj = context.with_resource(RemoteServer(url, token))


@projects.command("list")
@click.option("--workspace", help="List only this workspace. Default: all, including projects shared with you.")
@click.option("--search", default="", metavar="TEXT", help="List only projects whose title contains this text.")
@click.option("--sort", type=click.Choice(["created", "title"]), default="created", show_default=True)
@click.option("--reverse", is_flag=True, help="Reverse the order.")
@click.option("--json", "as_json", is_flag=True, help="Print all details as JSON.")
@pass_server
def list_(server: RemoteServer, workspace: str | None, search: str, sort: str, reverse: bool, as_json: bool) -> None:
    """List the projects that you can open. Being public does not put a project in the list.

    A project with an older version of its contract could not be upgraded, or was not opened since the contract changed.
    `sharelite contract push` shows why, and goes on.

    \b
    Examples:
      sharelite projects list --workspace acme --search harbour --sort title
      sharelite projects list --reverse --json
    """
    found = list(server.projects(workspace, q=search, sort="-" * reverse + sort))
    if as_json:
        click.echo(json.dumps(found, indent=2))
    else:
        _print_projects(found)
    server.require_complete_lists()


def _print_projects(found: list[dict[str, Any]]) -> None:
    rows = []
    for each in found:
        size = "?" if each["size"] is None else f"{each['size'] // 1024:,}"
        version = each["problem"] or ("?" if each["version"] is None else each["version"])
        contract = f"{each['contract'] or ''}{' (older version)' if each['outdated'] else ''}"
        names = (each["title"], each["workspace"], each["name"] or "")
        rows.append((*names, version, size, each["connections"], contract, each["id"]))
    print_table(("Title", "Workspace", "Name", "Version", "KiB", "Online", "Contract", "Id"), rows)


@projects.command()
@click.argument("project")
@pass_server
def show(server: RemoteServer, project: str) -> None:
    """Print the details of a project as JSON, including its metadata and your role."""
    click.echo(json.dumps(server.project(project), indent=2))


@projects.command()
@click.argument("name", required=False)
@click.option("--contract", help="A contract on the server or a file. Without one, create tables with SQL.")
@project_options
@pass_server
def create(server: RemoteServer, contract: str | None, **options: Any) -> None:
    """Create a project and print its id.

    Give it a NAME by which commands and programs find it, a --title, or both. Unless you choose a workspace, it is
    created in `default`.

    \b
    Examples:
      sharelite projects create shop
      sharelite projects create acme/plan --contract todo
      sharelite projects create --workspace acme --title "Q3: ideas?" --meta '{"folder": "Drafts"}'
    """
    workspace, body = ProjectOptions(**options).request()
    if body["name"] is None and not body["title"]:
        raise click.UsageError("give the project a NAME or a --title")
    if contract is not None:
        body["contract"] = contract
    if contract is not None and contract.endswith(".json"):
        from ...schema.contract_files import load

        body["contract"] = load(Path(contract))
    click.echo(server.request("POST", f"{workspace_path(workspace)}/projects", body)["id"])


@projects.command()
@click.argument("project")
@click.argument("name", required=False)
@click.option("--version", help="The version to fork: a number or the name of a version. Default: the current version.")
@project_options
@pass_server
def fork(server: RemoteServer, project: str, version: str | None, **options: Any) -> None:
    """Copy a project and print the id of the copy.

    The copy stays in the workspace of the original unless you choose another. In the same workspace it is a fork, whose
    changes `sharelite history merge` can merge back. Members and links are not copied. Without NAME and --title, the
    copy gets the title of the original.

    \b
    Examples:
      sharelite projects fork acme/plan "Plan B" --version 41
      sharelite projects fork templates/office --workspace acme --title "Our new office"
    """
    original = server.project(project)
    workspace, body = ProjectOptions(**options).request(original["workspace"])
    if body["name"] is None and not body["title"]:
        body["title"] = original["title"]
    body["from"] = {"project": original["id"]}
    if version is not None:
        body["from"]["version"] = int(version) if version.isdecimal() else version
    click.echo(server.request("POST", f"{workspace_path(workspace)}/projects", body)["id"])


@projects.command("set")
@click.argument("project")
@click.option("--title", help="The title that users see: any text.")
@click.option("--name", help="The name by which commands and programs find it; unique in its workspace.")
@click.option("--no-name", is_flag=True, help="Remove the name.")
@click.option("--meta", type=JsonObject(), help="Replace all metadata.")
@click.option("--public/--private", default=None, help="Whether anyone who knows its id can read the project.")
@public_role_option
@pass_server
def set_(server: RemoteServer, project: str, no_name: bool, public_role: str | None, **options: Any) -> None:
    """Change the title, name or metadata of a project, or make it public. Its id and workspace never change.

    \b
    Examples:
      sharelite projects set acme/plan --title "Harbour plan 2030" --public
      sharelite projects set acme/plan --public-role guest
      sharelite projects set acme/plan --name harbour
      sharelite projects set acme/harbour --meta '{"tags": ["final"]}'
    """
    options["public"] = public_from_options(options["public"], public_role)
    changes = {name: value for name, value in options.items() if value is not None}
    if no_name and "name" in changes:
        raise click.UsageError("give either --name or --no-name")
    if not changes and not no_name:
        raise click.UsageError(
            "nothing to change: give --title, --name, --no-name, --meta, --public, --public-role or --private"
        )
    found = server.project(project)
    if no_name:
        changes["name"] = None
    elif "name" in changes:
        workspace, changes["name"] = split_project_name(changes["name"], found["workspace"])
        if workspace != found["workspace"]:
            raise click.UsageError("a project stays in its workspace; copy it with `sharelite projects fork`")
    server.request("PATCH", f"/v1/projects/{found['id']}", changes)


@projects.command()
@click.argument("project")
@click.option("--yes", is_flag=True, help="Skip the confirmation.")
@pass_server
def delete(server: RemoteServer, project: str, yes: bool) -> None:
    """Delete a project with its whole history."""
    found = server.project(project)
    if not yes:
        click.confirm(f"Delete {project_label(found)}, now at version {found['version']}, and its history?", abort=True)
    server.request("DELETE", f"/v1/projects/{found['id']}")
