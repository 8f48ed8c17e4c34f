"""Connects to any node that answers, reconnects after failures, and repeats requests that are safe to repeat."""

from __future__ import annotations

import json
import os
import secrets
import time
from collections.abc import Callable, Iterator
from itertools import chain
from typing import Any, TypeVar
from urllib.error import HTTPError, URLError
from urllib.parse import urlencode
from urllib.request import Request, urlopen

from ..common.names import DEFAULT_WORKSPACE, is_project_id, is_workspace_name, split_project_name
from .exceptions import ConnectionLost, DatabaseError, OutcomeUnknown, ProgrammingError, error_from_answer, untrusted
from .project_url import ProjectUrl
from .sql_socket import SocketLost, SqlSocket

T = TypeVar("T")
#: Error codes after which a request is retried. NOT_PROCESSED_CODES: the server did nothing, so a retry is always safe.
#: TRANSIENT_CODES adds `unknown`, after which only requests that have one effect however often they run can be retried.
NOT_PROCESSED_CODES = frozenset({"unavailable", "rate_limited"})
TRANSIENT_CODES = NOT_PROCESSED_CODES | {"unknown"}
MIN_RETRY_SECONDS = 0.02
MAX_RETRY_SECONDS = 0.5


#: Returns the current token. Called for every new connection, and when the server reports that a token has expired.
Renew = Callable[[], str]


class FailoverConnection:
    """Manages at most one open websocket. Callers hold a lock. `timeout`: seconds of retries after a request failed."""

    def __init__(self, address: ProjectUrl, timeout: float, cached_statements: int, renew: Renew | None = None) -> None:
        self.address = address
        self.timeout = timeout
        self._cached_statements = cached_statements
        self._renew = renew
        self._hosts = list(address.hosts)
        self._project: str | None = None
        #: The workspace of the project, once it has been connected.
        self.workspace = DEFAULT_WORKSPACE
        self._socket: SqlSocket | None = None
        #: Whether `shut_down` was called.
        self._ended = False
        #: The newest version seen. Later reads never return an older one.
        self.version = 0
        #: The id of the last write: a random sender id and a counter.
        self.sender = secrets.token_hex(16)
        self.count = 0
        #: The log epoch that `version` belongs to. It changes when the project is restored.
        self._epoch: str | None = None
        self._pid = os.getpid()
        #: After a fork, the parent's websocket. Keep a reference: closing it here would end the parent's connection.
        self._parent_socket: SqlSocket | None = None

    def detect_fork(self) -> bool:
        """Detect a fork and return whether there was one since the last call.

        The child gets a new websocket and sender id: sharing them would mix up answers and use write ids twice.
        """
        if os.getpid() == self._pid:
            return False
        self._pid = os.getpid()
        self._parent_socket = self._socket
        self._socket = None
        self.sender = secrets.token_hex(16)
        self.count = 0
        return True

    @property
    def socket(self) -> SqlSocket | None:
        """The open websocket; None if there is none. Does not connect."""
        return self._socket if self._socket is not None and self._socket.alive else None

    def run_once(self, attempt: Callable[[SqlSocket], T]) -> T:
        """Run a request that must not take effect twice: retry it only if nothing happened.

        Raises the errors of `retry`, and OutcomeUnknown if the connection broke.
        """

        def attempt_once(socket: SqlSocket) -> T:
            try:
                return attempt(socket)
            except SocketLost as lost:
                raise OutcomeUnknown(f"the connection broke: {lost}", "unknown") from lost

        return self.retry(attempt_once, retry_codes=NOT_PROCESSED_CODES)

    def retry(
        self, attempt: Callable[[SqlSocket], T], writes: bool = False, retry_codes: frozenset[str] = TRANSIENT_CODES
    ) -> T:
        """Run an idempotent request. If it fails, retry it until the timeout.

        Raises ConnectionLost if no node answers in time, OutcomeUnknown if a write may have taken effect, and the
        errors of `error_from_answer`.
        """
        failure: str | None = None
        last_error: DatabaseError | None = None
        renewed = self._renew is None
        # The time limit starts with the first failure: it can take longer to notice that a host has lost its power.
        for _ in chain((self.timeout,), self._attempts()):
            try:
                return attempt(self.ensure_connected())
            except SocketLost as lost:
                failure = f"the connection broke: {lost}"
                self._hosts.append(self._hosts.pop(0))
            except ConnectionLost as lost:
                failure = failure and f"{failure}; {lost}"
                last_error = lost
                break
            except DatabaseError as problem:
                if problem.code == "unauthenticated" and not renewed:
                    renewed = True
                    self.close()
                    continue
                if problem.code not in retry_codes:
                    if writes and failure is not None and problem.version is None:  # not the recorded outcome
                        raise OutcomeUnknown(f"{failure}; {problem}", "unknown") from problem
                    raise
                failure = str(problem) if problem.code == "unknown" else failure
                last_error = problem
        if writes and failure is not None:
            raise OutcomeUnknown(failure, "unknown")
        raise last_error or ConnectionLost(failure or "", "unavailable")

    def ensure_connected(self) -> SqlSocket:
        """The open websocket; connects if there is none.

        Raises ConnectionLost if no node answers in time or after `shut_down`, and the errors of `error_from_answer`.
        """
        if self.socket is not None:
            return self.socket
        reasons: list[str] = []
        for remaining in self._attempts():
            self._check_open()
            reasons = []
            for host in list(self._hosts):
                try:
                    self._socket = self._open(host, max(0.5, remaining / len(self._hosts)))
                    self._check_open()
                    return self._socket
                except SocketLost as lost:
                    reasons.append(f"{host}: {lost}")
                    self._hosts.append(self._hosts.pop(0))
        raise ConnectionLost(f"no server answers within {self.timeout:g} s ({'; '.join(reasons)})", "unavailable")

    def contract(self) -> Any:
        """The answer of `GET .../contract`. Raises the errors of `retry`."""

        def ask(socket: SqlSocket) -> Any:
            path = f"/v1/projects/{self._project}/contract"
            return fetch_json(self._current_address(), socket.host, path, self.timeout)

        return self.retry(ask)

    def for_project(self, project: str) -> FailoverConnection:
        """A connection to another project on the same nodes."""
        return FailoverConnection(
            self.address._replace(project=project), self.timeout, self._cached_statements, self._renew
        )

    def create(self, name: str) -> str:
        """Create a project whose tables are defined by SQL, and return its id. A name without a slash is in the
        workspace of this project. Raises the errors of `run_once`."""
        workspace, name = split_project_name(name, self.workspace)
        path = _projects_path(workspace)
        project = self.run_once(
            lambda socket: fetch_json(self._current_address(), socket.host, path, self.timeout, {"name": name})
        )
        return str(project["id"])

    def close(self) -> None:
        """Close the websocket. The next request opens another one."""
        if self._socket is not None:
            self._socket.close()

    def shut_down(self) -> None:
        """Close permanently. Thread-safe: requests of other threads fail and are not retried."""
        self._ended = True
        self.close()

    def _check_open(self) -> None:
        """Raises ConnectionLost after `shut_down`, which another thread may call during connecting."""
        if self._ended:
            self.close()
            raise ConnectionLost("the connection was closed", "closed")

    def _open(self, host: str, seconds: float) -> SqlSocket:
        address = self._current_address()
        if self._project is None:
            self._project = project_id(address, host, seconds)
        url = address.sql(host, self._project)
        context = address.context()
        socket = SqlSocket(host, url, address.token, seconds, self._cached_statements, context)
        self.workspace = socket.welcome["workspace"]
        if socket.welcome["epoch"] != self._epoch:  # versions from before a restore are not comparable
            self._epoch = socket.welcome["epoch"]
            self.version = 0
        return socket

    def _current_address(self) -> ProjectUrl:
        return self.address if self._renew is None else self.address._replace(token=self._renew())

    def _attempts(self) -> Iterator[float]:
        """Yield the remaining seconds before each attempt. Always allows one; pauses grow between the others."""
        end = time.monotonic() + self.timeout
        pause = MIN_RETRY_SECONDS
        yield self.timeout
        while (remaining := end - time.monotonic()) > 0:
            time.sleep(min(pause, remaining))
            pause = min(2 * pause, MAX_RETRY_SECONDS)
            yield max(0.0, end - time.monotonic())


def qualified_name(project: str, workspace: str = DEFAULT_WORKSPACE) -> str:
    """An id as it is, and a name as `workspace/name`."""
    return project if is_project_id(project) else "/".join(split_project_name(project, workspace))


def project_id(address: ProjectUrl, host: str, seconds: float) -> str:
    """The id of the project in an address. Only a name needs a request, which links and anonymous users cannot make.

    Raises SocketLost, ProgrammingError if there is no such name, and the errors of `error_from_answer`.
    """
    if is_project_id(address.project):
        return address.project
    workspace, name = split_project_name(address.project)
    try:
        found = fetch_json(address, host, f"{_projects_path(workspace)}?{urlencode({'name': name})}", seconds)
    except DatabaseError as problem:
        if problem.code == "forbidden" or (problem.code == "unauthenticated" and address.token is None):
            why = "finding a project by name needs a user's token; with a link or without a token, use its id"
            raise type(problem)(f"{problem}: {why}", problem.code) from None
        raise
    if not found["projects"]:
        raise ProgrammingError(f"project {name!r} does not exist in the workspace {workspace!r}", "not_found")
    return str(found["projects"][0]["id"])


def _projects_path(workspace: str) -> str:
    """Raises ProgrammingError."""
    if not is_workspace_name(workspace):
        raise ProgrammingError(
            f"workspace name {workspace!r}: use 1 to 64 lowercase letters, digits, '-' and '_'", "bad_request"
        )
    return f"/v1/workspaces/{workspace}/projects"


def fetch_json(address: ProjectUrl, host: str, path: str, seconds: float, body: Any = None) -> Any:
    """GET a path, or POST a `body` to it. Raises SocketLost and the errors of `error_from_answer`."""
    headers = {"Content-Type": "application/json"}
    if address.token is not None:
        headers["Authorization"] = f"Bearer {address.token}"
    data = None if body is None else json.dumps(body).encode()
    try:
        request = Request(f"{address.http(host)}{path}", data, headers)
        with urlopen(request, timeout=seconds, context=address.context()) as response:
            return json.load(response)
    except HTTPError as problem:
        with problem:
            error = _server_error(problem)
        if error is None or (body is None and (problem.code >= 500 or error.code == "unavailable")):
            raise SocketLost(f"HTTP {problem.code}") from problem
        raise error from None
    except (URLError, OSError, ValueError) as problem:
        raise untrusted(host, problem) or SocketLost(str(problem)) from problem


def _server_error(problem: HTTPError) -> DatabaseError | None:
    """The server's error; None if something else answered, such as a proxy."""
    try:
        return error_from_answer(json.load(problem))
    except (ValueError, KeyError, TypeError, OSError):
        return None
