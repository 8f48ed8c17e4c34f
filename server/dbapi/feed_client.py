"""Changefeed client: `async for commit in sharelite.feed("sharelite://.../project", after=v)`.

Reads the server-sent events of `GET .../commits` (SPEC F1): commits only, without presence.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing

import httpx
import msgspec

from ..common.json_values import commit_from_json
from ..common.model import Commit
from .exceptions import DatabaseError, OperationalError, error_from_answer, untrusted
from .failover import MIN_RETRY_SECONDS, project_id
from .project_url import ProjectUrl, parse, with_token
from .sql_socket import FINAL_CODES, SocketLost

#: Seconds without data after which the connection counts as lost. The server sends something every 15 s.
TIMEOUT_SECONDS = 40.0
MAX_RETRY_SECONDS = 5.0


async def follow(
    url: str, after: int | str | None = None, timeout: float = 5.0, token: str | Callable[[], str] | None = None
) -> AsyncGenerator[Commit]:
    """Yield every commit after a version or cursor, once and in order, without end. None: start with the next commit.

    To resume later, store `commit.cursor`: unlike a version, it detects that the server's data was restored from an
    older copy. If you stop iterating, close the generator (`contextlib.aclosing`). After a failure, the feed reconnects
    to any of the hosts until it succeeds. `token`: as in `connect`.

    Raises OperationalError with the code `reset` if the project was restored or `after` is newer than its version;
    load the project again in that case. Also raises ProgrammingError if the project does not exist, OperationalError
    if the token is invalid or has expired, and Untrusted if a host fails the TLS check.
    """
    (address, renew) = with_token(parse(url), token)
    cursor = after
    pause = MIN_RETRY_SECONDS
    host_number = 0
    limits = httpx.Timeout(timeout, read=TIMEOUT_SECONDS)
    project: str | None = None
    async with httpx.AsyncClient(timeout=limits, verify=address.context() or True) as http:
        while True:
            host = address.hosts[host_number % len(address.hosts)]
            if renew is not None:
                address = address._replace(token=await asyncio.to_thread(renew))
            http.headers = httpx.Headers({} if address.token is None else {"Authorization": f"Bearer {address.token}"})
            try:
                if project is None:
                    project = await asyncio.to_thread(project_id, address, host, timeout)
                if cursor is None:
                    response = await http.get(f"{address.http(host)}/v1/projects/{project}")
                    _raise_for_status(response.status_code, response.content)
                    cursor = int(response.json()["version"])
                async with aclosing(_events(http, address, host, project, cursor)) as events:
                    async for commit in events:
                        cursor = commit.cursor
                        pause = MIN_RETRY_SECONDS
                        yield commit
            except (SocketLost, httpx.TransportError) as problem:
                if (final := untrusted(host, problem)) is not None:
                    raise final from problem
                host_number += 1
            await asyncio.sleep(pause)
            pause = min(2 * pause, MAX_RETRY_SECONDS)


async def _events(
    http: httpx.AsyncClient, address: ProjectUrl, host: str, project: str, cursor: int | str
) -> AsyncGenerator[Commit]:
    """Yield commits until the stream ends. Raises SocketLost and the errors of `error_from_answer`."""
    url = f"{address.http(host)}/v1/projects/{project}/commits"
    headers = {"accept": "text/event-stream", "last-event-id": str(cursor)}
    request = http.stream("GET", url, headers=headers)
    async with request as response:
        if response.status_code != 200:
            _raise_for_status(response.status_code, await response.aread())
        if (epoch := response.headers.get("sharelite-epoch")) is not None:
            http.params = httpx.QueryParams(epoch=epoch)  # the server refuses to resume in another log
        event = id = ""
        async for line in response.aiter_lines():
            if line.startswith("id: "):
                id = line.removeprefix("id: ")
            elif line.startswith("event: "):
                event = line.removeprefix("event: ")
            elif line.startswith("data: ") and event == "goodbye":
                code = line.removeprefix("data: ")
                version = str(cursor).partition("@")[0]
                if code == "reset":
                    raise OperationalError(
                        f"the feed cannot continue from version {version}; load the project again", code
                    )
                if code in FINAL_CODES:
                    raise error_from_answer(
                        {"error": {"code": code, "message": f"the feed ended at version {version}: {code}"}}
                    )
                raise SocketLost(code)
            elif line.startswith("data: "):
                cursor = id
                yield commit_from_json(msgspec.json.decode(line.removeprefix("data: ")), cursor)


def _raise_for_status(status: int, body: bytes) -> None:
    """Raises SocketLost if retrying can help, otherwise the errors of `error_from_answer`."""
    if status == 200:
        return
    try:
        problem: DatabaseError = error_from_answer(msgspec.json.decode(body))
    except (msgspec.DecodeError, KeyError, TypeError):
        raise SocketLost(f"HTTP {status}") from None
    if problem.code not in FINAL_CODES | {"reset"}:
        raise SocketLost(str(problem))
    raise problem
