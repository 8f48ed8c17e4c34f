"""`sharelite token`: create and explain access tokens, and create the key file that signs them."""

from __future__ import annotations

import asyncio
import base64
import json
import os
import secrets
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from ...access.auth import is_valid_user
from ...access.claims import TokenRefused
from ...access.roles import read_claim, role_text
from ...access.tokens import Grants, Keyring, issue, load_keys
from ...common.names import is_project_id, is_workspace_name
from ..options import Duration, RoleOrRules, parameters_option, role_from_options


@click.command()
@click.option(
    "--key", "path", required=True, type=click.Path(path_type=Path, dir_okay=False), help="The key file of the server."
)
@click.option("--kid", help="The key that signs the token. Required if the file has several.")
@click.option("--create", is_flag=True, help="Create the key file with a new secret if it does not exist.")
@click.option("--explain", metavar="TOKEN", help="Show what this token grants, or why it is refused. - reads stdin.")
@click.option("--user", help="The id of the user. Required to create a token.")
@click.option("--name", help="The name that other users see.")
@click.option("--admin", is_flag=True, help="Make the user an operator, who can do everything in all workspaces.")
@click.option("--workspace", "workspaces", multiple=True, help="Grant the role in this workspace; repeatable.")
@click.option("--project", "projects", multiple=True, help="Grant the role in the project with this id; repeatable.")
@click.option(
    "--role",
    type=RoleOrRules(),
    help="reader, editor, owner, a role of the contract, or rules as JSON or as @FILE. A `member` of a workspace can "
    "only create projects. [default: editor]",
)
@parameters_option
@click.option("--expires", default="8h", type=Duration(), show_default=True, help="How long it is valid: 30m, 8h, 7d.")
def token(
    path: Path,
    kid: str | None,
    create: bool,
    explain: str | None,
    user: str | None,
    name: str | None,
    admin: bool,
    workspaces: tuple[str, ...],
    projects: tuple[str, ...],
    role: str | dict[str, Any] | None,
    parameters: dict[str, Any],
    expires: int,
) -> None:
    """Create an access token for a user and print it, or explain a token.

    \b
    Examples:
      sharelite token --key keys.json --create --user ada --admin
      sharelite token --key keys.json --user bob --name 'Bob Li' --workspace acme --expires 30m
      sharelite token --key keys.json --user eva --project $PLAN --role contractor --set layers=L3
      sharelite token --key keys.json --user gus --project $PLAN --role '{"wall": {"read": true}}'
      sharelite token --key keys.json --explain $TOKEN

    \b
    Without --admin, --workspace and --project, the token opens the projects of which the user is a member.

    \b
    The key file is JSON. Keep it secret. Each key is bound to one algorithm:
      {"audience": "my-app",
       "keys": [{"kid": "main", "alg": "HS256", "secret": "<base64url, 32 bytes or more>"},
                {"kid": "ci", "alg": "EdDSA", "public": "-----BEGIN PUBLIC KEY-----..."},
                {"alg": "RS256", "jwks": "https://login.example/.well-known/jwks.json"}]}
    To sign tokens with an EdDSA key, give "private" instead of "public". audience and issuer are optional.
    An entry can have a "prefix" for its users, which several providers need, and "admin": true if a
    provider's tokens may name operators. The guide "Identity providers" lists all members.
    """
    if explain is not None:
        context = click.get_current_context()
        given = {each for each in context.params if context.get_parameter_source(each) is ParameterSource.COMMANDLINE}
        if given - {"path", "explain"}:
            raise click.UsageError("--explain takes no other option than --key")
        _explain(load_keys(path), sys.stdin.read() if explain == "-" else explain)
        return
    if user is None:
        raise click.UsageError("Missing option '--user'.")
    if create and not path.exists():
        secret = base64.urlsafe_b64encode(secrets.token_bytes(32)).decode()
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w", encoding="utf-8") as file:
            json.dump({"keys": [{"kid": secrets.token_hex(4), "alg": "HS256", "secret": secret}]}, file, indent=2)
            file.write("\n")
        click.echo(f"created {path} with a new secret", err=True)
    keys = {id: key for id, key in load_keys(path).keys.items() if key.signing is not None}
    if kid is None and len(keys) == 1:
        kid = next(iter(keys))
    if kid not in keys:
        raise click.UsageError(f"--kid: choose one of {', '.join(keys) or 'none: no key in this file can sign tokens'}")
    if not is_valid_user(user):
        raise click.UsageError(f"--user: {user!r} is empty, too long or reserved; choose another id")
    if admin and not keys[kid].entry.can_name_operators:
        raise click.UsageError(f'--admin: the key {kid!r} needs "admin": true to name operators')
    click.echo(issue(keys[kid], kid, user, _grants(admin, workspaces, projects, role, parameters), expires, name))


def _explain(keys: Keyring, token: str) -> None:
    try:
        identity, entry, ignored = asyncio.run(keys.verify(token.strip().removeprefix("Bearer ")))
    except TokenRefused as refused:
        raise click.ClickException(f"the token is refused: {refused.reason}") from None
    click.echo(f"verified by: {entry}")
    click.echo(f"user: {identity.user}" + (f" ({identity.name})" if identity.name else ""))
    click.echo(time.strftime("expires: %Y-%m-%d %H:%M:%S UTC", time.gmtime(identity.expires)))
    if identity.admin:
        click.echo("operator: owns all workspaces")
    for kind, grants in (("workspace", identity.workspaces), ("project", identity.projects)):
        for target, role in grants.items():
            click.echo(f"{kind} {target}: {role_text(read_claim(role))}")
    if entry.organizations is not None and not identity.workspaces:
        click.echo(f"no workspace comes from the claim `{entry.organizations.claim}`")
    if not (identity.admin or identity.workspaces or identity.projects):
        click.echo("no grants: the token opens the projects of which the user is a member")
    for reason in ignored:
        click.echo(f"ignored: {reason}")


def _grants(
    admin: bool,
    workspaces: Sequence[str],
    projects: Sequence[str],
    role: str | dict[str, Any] | None,
    parameters: dict[str, Any],
) -> Grants:
    if invalid := next((each for each in workspaces if not is_workspace_name(each)), None):
        raise click.UsageError(f"--workspace: expected 1 to 64 lowercase letters, digits, - and _, got {invalid!r}")
    if invalid := next((each for each in projects if not is_project_id(each)), None):
        raise click.UsageError(f"--project: expected an id, got {invalid!r}; `sharelite projects list` shows the ids")
    if role is not None and not (workspaces or projects):
        raise click.UsageError("--role needs a --workspace or a --project; for access to everything, use --admin")
    if parameters and role is None:
        raise click.UsageError("--set needs a --role that has parameters")
    chosen = "editor" if role is None else role
    role_from_options(chosen, parameters)
    granted = {"role": chosen, **parameters} if parameters or not isinstance(chosen, str) else chosen
    grants = Grants(dict.fromkeys(workspaces, granted), admin=admin)
    if projects:
        if granted == "member":
            raise click.UsageError("--role member applies to workspaces only")
        grants.projects = dict.fromkeys(projects, granted)
    return grants
