"""`sharelite contract`: check contract files, and exchange them with a server."""

from __future__ import annotations

import json
import os
import shlex
from pathlib import Path
from typing import Any
from urllib.parse import quote

import click

from ...common.errors import ContractInvalid
from ...common.model import BUILT_IN_ROLES
from ...common.names import CUSTOM_ROLE
from ...common.sql_syntax import quoted
from ...schema.contract import Contract
from ...schema.contract_errors import ContractErrors
from ...schema.contract_files import SUFFIX, read
from ...schema.roles.role_rules import RoleRules, read_role
from ...schema.roles.role_warnings import role_warnings
from ..command_failed import CommandFailed
from ..options import RoleOrRules
from ..remote_server import (
    DEFAULT_URL,
    RemoteServer,
    ServerError,
    error_line,
    pass_server,
    project_argument,
    project_label,
    server_options,
)
from ..role_table import COLUMNS, role_rows, role_summary
from ..text_table import print_table

FILE = click.Path(exists=True, dir_okay=False, path_type=Path)


@click.group()
@server_options
@click.pass_context
def contract(context: click.Context, url: str, token: str | None) -> None:
    """Check contract files, and exchange them with a server, which upgrades the projects that use them.

    \b
    Examples:
      sharelite contract check contracts/*.schema.json
      sharelite contract check contracts/site.schema.json --role contractor
      sharelite contract infer places.db -o contracts/places.schema.json
      sharelite contract push contracts/todo.schema.json --dry-run
      sharelite contract push contracts/todo.schema.json
    """
    context.obj = context.with_resource(RemoteServer(url, token))


@contract.command()
@click.argument("files", nargs=-1, required=True, type=FILE)
@click.option(
    "--role",
    type=RoleOrRules(),
    help="Show what this role sees and writes: a role of the contract, or rules as JSON or as @FILE.",
)
def check(files: tuple[Path, ...], role: str | dict[str, Any] | None) -> None:
    """Validate contract files, and list the tables and roles they define.

    Without --role, it also warns about rules that are valid, but slow or likely to reject edits. Warnings do not
    change the exit status.
    """
    failures = 0
    for file in files:
        try:
            found = read(file)
            rules = None if role is None else _rules_of(found, role, file)
        except ContractInvalid as invalid:
            click.echo(str(invalid), err=True)
            failures += 1
            continue
        click.echo(f"{file}: {found.hash}")
        if rules is None:
            _print_outline(found, file)
        else:
            click.echo(f"role {role if isinstance(role, str) else CUSTOM_ROLE}: {role_summary(rules)}")
            print_table(COLUMNS, role_rows(found, rules))
    if failures:
        raise click.exceptions.Exit(1)


def _rules_of(found: Contract, role: str | dict[str, Any], file: Path) -> RoleRules:
    """Raises ContractInvalid for rules that do not fit, and CommandFailed for an unknown name."""
    if isinstance(role, str) and role in found.roles:
        return found.roles[role]
    if isinstance(role, str) and role not in BUILT_IN_ROLES:
        raise CommandFailed(f"{file} has no role {role!r}; choose one of {', '.join([*BUILT_IN_ROLES, *found.roles])}")
    given = {"*": {"read": True, "write": role != "reader"}} if isinstance(role, str) else role
    errors = ContractErrors()
    rules = read_role(given, found.tables, "/role", errors)
    errors.raise_if_any()
    return rules


def _print_outline(found: Contract, file: Path) -> None:
    for table in found.tables.values():
        kind = "single row" if table.singleton else f"key {', '.join(table.key)}"
        click.echo(f"  {table.name}: {len(table.columns)} columns, {kind}")
    for name, rules in found.roles.items():
        click.echo(f"  role {name}: {role_summary(rules)}")
    for warning in role_warnings(found):
        click.echo(f"warning: {file}: {warning.pointer}: {warning.message}", err=True)


@contract.command()
@click.argument("file", type=FILE)
@click.option("--name", help="The name of the contract on the server. Default: the file name.")
@click.option("--dry-run", is_flag=True, help="Only show what would happen.")
@click.option("--yes", is_flag=True, help="Upgrade every project that can be upgraded, even if values are lost.")
@click.option("--json", "as_json", is_flag=True, help="Print the plan as JSON; `pushed` says if it was carried out.")
@pass_server
def push(server: RemoteServer, file: Path, name: str | None, dry_run: bool, yes: bool, as_json: bool) -> None:
    """Upload a contract to the server and upgrade the projects that use it.

    If a project would lose values, or has rows that the new contract does not allow, the command shows them and changes
    nothing. Its exit status is then 1. With --yes, it is 1 if a project could not be upgraded. The same applies to the
    projects of a shard that is unavailable.

    A project that is not upgraded also keeps the rules of its roles. The command names it if those may allow more.
    """
    found = read(file)
    path = f"/v1/contracts/{quote(name or found.name, safe='')}"
    plan = server.request("PUT", f"{path}?dry_run=true", found.document, None)
    is_safe = "missing" not in plan and not any(each["problem"] or each["losses"] for each in plan["projects"])
    needs_decision = not is_safe and not yes
    is_done = not dry_run and not needs_decision
    done = _push(server, f"{path}?lose_data={str(yes).lower()}", found.document) if is_done else plan
    invalid = [each for each in done["projects"] if each["problem"]]
    succeeded = {each["id"] for each in done["projects"] if not each["problem"]}
    valid = [each for each in plan["projects"] if each["summary"] and each["id"] in succeeded]
    lossy = [each for each in valid if each["losses"]]
    changed = [each for each in valid if not each["losses"]]
    if as_json:
        click.echo(json.dumps({**done, "pushed": is_done}, indent=2, ensure_ascii=False))
    else:
        click.echo(f"{plan['name']}: version {plan['version']}")
        for line in dict.fromkeys(line for each in plan["projects"] for line in each["summary"]):
            click.echo(f"  {line}")
        _print_projects("upgraded" if is_done else "can be upgraded", changed)
        if plan["projects"] and not (valid or invalid or "missing" in done):
            click.echo("All projects have this contract already.")
        _print_projects("upgraded, with losses" if is_done else "would lose values", lossy, is_done)
        _print_projects(
            "not upgraded, because of invalid rows" if is_done else "with rows that the contract forbids", invalid
        )
        _print_looser_rules([each for each in done["projects"] if each["looser_roles"]])
    if "error" in done:
        raise CommandFailed(done["error"]["message"])
    if "missing" in done:
        what = "Push again when all are available, or add --yes to upgrade the others now"
        raise CommandFailed(f"not all projects were checked: {done['missing']['message']}. Nothing was changed. {what}")
    if needs_decision and not as_json:
        options = [] if server.url == os.environ.get("SHARELITE_URL", DEFAULT_URL) else ["--url", server.url]
        command = ["sharelite", "contract", *options, "push", str(file), *(["--name", name] if name else []), "--yes"]
        click.echo("Nothing was changed." + (" Correct the rows, then push again." if invalid else ""))
        if valid:
            what = "upgrade the projects with valid rows" if invalid else "go on"
            click.echo(f"To {what}{' and lose these values' if lossy else ''}:\n  {shlex.join(command)}")
    if needs_decision or invalid:
        raise click.exceptions.Exit(1)


def _push(server: RemoteServer, path: str, document: dict[str, Any]) -> dict[str, Any]:
    """The report of a push, also of one that has missed a shard."""
    try:
        return dict(server.request("PUT", path, document, None))
    except ServerError as problem:
        if "missing" not in problem.body:
            raise
        return problem.body


def _print_looser_rules(projects: list[dict[str, Any]]) -> None:
    if projects:
        subject = "1 project still has" if len(projects) == 1 else f"{len(projects):,} projects still have"
        click.echo(f"{subject} older rules, which may allow more until the upgrade:")
    for project in projects:
        click.echo(f"  {project_label(project)}: {', '.join(project['looser_roles'])}")


def _print_projects(what: str, projects: list[dict[str, Any]], is_lost: bool = False) -> None:
    if projects:
        click.echo(f"{len(projects):,} project{'s' * (len(projects) > 1)} {what}:")
    for project in projects:
        click.echo(f"  {project_label(project)}")
        reasons = [project["problem"]] if project["problem"] and not project["errors"] else []
        for line in [*project["losses"], *reasons]:
            click.echo(f"    {line}")
        for each in [*project["lost"], *project["errors"]]:
            click.echo(f"      {error_line(each)}")
        if is_lost:
            for table in dict.fromkeys(each["table"] for each in project["lost"]):
                command = ["sharelite", "sql", project_argument(project), "--at", str(project["version"])]
                click.echo(f"    To read them again: {shlex.join([*command, f'SELECT * FROM {quoted(table)}'])}")


@contract.command()
@click.argument("name")
@click.option(
    "--output", "-o", type=click.Path(dir_okay=False, path_type=Path), help=f"The output file. Default: NAME{SUFFIX}."
)
@pass_server
def pull(server: RemoteServer, name: str, output: Path | None) -> None:
    """Download a contract from the server to a file, as one document."""
    response = server.request("GET", f"/v1/contracts/{quote(name, safe='')}")
    target = output or Path(f"{Path(name).name}{SUFFIX}")
    target.write_text(json.dumps(response["document"], indent=2, ensure_ascii=False) + "\n", encoding="utf-8")
    click.echo(f"{target}: {name} version {response['version']}")


@contract.command()
@click.argument("file", type=FILE)
@click.option(
    "--output", "-o", type=click.Path(dir_okay=False, path_type=Path), help="The output file. Default: standard output."
)
def infer(file: Path, output: Path | None) -> None:
    """Infer a contract from a SQLite file, as `sharelite import` does. Parts of the file that cannot be imported are
    listed on stderr."""
    from ...transfer.transfer_worker import infer as infer_contract

    found = infer_contract(file)
    text = json.dumps(found.contract, indent=2, ensure_ascii=False) + "\n"
    if output is None:
        click.echo(text, nl=False)
    else:
        output.write_text(text, encoding="utf-8")
    for each in found.skipped:
        click.echo(f"{each.kind} {each.name}: {each.reason}", err=True)
