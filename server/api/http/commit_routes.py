"""The changefeed over HTTP: pages of commits, NDJSON, or server-sent events."""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack
from typing import TYPE_CHECKING, Annotated

from msgspec import Meta, Struct
from starlette.requests import Request
from starlette.responses import Response

from ...auth import LEEWAY_SECONDS
from ...budget import Reservation
from ...errors import BadRequest, CursorGone, Restoring, ShareliteError
from ...model import EncodedCommit
from .backend import Backend, backend
from .request_body import NonNegative, query
from .responses import Stream

if TYPE_CHECKING:
    from ...auth import Identity
    from ...project.project import Project

KEEP_ALIVE_SECONDS = 15.0
#: The Last-Event-ID with which an EventSource resumes: version, epoch, log digest.
EVENT_ID = re.compile(r"([0-9]{1,16})(?:@([0-9a-f]+))?(?:@([0-9a-f]{16}))?", re.ASCII)


class CommitQuery(Struct):
    """`epoch`, `digest`: of the log that the version `after` belongs to. If it is another log, the status is 410."""

    after: NonNegative = 0
    epoch: str | None = None
    digest: Annotated[str, Meta(pattern="^[0-9a-f]{16}$")] | None = None
    limit: Annotated[int, Meta(ge=1, le=1000)] = 100


async def list_commits(request: Request) -> Response:
    """List or follow the commits after a version.

    The header Accept selects a JSON page, all commits as NDJSON, or a live stream of server-sent events. The response
    header Sharelite-Epoch identifies the log that the versions belong to.
    """
    server = backend(request)
    record, identity, _ = await server.authorize(request, "reader")
    parameters = query(request, CommitQuery)
    after = parameters.after
    epoch = parameters.epoch
    digest = parameters.digest
    accept = request.headers.get("accept", "")
    live = "text/event-stream" in accept
    if live and (last := request.headers.get("last-event-id")):
        event = EVENT_ID.fullmatch(last)
        if event is None:
            raise BadRequest("Last-Event-ID: must be the id of an event from this address")
        after = int(event[1])
        epoch = event[2] or epoch
        digest = event[3] or digest
    async with AsyncExitStack() as stack:
        project = await stack.enter_async_context(server.catalog.hold(record.id))
        if epoch not in (None, project.epoch):
            raise CursorGone(f"the project was restored, and version {after} belongs to its earlier log")
        await project.catch_up_to(after)  # the client may have this version from another node
        await project.check_cursor(after, digest)
        memory = server.reserve_memory(request)
        response: Response
        if live:
            response = Stream(_events(server, project, after, identity, memory), "text/event-stream", stack)
        elif "application/x-ndjson" in accept:
            response = Stream(commit_lines(project, after, project.version, memory), "application/x-ndjson", stack)
        else:
            page = await _reserved_page(project, after, parameters.limit, memory)
            digest = page[-1].digest if page else project.feed.digest
            commits = b",".join(commit.json for commit in page)
            body = b'{"commits":[%b],"version":%d,"digest":"%b"}' % (commits, project.version, digest.encode())
            response = Response(body, headers={"cache-control": "no-store"}, media_type="application/json")
        response.headers["sharelite-epoch"] = project.epoch
        return response


async def _reserved_page(project: Project, after: int, limit: int, memory: Reservation) -> list[EncodedCommit]:
    """Read commits, and reserve memory for them and their copy in the response instead of the previous ones. Raises
    Unavailable."""
    memory.release()
    page = await project.commits(after, limit)
    memory.add(2 * sum([len(commit.json) for commit in page]))
    return page


async def commit_lines(project: Project, after: int, until: int, memory: Reservation) -> AsyncGenerator[bytes]:
    """One commit per line, up to the version at the start of the request."""
    while after < until:
        page = await _reserved_page(project, after, min(1000, until - after), memory)
        yield b"".join(commit.json + b"\n" for commit in page)
        after = page[-1].version


async def _events(
    server: Backend, project: Project, cursor: int, identity: Identity, memory: Reservation
) -> AsyncGenerator[bytes]:
    """Every commit as an event whose id is the cursor, and comments that keep the connection open in proxies."""
    epoch = project.epoch.encode()
    expires = None if identity.expires is None else identity.expires + LEEWAY_SECONDS
    try:
        async with server.watch(project) as changed:
            while not server.stopping and (expires is None or time.time() < expires):
                server.authorizer.require_project_role(identity, server.catalog.require_available(project), "reader")
                changed.clear()
                page = await _reserved_page(project, cursor, server.settings.limits.commits, memory)
                if page:
                    yield b"".join(
                        b"id: %d@%b@%b\ndata: %b\n\n" % (commit.version, epoch, commit.digest.encode(), commit.json)
                        for commit in page
                    )
                    cursor = page[-1].version
                    continue
                try:
                    await asyncio.wait_for(changed.wait(), KEEP_ALIVE_SECONDS)
                except TimeoutError:
                    yield b": keep-alive\n\n"
    except ShareliteError as problem:
        code = CursorGone.code if isinstance(problem, Restoring) else problem.code
        yield f"event: goodbye\ndata: {code}\n\n".encode()
