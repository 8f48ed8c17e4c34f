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
from urllib.parse import quote
from urllib.request import Request, urlopen

from .exceptions import ConnectionLost, DatabaseError, OutcomeUnknown, rejection, untrusted
from .project_url import ProjectUrl
from .sql_socket import SocketLost, SqlSocket

T = TypeVar("T")
#: Error codes after which a request is retried. NOTHING: the server did nothing, so a retry is always safe. PASSING
#: adds `unknown`, after which only requests that have one effect however often they run can be retried.
NOT_PROCESSED_CODES = frozenset({"unavailable", "rate_limited"})
TRANSIENT_CODES = NOT_PROCESSED_CODES | {"unknown"}
MIN_RETRY_SECONDS, MAX_RETRY_SECONDS = 0.02, 0.5


#: Returns the current token. Called for every new connection, and when the server reports that a token has expired.
Renew = Callable[[], str]


class FailoverConnection:
    """Manages at most one open websocket. Callers hold a lock. `timeout`: seconds of retries after a request failed."""

    def __init__(self, address: ProjectUrl, timeout: float, kept: int, renew: Renew | None = None) -> None:
        self.address, self.timeout, self._kept, self._renew = address, timeout, kept, renew
        self._hosts = list(address.hosts)
        self._project: str | None = None
        self._wire: SqlSocket | None = None
        #: Whether `end` was called.
        self._ended = False
        #: The newest version seen. Later reads never return an older one.
        self.version = 0
        #: The id of the last write: a random sender id and a counter.
        self.sender, self.count = secrets.token_hex(16), 0
        #: The log epoch that `version` belongs to. It changes when the project is restored.
        self._epoch: str | None = None
        self._process = os.getpid()
        #: After a fork, the parent's websocket. Keep a reference: closing it here would end the parent's connection.
        self._left: SqlSocket | None = None

    def forked(self) -> bool:
        """Detect a fork and return whether there was one since the last call.

        The child gets a new websocket and sender id: sharing them would mix up answers and use write ids twice.
        """
        if os.getpid() == self._process:
            return False
        self._process, self._left, self._wire = os.getpid(), self._wire, None
        self.sender, self.count = secrets.token_hex(16), 0
        return True

    @property
    def wire(self) -> SqlSocket | None:
        """The open websocket; None if there is none. Does not connect."""
        return self._wire if self._wire is not None and self._wire.alive else None

    def once(self, attempt: Callable[[SqlSocket], T]) -> T:
        """Run a request that must not take effect twice: retry it only if nothing happened.

        Raises the errors of `repeat`, and OutcomeUnknown if the connection broke.
        """

        def attempt_once(wire: SqlSocket) -> T:
            try:
                return attempt(wire)
            except SocketLost as lost:
                raise OutcomeUnknown(f"the connection broke: {lost}", "unknown") from lost

        return self.repeat(attempt_once, passing=NOT_PROCESSED_CODES)

    def repeat(
        self, attempt: Callable[[SqlSocket], T], writes: bool = False, passing: frozenset[str] = TRANSIENT_CODES
    ) -> T:
        """Run an idempotent request. If it fails, retry it until the timeout.

        Raises ConnectionLost if no node answers in time, OutcomeUnknown if a write may have taken effect, and the
        errors of `rejection`.
        """
        failure: str | None = None
        passed: DatabaseError | None = None
        renewed = self._renew is None
        # The time limit starts with the first failure: it can take longer to notice that a host has lost its power.
        for _ in chain((self.timeout,), self._attempts()):
            try:
                return attempt(self.connected())
            except SocketLost as lost:
                failure = f"the connection broke: {lost}"
                self._hosts.append(self._hosts.pop(0))
            except ConnectionLost as lost:
                failure, passed = failure and f"{failure}; {lost}", lost
                break
            except DatabaseError as problem:
                if problem.code == "unauthenticated" and not renewed:
                    renewed = True
                    self.close()
                    continue
                if problem.code not in passing:
                    if writes and failure is not None and problem.version is None:  # not the recorded outcome
                        raise OutcomeUnknown(f"{failure}; {problem}", "unknown") from problem
                    raise
                failure = str(problem) if problem.code == "unknown" else failure
                passed = problem
        if writes and failure is not None:
            raise OutcomeUnknown(failure, "unknown")
        raise passed or ConnectionLost(failure or "", "unavailable")

    def connected(self) -> SqlSocket:
        """The open websocket; connects if there is none.

        Raises ConnectionLost if no node answers in time or after `end`, and the errors of `rejection`.
        """
        if self.wire is not None:
            return self.wire
        reasons: list[str] = []
        for left in self._attempts():
            self._check()
            reasons = []
            for host in list(self._hosts):
                try:
                    self._wire = self._open(host, max(0.5, left / len(self._hosts)))
                    self._check()
                    return self._wire
                except SocketLost as lost:
                    reasons.append(f"{host}: {lost}")
                    self._hosts.append(self._hosts.pop(0))
        raise ConnectionLost(f"no server answers within {self.timeout:g} s ({'; '.join(reasons)})", "unavailable")

    def contract(self) -> Any:
        """The answer of `GET .../contract`. Raises the errors of `repeat`."""

        def ask(wire: SqlSocket) -> Any:
            path = f"/{quote(str(self._project), safe='')}/contract"
            return fetched(self._current_address(), wire.host, path, self.timeout)

        return self.repeat(ask)

    def for_project(self, project: str) -> FailoverConnection:
        """A connection to another project on the same nodes."""
        return FailoverConnection(self.address._replace(project=project), self.timeout, self._kept, self._renew)

    def create(self, name: str) -> str:
        """Create a project whose tables are defined by SQL, and return its id. Raises the errors of `once`."""
        project = self.once(lambda wire: fetched(self._current_address(), wire.host, "", self.timeout, {"name": name}))
        return str(project["id"])

    def close(self) -> None:
        """Close the websocket. The next request opens another one."""
        if self._wire is not None:
            self._wire.close()

    def end(self) -> None:
        """Close permanently. Thread-safe: requests of other threads fail and are not retried."""
        self._ended = True
        self.close()

    def _check(self) -> None:
        """Raises ConnectionLost after `end`, which another thread may call during connecting."""
        if self._ended:
            self.close()
            raise ConnectionLost("the connection was closed", "closed")

    def _open(self, host: str, seconds: float) -> SqlSocket:
        address = self._current_address()
        if self._project is None:
            self._project = project_id(address, host, seconds)
        url, context = address.sql(host, self._project), address.context()
        wire = SqlSocket(host, url, address.token, seconds, self._kept, context)
        if wire.welcome["epoch"] != self._epoch:  # versions from before a restore are not comparable
            self._epoch, self.version = wire.welcome["epoch"], 0
        return wire

    def _current_address(self) -> ProjectUrl:
        return self.address if self._renew is None else self.address._replace(token=self._renew())

    def _attempts(self) -> Iterator[float]:
        """Yield the remaining seconds before each attempt. Always allows one; pauses grow between the others."""
        end, pause = time.monotonic() + self.timeout, MIN_RETRY_SECONDS
        yield self.timeout
        while (left := end - time.monotonic()) > 0:
            time.sleep(min(pause, left))
            pause = min(2 * pause, MAX_RETRY_SECONDS)
            yield max(0.0, end - time.monotonic())


def project_id(address: ProjectUrl, host: str, seconds: float) -> str:
    """Look up the id of the project that the address names by id or name. An unlisted name is taken as an id.

    Raises Lost and the errors of `rejection`.
    """
    listed = fetched(address, host, "", seconds)["projects"]
    name = address.project
    if any(each["id"] == name for each in listed):
        return name
    return next((str(each["id"]) for each in listed if each["name"].casefold() == name.casefold()), name)


def fetched(address: ProjectUrl, host: str, path: str, seconds: float, body: Any = None) -> Any:
    """GET, or POST with a `body`, /v1/projects and `path`. Raises Lost and the errors of `rejection`."""
    headers = {"Content-Type": "application/json"}
    if address.token is not None:
        headers["Authorization"] = f"Bearer {address.token}"
    data = None if body is None else json.dumps(body).encode()
    try:
        request = Request(f"{address.http(host)}/v1/projects{path}", data, headers)
        with urlopen(request, timeout=seconds, context=address.context()) as response:
            return json.load(response)
    except HTTPError as problem:
        with problem:
            error = _error_of(problem)
        if error is None or (problem.code >= 500 and body is None):
            raise SocketLost(f"HTTP {problem.code}") from problem
        raise error from None
    except (URLError, OSError, ValueError) as problem:
        raise untrusted(host, problem) or SocketLost(str(problem)) from problem


def _error_of(problem: HTTPError) -> DatabaseError | None:
    """The server's error; None if something else answered, such as a proxy."""
    try:
        return rejection(json.load(problem))
    except (ValueError, KeyError, TypeError, OSError):
        return None
