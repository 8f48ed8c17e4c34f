"""`sharelite token`: create access tokens and the key file that signs them."""

from __future__ import annotations

import base64
import json
import os
import re
import secrets
from pathlib import Path
from typing import get_args

import click

from ...access.auth import Role, is_valid_edit_right
from ...access.tokens import issue, load_keys

UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}


class Duration(click.ParamType[int]):
    """A duration such as 30m, 8h or 7d, in seconds."""

    name = "span"

    def convert(self, value: str | int, param: click.Parameter | None, context: click.Context | None) -> int:
        if isinstance(value, int):
            return value
        match = re.fullmatch(r"([1-9][0-9]{0,5})([smhd])", value)
        if not match:
            self.fail(f"{value!r} is not a duration; use a format like 30m, 8h or 7d", param, context)
        return int(match[1]) * UNITS[match[2]]


@click.command()
@click.option(
    "--key", "path", required=True, type=click.Path(path_type=Path, dir_okay=False), help="The key file of the server."
)
@click.option("--kid", help="The key that signs the token. Required if the file has several.")
@click.option("--create", is_flag=True, help="Create the key file with a new secret if it does not exist.")
@click.option("--user", required=True, help="The user name in the token.")
@click.option(
    "--project",
    "projects",
    multiple=True,
    default=("*",),
    help="The projects it is valid for: an id, a name or a pattern like 'team-*'.",
)
@click.option("--role", type=click.Choice(get_args(Role)), help="[default: editor, or reader with --edits]")
@click.option("--edits", multiple=True, help="What a reader may edit: a table, a property or their own rows.")
@click.option("--expires", default="8h", type=Duration(), show_default=True, help="How long it is valid: 30m, 8h, 7d.")
def token(
    path: Path,
    kid: str | None,
    create: bool,
    user: str,
    projects: tuple[str, ...],
    role: Role | None,
    edits: tuple[str, ...],
    expires: int,
) -> None:
    """Create an access token for a user and print it.

    \b
    Examples:
      sharelite token --key keys.json --create --user ada --role owner
      sharelite token --key keys.json --user bob --project 'team-*' --expires 30m
      sharelite token --key keys.json --user eva --project plan --edits wall.status --edits comment@author

    \b
    In the last example, Eva can read the plan, change the status of walls, and create, change and delete
    comments whose property `author` is her user name.

    \b
    The key file is JSON. Keep it secret. Each key is bound to one algorithm:
      {"audience": "my-app",
       "keys": [{"kid": "main", "alg": "HS256", "secret": "<base64url, 32 bytes or more>"},
                {"kid": "ci", "alg": "EdDSA", "public": "-----BEGIN PUBLIC KEY-----..."},
                {"alg": "RS256", "jwks": "https://login.example/.well-known/jwks.json"}]}
    To sign tokens with an EdDSA key, give "private" instead of "public". audience and issuer are optional.
    """
    if create and not path.exists():
        secret = base64.urlsafe_b64encode(secrets.token_bytes(32)).decode()
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w", encoding="utf-8") as file:
            json.dump({"keys": [{"kid": secrets.token_hex(4), "alg": "HS256", "secret": secret}]}, file, indent=2)
            file.write("\n")
        click.echo(f"created {path} with a new secret", err=True)
    keys = {name: key for name, key in load_keys(path).keys.items() if key.signing is not None}
    if kid is None and len(keys) == 1:
        kid = next(iter(keys))
    if kid not in keys:
        raise click.UsageError(f"--kid: choose one of {', '.join(keys) or 'none: no key in this file can sign tokens'}")
    if edits and role not in (None, "reader"):
        raise click.UsageError(f"--edits applies to readers only; the role {role} can edit everything")
    if invalid := next((edit for edit in edits if not is_valid_edit_right(edit)), None):
        raise click.UsageError(f"--edits: expected a form like wall, wall.status or comment@author, got {invalid!r}")
    granted: Role = role or ("reader" if edits else "editor")
    click.echo(issue(keys[kid], kid, user, {project: granted for project in projects}, expires, edits))
