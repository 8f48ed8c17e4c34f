"""The HTTP client of the commands that talk to a running server, and their options."""

from __future__ import annotations

import ssl
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, NamedTuple
from urllib.parse import quote, urlencode

import click
import httpx

from ..common.names import DEFAULT_WORKSPACE, is_project_id, split_project_name, valid_workspace_name
from .command_failed import CommandFailed

DEFAULT_URL = "http://127.0.0.1:8080"
#: The nginx setting of docs/operating.md, large enough for the largest mutation.
NGINX_LIMIT = "client_max_body_size 32m"
#: Retries of a request, and the delay before the first one, which grows with each.
RETRIES = 6
RETRY_SECONDS = 1.0
MOVE_RETRY_SECONDS = 0.25
#: The largest page of a list.
PAGE_SIZE = 200


class ServerError(CommandFailed):
    """An error response of a server, or a failed connection, which has no `status`. `body`: its JSON object."""

    def __init__(self, message: str, status: int | None = None, body: dict[str, Any] | None = None) -> None:
        self.message = message
        self.status = status
        self.body = body or {}


class Download(NamedTuple):
    """A response that is still being received."""

    headers: Mapping[str, str]
    pieces: Callable[[], Iterator[bytes]]


class RemoteServer:
    """HTTP client of a running server."""

    def __init__(self, url: str, token: str | None) -> None:
        """Raises ServerError for an invalid address."""
        self.url = url
        self.token = token
        #: Why the pages that were read may lack items.
        self._gaps: list[str] = []
        headers = {"authorization": f"Bearer {token}"} if token else {}
        if not url.startswith(("http://", "https://")):
            raise ServerError(f"--url {url}: not a server address; expected a URL like {DEFAULT_URL}")
        try:
            # Loading the certificates takes 80 ms. A context without any trusts no server.
            verify = url.startswith("https://") or ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            self._client = httpx.Client(base_url=url.rstrip("/"), headers=headers, timeout=60.0, verify=verify)
        except (httpx.InvalidURL, ValueError) as problem:
            raise ServerError(f"--url {url}: not a server address: {problem}") from None

    def __enter__(self) -> RemoteServer:
        return self

    def __exit__(self, *_: object) -> None:
        self._client.close()

    def _send(self, method: str, path: str, **options: Any) -> httpx.Response:
        """Send a request, and again while its slot is moving. Raises ServerError if there is no response."""
        try:
            for attempt in range(1, RETRIES + 1):
                response = self._client.request(method, path, **options)
                if not _is_wrong_shard(response):
                    return response
                time.sleep(MOVE_RETRY_SECONDS * attempt)
            return self._client.request(method, path, **options)
        except httpx.HTTPError as problem:
            raise ServerError(
                f"{self._client.base_url}: {problem}; is the server running? Start it with `sharelite serve`"
            ) from None

    def request(self, method: str, path: str, body: Any = None, seconds: float | None = 60.0) -> Any:
        """Send a request, with a body of bytes or JSON, and return the JSON of the response. `seconds`: timeout; None
        waits indefinitely. Raises ServerError."""
        if isinstance(body, bytes):
            headers = {"content-type": "application/octet-stream"}
            response = self._send(method, path, content=body, headers=headers, timeout=seconds)
        else:
            response = self._send(method, path, json=body, timeout=seconds)
        if response.is_error:
            raise ServerError(_error_text(response), response.status_code, _json_body(response))
        return response.json() if response.content else None

    def push(self, project: str, body: dict[str, Any]) -> tuple[int, dict[str, Any]]:
        """Send a mutation with an id, retrying until it is answered. Returns status and body. Raises ServerError."""
        connection_error = rejection = ""
        for attempt in range(RETRIES + 1):
            try:
                response = self._client.post(f"/v1/projects/{project}/mutations", json=body)
            except httpx.HTTPError as problem:
                connection_error = f"{self._client.base_url}: {problem}. The changes sent last may have been written. "
            else:
                is_final = response.status_code not in (429, 503) and not _is_wrong_shard(response)
                if is_final:
                    content = _json_body(response)
                    if not connection_error or "version" in content:  # other errors are not about the mutation
                        return response.status_code, content
                rejection = _error_text(response)
                if is_final:
                    break
            time.sleep(RETRY_SECONDS * (attempt + 1) if attempt < RETRIES else 0)
        raise ServerError((connection_error + rejection).strip())

    def sql(self, project: str, statement: str) -> tuple[int, dict[str, Any]]:
        """Run one statement. Returns status and body. Raises ServerError."""
        response = self._send("POST", f"/v1/projects/{project}/sql", json={"statements": [statement]})
        return response.status_code, _json_body(response)

    @contextmanager
    def stream(self, path: str) -> Iterator[Download]:
        """Stream a response. Raises ServerError, also if the connection breaks off."""
        try:
            with self._client.stream("GET", path, timeout=600.0) as response:
                if response.is_error:
                    response.read()
                    raise ServerError(_error_text(response))
                yield Download(response.headers, response.iter_bytes)
        except httpx.HTTPError as problem:
            raise ServerError(f"{self._client.base_url}: {problem or type(problem).__name__}") from None

    def pages(self, path: str, member: str, **query: str) -> Iterator[dict[str, Any]]:
        """The items in `member` of all pages of a list. Waits when it reaches the rate limit. Raises ServerError."""
        parameters = {**query, "limit": str(PAGE_SIZE)}
        refusals = 0
        while True:
            response = self._send("GET", path, params=parameters)
            if response.status_code == httpx.codes.TOO_MANY_REQUESTS and refusals < RETRIES:
                refusals += 1
                seconds = response.headers.get("retry-after", "")
                time.sleep(int(seconds) if seconds.isdecimal() else RETRY_SECONDS * refusals)
                continue
            if response.is_error:
                raise ServerError(_error_text(response), response.status_code)
            page = _json_body(response)
            if "missing" in page and page["missing"]["message"] not in self._gaps:
                self._gaps.append(page["missing"]["message"])
            yield from page[member]
            if page["next"] is None:
                return
            parameters["after"] = page["next"]
            refusals = 0

    def require_complete_lists(self) -> None:
        """Call this after printing a list. Raises ServerError if a page has lacked the items of a shard."""
        if gaps := "; ".join(self._gaps):
            self._gaps.clear()
            raise ServerError(f"the list may be incomplete: {gaps}")

    def projects(self, workspace: str | None = None, **query: str) -> Iterator[dict[str, Any]]:
        """The user's projects in one workspace, or in all. Raises ServerError."""
        return self.pages(f"{'/v1' if workspace is None else workspace_path(workspace)}/projects", "projects", **query)

    def project(self, project: str, workspace: str = DEFAULT_WORKSPACE) -> dict[str, Any]:
        """The project with this id, `workspace/name`, or name in `workspace`. Raises ServerError and BadRequest."""
        if is_project_id(project):
            return dict(self.request("GET", f"/v1/projects/{project}"))
        workspace, name = split_project_name(project, workspace)
        try:
            found = self.request("GET", f"{workspace_path(workspace)}/projects?{urlencode({'name': name})}")["projects"]
        except ServerError as problem:
            if problem.status == httpx.codes.FORBIDDEN or (
                problem.status == httpx.codes.UNAUTHORIZED and not self.token
            ):
                why = "finding a project by name needs a user's token; with a link or without a token, use its id"
                raise ServerError(f"{problem}: {why}", problem.status) from None
            raise
        if not found:
            raise ServerError(
                f"there is no project {name!r} in the workspace {workspace!r}; use an id or WORKSPACE/NAME from "
                "`sharelite projects list`"
            )
        return dict(found[0])

    def project_path(self, project: str) -> str:
        """The path of a project's routes. Raises as `project`."""
        return f"/v1/projects/{project if is_project_id(project) else self.project(project)['id']}"


def workspace_path(workspace: str) -> str:
    """The path of a workspace's routes. Raises BadRequest."""
    return f"/v1/workspaces/{valid_workspace_name(workspace)}"


def member_path(user: str) -> str:
    """The path of a member, below that of a project or workspace."""
    return f"/members/{path_segment(user)}"


def path_segment(text: str) -> str:
    """Escape text for a path. That includes dots: `DELETE .../members/..` would delete the project."""
    if not text:
        raise click.UsageError("an argument is empty")
    return quote(text, safe="").replace(".", "%2E")


def project_argument(project: Mapping[str, Any]) -> str:
    """How commands refer to a project: `Plan`, `acme/Plan`, or its id if it has no name."""
    if project["name"] is None:
        return str(project["id"])
    return (
        str(project["name"])
        if project["workspace"] == DEFAULT_WORKSPACE
        else f"{project['workspace']}/{project['name']}"
    )


def project_label(project: Mapping[str, Any]) -> str:
    """A project in a message: its title, and how commands refer to it."""
    argument = project_argument(project)
    return argument if project["title"] in ("", project["name"]) else f"{project['title']} ({argument})"


def _is_wrong_shard(response: httpx.Response) -> bool:
    """Whether a shard has refused a request without any effect. A host name that is not allowed also gives 421."""
    return response.status_code == httpx.codes.MISDIRECTED_REQUEST and "retry-after" in response.headers


def _json_body(response: httpx.Response) -> dict[str, Any]:
    """The JSON of a response. Raises ServerError if it has none, because it comes from a proxy."""
    try:
        decoded: dict[str, Any] = response.json()
        return decoded
    except ValueError:
        raise ServerError(_error_text(response), response.status_code) from None


def error_line(error: Mapping[str, Any]) -> str:
    """A validation error with its table, key and JSON pointer."""
    row = " ".join([error.get("table") or "", *map(str, error.get("key") or ())]).strip()
    return f"{row + (error.get('pointer') or '') or '/'}: {error['message']}"


def _error_text(response: httpx.Response) -> str:
    """The message of an error response, and its validation errors."""
    try:
        error = response.json()["error"]
        lines = [line for line in map(error_line, error["errors"]) if line != error["message"]]
        if response.status_code == httpx.codes.UNAUTHORIZED and "authorization" not in response.request.headers:
            lines.append("Set SHARELITE_TOKEN or --token. `sharelite token` creates one.")
        return "\n  ".join([error["message"], *lines])
    except (ValueError, KeyError, TypeError):
        if response.status_code == httpx.codes.REQUEST_ENTITY_TOO_LARGE:  # the server's own 413 has a JSON body
            size = len(response.request.content)
            return f"a proxy rejected a request of {size:,} bytes: raise its limit (nginx: {NGINX_LIMIT})"
        return f"{response.request.url}: HTTP status {response.status_code} without an explanation"


def server_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options `--url` and `--token` to a command."""
    url = click.option(
        "--url",
        "--server",
        "url",
        default=DEFAULT_URL,
        envvar="SHARELITE_URL",
        show_default=True,
        show_envvar=True,
        help="The address of the server.",
    )
    token = click.option(
        "--token",
        envvar="SHARELITE_TOKEN",
        show_envvar=True,
        help="Your access token. Prefer the environment variable.",
    )
    return url(token(command))


def shard_option(command: Callable[..., None]) -> Callable[..., None]:
    """Add the option `--shard` to a command that concerns one shard. Pass its value to `on_shard`."""
    text = "The number of the shard, if --url is a router."
    return click.option("--shard", type=click.IntRange(0, 255), help=text)(command)


def on_shard(path: str, shard: int | None) -> str:
    return path if shard is None else f"{path}?shard={shard}"


def pass_server(command: Callable[..., None]) -> Callable[..., None]:
    """Pass the group's RemoteServer to a subcommand, which accepts `--url` and `--token` as well."""
    url = click.option(
        "--url", "--server", "url", expose_value=False, callback=_override_server, help="The address of the server."
    )
    token = click.option("--token", expose_value=False, callback=_override_server, help="Your access token.")
    return url(token(click.pass_obj(command)))


def _override_server(context: click.Context, option: click.Parameter, value: str | None) -> None:
    if value is not None:
        before: RemoteServer = context.obj
        url, token = (value, before.token) if option.name == "url" else (before.url, value)
        context.obj = context.with_resource(RemoteServer(url, token))
