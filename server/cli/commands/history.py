"""`sharelite history`: show the history of a project, name versions, roll back, compare and merge."""

from __future__ import annotations

import json
import shlex
from typing import Any
from urllib.parse import urlencode

import click

from ..remote_server import RemoteServer, ServerError, error_line, pass_server, server_options
from ..text_table import format_time, print_table


@click.group()
@server_options
@click.pass_context
def history(context: click.Context, url: str, token: str | None) -> None:
    """Show the history of a project, name versions, compare them, roll back and merge.

    Every commit creates a version that is kept until you drop it. A rollback is a new commit: open editors receive it,
    and you can undo it with another rollback. Refer to a version by its number or its name.

    \b
    Examples:
      sharelite history log plan
      sharelite history log plan --table todo --key t1
      sharelite history name plan "Before the review"
      sharelite history diff plan "Before the review"
      sharelite history rollback plan "Before the review" --dry-run
      sharelite history rollback plan 41
      sharelite projects fork plan "Plan B" --version 41
      sharelite history merge plan "Plan B"
      sharelite history drop plan --before "Before the review"
    """
    context.obj = context.with_resource(RemoteServer(url, token))


@history.command()
@click.argument("project")
@click.option("--table", help="Show only commits that changed one row of this table; needs --key.")
@click.option("--key", multiple=True, help="The key of that row; repeat it for each key column.")
@click.option("--property", "column", help="Show only commits that changed this property of the row.")
@click.option("--limit", default=20, show_default=True, type=click.IntRange(1, 100))
@click.option("--before", type=click.IntRange(1), help="Show only versions before this one.")
@pass_server
def log(
    server: RemoteServer,
    project: str,
    table: str | None,
    key: tuple[str, ...],
    column: str | None,
    limit: int,
    before: int | None,
) -> None:
    """List commits, newest first."""
    options = {"limit": limit, "before": before, "table": table, "property": column}
    if table is not None:
        options["key"] = json.dumps([int(part) if part.isdecimal() else part for part in key])
    query = urlencode({name: value for name, value in options.items() if value is not None})
    found = server.request("GET", f"{server.project_path(project)}/history?{query}")
    versions = server.request("GET", f"{server.project_path(project)}/versions")["versions"]
    names = {each["version"]: each["name"] for each in versions}
    sources = {each["source"]["project"] for each in found["commits"] if "source" in each}
    projects = {id: _title(server, id) for id in sources}
    rows = []
    for each in found["commits"]:
        if "rows" in each:
            description = ", ".join(f"{count} of {table}" for table, count in each["rows"].items()) or "no rows"
        else:
            description = "; ".join(map(_format_change, each["changes"]))
        prefix = f"rollback to {each['restored']}: " if "restored" in each else ""
        if "source" in each:
            other = each["source"]
            prefix = f"from {projects[other['project']]}, version {other['version']}: "
        named = " ".join(f"[{text}]" for text in (names.get(each["v"]), each.get("tag")) if text)
        rows.append(
            (each["v"], format_time(each["at"]), _author(each), f"{each['kind']}: {prefix}{description}", named)
        )
    print_table(("Version", "When", "Who", "What", ""), rows)
    if found["next"]:
        click.echo(f"show older commits with --before {found['next']}", err=True)
    elif found["first_version"] > 1:
        click.echo(f"the history before version {found['first_version']} was dropped", err=True)


@history.command()
@click.argument("project")
@pass_server
def versions(server: RemoteServer, project: str) -> None:
    """List the named versions."""
    found = server.request("GET", f"{server.project_path(project)}/versions")["versions"]
    rows = [(each["version"], each["name"], format_time(each["at"]), each["by"]) for each in found]
    print_table(("Version", "Name", "When", "Who"), rows)


@history.command()
@click.argument("project")
@click.argument("name")
@click.option("--version", type=click.IntRange(1), help="The version to name. Default: the current one.")
@pass_server
def name(server: RemoteServer, project: str, name: str, version: int | None) -> None:
    """Name a version and print its number."""
    body = {"name": name, **({} if version is None else {"version": version})}
    click.echo(server.request("POST", f"{server.project_path(project)}/versions", body)["version"])


@history.command()
@click.argument("project")
@click.argument("name")
@click.argument("new_name")
@pass_server
def rename(server: RemoteServer, project: str, name: str, new_name: str) -> None:
    """Rename a named version."""
    server.request(
        "PATCH",
        f"{server.project_path(project)}/versions/{_find_named_version(server, project, name)['id']}",
        {"name": new_name},
    )


@history.command()
@click.argument("project")
@click.argument("name")
@pass_server
def remove_name(server: RemoteServer, project: str, name: str) -> None:
    """Remove the name of a version. The version itself is kept."""
    server.request(
        "DELETE", f"{server.project_path(project)}/versions/{_find_named_version(server, project, name)['id']}"
    )


@history.command()
@click.argument("project")
@click.argument("start", metavar="FROM")
@click.argument("end", metavar="[TO]", required=False)
@click.option("--json", "as_json", is_flag=True, help="Print JSON, one row per line.")
@pass_server
def diff(server: RemoteServer, project: str, start: str, end: str | None, as_json: bool) -> None:
    """List the rows that differ between two versions.

    TO defaults to the current version.
    """
    query = {"from": _version(server, project, start), "limit": 1000, "after": 0}
    if end is not None:
        query["to"] = _version(server, project, end)
    while True:
        found = server.request("GET", f"{server.project_path(project)}/diff?{urlencode(query)}")
        for row in found["rows"]:
            author = _author(found["commits"][str(row["version"])])
            if as_json:
                click.echo(json.dumps(row))
            elif not row["change"][1].endswith("._updates"):  # the property shows the change of a shared text
                click.echo(f"{_format_change(row['change'])}  ({author}, version {row['version']})")
        if found["next"] is None:
            break
        query |= {"after": found["next"], "to": found["to"]}
    if found["tables_changed"]:
        click.echo(f"version {found['tables_changed']} changed the tables; dropped data is not listed", err=True)


@history.command()
@click.argument("project")
@click.argument("version")
@click.option("--dry-run", is_flag=True, help="Only show what would change.")
@click.option("--partial", is_flag=True, help="Skip rows that the contract or a reference does not allow.")
@pass_server
def rollback(server: RemoteServer, project: str, version: str, dry_run: bool, partial: bool) -> None:
    """Restore all rows of an earlier version.

    VERSION is a number or a name. The rollback is a new commit.
    """
    body = {"to": int(version) if version.isdecimal() else version, "dry_run": dry_run, "partial": partial}
    result = server.request("POST", f"{server.project_path(project)}/rollback", body)
    _print_row_counts(result)
    for error in result["skipped"]:
        click.echo(f"not restored: {error_line(error)}", err=True)
    if result["changed"]:
        click.echo(f"version {result['version']} restores version {result['restored']}; {_undo_hint(project, result)}")


@history.command()
@click.argument("project")
@click.argument("other")
@click.option(
    "--prefer", type=click.Choice(["ours", "theirs"]), help="Which value wins in a conflict: PROJECT's or OTHER's."
)
@click.option("--dry-run", is_flag=True, help="Only show the changes and conflicts.")
@click.option("--tag", help="A label for the history.")
@pass_server
def merge(server: RemoteServer, project: str, other: str, prefer: str | None, dry_run: bool, tag: str | None) -> None:
    """Merge the changes of another project.

    OTHER is a fork of PROJECT, or the project that it was forked from. Changes are merged property by property in one
    new commit. If both sides changed the same property, nothing is written until you choose a side with --prefer. Use
    --dry-run to list all conflicts.
    """
    body = {"from": server.project(other)["id"], "prefer": prefer, "dry_run": dry_run, "tag": tag}
    result = server.request("POST", f"{server.project_path(project)}/merge", body)
    _print_row_counts(result)
    for each in result["conflicts"]:
        click.echo(f"conflict: {error_line(each)}", err=True)
    if (unlisted := result["conflicting"] - len(result["conflicts"])) > 0:
        click.echo(f"{unlisted:,} more conflicts", err=True)
    if result["changed"]:
        click.echo(f"merged as version {result['version']}; {_undo_hint(project, result)}")


@history.command()
@click.argument("project")
@click.option("--before", required=True, metavar="VERSION", help="The oldest version to keep: a number or a name.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@pass_server
def drop(server: RemoteServer, project: str, before: str, yes: bool) -> None:
    """Drop all versions before a version, for good.

    Their values and names are also removed from the backup. The current rows do not change, and forks keep their own
    copies.
    """
    path = server.project_path(project)
    if not yes:
        click.confirm(f"Drop the history of {project} before {before}? This cannot be undone", abort=True, err=True)
    result = server.request("DELETE", f"{path}/history?{urlencode({'before': before})}")
    click.echo(f"the history begins at version {result['first_version']}")


def _undo_hint(project: str, result: dict[str, Any]) -> str:
    return f"undo with: sharelite history rollback {shlex.quote(project)} {result['version'] - 1}"


def _print_row_counts(result: dict[str, Any]) -> None:
    counts = []
    for table, rows in result["rows"].items():
        counts.append(f"{table}: " + ", ".join(f"{count} {kind}" for kind, count in rows.items() if count))
    click.echo("; ".join(counts) or "no differences")


def _author(commit: dict[str, Any]) -> str:
    """Users choose their display names, so the id is always shown."""
    return f"{commit['by_name']} <{commit['by']}>" if commit.get("by_name") else str(commit["by"])


def _title(server: RemoteServer, id: str) -> str:
    """The title of a project, or its id if it is deleted or hidden."""
    try:
        return str(server.project(id)["title"] or id)
    except ServerError as problem:
        if problem.status not in (401, 404):
            raise
        return id


def _find_named_version(server: RemoteServer, project: str, name: str) -> dict[str, Any]:
    for each in server.request("GET", f"{server.project_path(project)}/versions")["versions"]:
        if each["name"] == name:
            return dict(each)
    raise ServerError(f"there is no version named {name!r}; list them with `sharelite history versions`")


def _version(server: RemoteServer, project: str, version: str) -> int:
    return int(version) if version.isdecimal() else int(_find_named_version(server, project, version)["version"])


def _format_change(change: list[Any]) -> str:
    op, table, key, *cells = change
    new, old = [*cells, None][:2]
    row = f"{table} {json.dumps(key, ensure_ascii=False)[1:-1]}"
    if op == "u":
        parts = [f"{name} {_format_value(old[name])} -> {_format_value(value)}" for name, value in new.items()]
        return f"{row}: {', '.join(parts)}"
    return f"{row}: {'deleted' if op == 'd' else 'inserted'}"


def _format_value(value: Any) -> str:
    text = json.dumps(value, ensure_ascii=False)
    return text if len(text) <= 60 else text[:57] + "..."
