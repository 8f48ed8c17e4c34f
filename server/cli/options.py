"""Options that several commands share."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import wraps
from pathlib import Path
from typing import Any, NamedTuple

import click
import msgspec

from ..access.roles import granted_role
from ..common.errors import ShareliteError
from ..common.model import GrantedRole
from ..common.names import DEFAULT_WORKSPACE, split_project_name
from .command_failed import CommandFailed

UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
#: In the message of the server, which does not know the options of commands.
MISSING_PARAMETER = re.compile(r"/parameters/(\w+): the role \S+ needs this parameter")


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


class JsonObject(click.ParamType[dict[str, Any]]):
    name = "json"

    def convert(
        self, value: str | dict[str, Any], param: click.Parameter | None, context: click.Context | None
    ) -> dict[str, Any]:
        if isinstance(value, dict):
            return value
        try:
            return msgspec.json.decode(value, type=dict[str, Any])
        except msgspec.DecodeError as problem:
            self.fail(f"""{problem}; give a JSON object such as '{{"tags": ["draft"]}}'""", param, context)


class RoleOrRules(click.ParamType[str | dict[str, Any]]):
    """The name of a role, or its rules as JSON or as `@file`."""

    name = "role"

    def convert(
        self, value: str | dict[str, Any], param: click.Parameter | None, context: click.Context | None
    ) -> str | dict[str, Any]:
        if isinstance(value, dict) or not value.lstrip().startswith(("{", "@")):
            return value
        try:
            text = Path(value[1:]).read_bytes() if value.startswith("@") else value
            return msgspec.json.decode(text, type=dict[str, Any])
        except OSError as problem:
            self.fail(f"cannot read {value[1:]}: {problem.strerror}", param, context)
        except msgspec.DecodeError as problem:
            self.fail(f"""{problem}; give rules such as '{{"*": {{"read": true}}}}'""", param, context)


def parameters_option(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add `--set NAME=VALUE`. The command gets the values by name as `parameters`."""

    @wraps(command)
    def with_hint(*args: Any, **kwargs: Any) -> Any:
        try:
            return command(*args, **kwargs)
        except ShareliteError as problem:
            if not (names := dict.fromkeys(MISSING_PARAMETER.findall(str(problem)))):
                raise
            raise CommandFailed(f"{problem}\nAdd {' '.join(f'--set {name}=VALUE' for name in names)}") from None

    return click.option(
        "--set",
        "parameters",
        multiple=True,
        metavar="NAME=VALUE",
        callback=_read_parameters,
        help="A parameter of the role. Repeat a NAME to make a list: --set layers=L3 --set layers=L4. A VALUE is text, "
        """unless it is JSON: floor=3, done=true, 'layers=[]', 'x={"min": 0, "max": 9}', or the text 'code="3"'.""",
    )(with_hint)


def _read_parameters(context: click.Context, param: click.Parameter, settings: Sequence[str]) -> dict[str, Any]:
    parameters: dict[str, Any] = {}
    for setting in settings:
        name, equals, text = setting.partition("=")
        if not equals or not name.isidentifier():
            raise click.BadParameter(f"expected NAME=VALUE, such as layers=L3, got {setting!r}")
        try:
            value = msgspec.json.decode(text)
        except msgspec.DecodeError:
            if text.startswith(("[", "{", '"')):
                advice = "put single quotes around the whole setting, and double quotes around each text"
                raise click.BadParameter(f"the value of {name} is not valid JSON; {advice}") from None
            value = text
        parameters[name] = [*_as_list(parameters[name]), *_as_list(value)] if name in parameters else value
    return parameters


def _as_list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


def role_from_options(role: str | dict[str, Any], parameters: dict[str, Any]) -> GrantedRole:
    """The values of `--role` and `--set`, with their form checked. Raises click.UsageError."""
    try:
        return granted_role(role, parameters)
    except ValueError as problem:
        raise click.UsageError(str(problem)) from None


class ProjectOptions(NamedTuple):
    """The values of `project_options`, and the name of the new project, which may be `workspace/name`."""

    name: str | None
    workspace: str | None
    title: str | None
    meta: dict[str, Any] | None
    public: bool
    public_role: str | None

    def request(self, default: str = DEFAULT_WORKSPACE) -> tuple[str, dict[str, Any]]:
        """The workspace, or `default` if none was given, and the members of the request that describe the project."""
        workspace = self.workspace or default
        name = None
        if self.name is not None:
            workspace, name = split_project_name(self.name, workspace)
        if self.workspace not in (None, workspace):
            raise click.UsageError(f"the name {self.name!r} and --workspace {self.workspace} disagree; omit one")
        public = public_from_options(self.public or None, self.public_role) or False
        return workspace, {"name": name, "title": self.title or "", "meta": self.meta or {}, "public": public}


def project_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that describe a new project to a command."""
    title = click.option("--title", help="The title that users see: any text. Default: the name.")
    workspace = click.option("--workspace", help="The workspace of the new project, unless its name has one.")
    meta = click.option("--meta", type=JsonObject(), help="Your own data about the project, such as tags.")
    public = click.option("--public", is_flag=True, help="Let anyone who knows its id read the project.")
    return title(workspace(meta(public(public_role_option(command)))))


def public_role_option(command: Callable[..., Any]) -> Callable[..., Any]:
    text = "Give anyone who knows its id this role of the contract. It must have no parameters."
    return click.option("--public-role", metavar="ROLE", help=text)(command)


def public_from_options(is_public: bool | None, role: str | None) -> bool | str | None:
    """The value of `public` in a request; None if neither option was given."""
    if role is not None and is_public is not None:
        raise click.UsageError(f"give either --public-role or --{'public' if is_public else 'private'}")
    return is_public if role is None else role
