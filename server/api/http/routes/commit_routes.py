"""Mutations and the changefeed over HTTP: pages of commits, NDJSON, or server-sent events."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, aclosing
from functools import partial
from typing import Annotated, Any, Literal

from msgspec import UNSET, Meta, Struct, UnsetType
from starlette.responses import Response

from ....common.errors import BadRequest, CursorGone, Restoring, ShareliteError
from ....common.model import Moves, Unreverted
from ....service.feed_access import CommitReader
from ....service.permissions import ProjectAction
from ....sync.history.row_history import CommitSummary
from ....sync.wire_format import decode_push
from .. import error_responses
from ..api_route import PROJECT, ProjectCall, RouteList
from ..request_body import JsonBody, MutationId, NonNegative, Tag
from ..responses import NDJSON, Stream, encoded_response, json_response

EVENTS = "text/event-stream"
KEEP_ALIVE_SECONDS = 15.0
#: The Last-Event-ID with which an EventSource resumes: version, epoch, log digest.
EVENT_ID = re.compile(r"([0-9]{1,16})(?:@([0-9a-f]+))?(?:@([0-9a-f]{16}))?", re.ASCII)
routes = RouteList()


class Push(Struct):
    """A mutation: row operations in `changes`, or a call of a server function with `args`.

    `acked`: you have received all answers up to this counter. `missing`: whether an update of a missing row rejects the
    mutation. `triggers`: whether stored triggers run; only owners can disable them. `contract`: the hash of the
    contract that you wrote it for, optionally with `@` and the `version` of the last of its `changes` (0 without any).
    `only`: your selection, as for `/db`; the row operations can change only its rows.
    """

    id: MutationId | None = None
    acked: NonNegative = 0
    contract: str | None = None
    changes: list[list[Any]] | UnsetType = UNSET
    expect: list[list[Any]] | UnsetType = UNSET
    missing: Literal["reject", "skip"] = "reject"
    triggers: bool = True
    tag: Tag | None = None
    call: str | None = None
    args: dict[str, Any] | UnsetType = UNSET
    only: dict[str, Any] | None = None
    reverts: list[tuple[str, int, int]] | UnsetType = UNSET


class PushResult(Struct, omit_defaults=True):
    """`version`: of the commit. If the mutation was a no-op, `changed` is false. `skipped`: the indexes in
    `changes` of the operations that missed their row. `unreverted`: what an undo has left alone."""

    version: int
    changed: bool = True
    skipped: tuple[int, ...] = ()
    unreverted: tuple[Unreverted, ...] = ()


class LoggedCommit(CommitSummary, frozen=True, kw_only=True):
    """A commit. `changes`: `[op, table, key, new values, old values]` for each row. `moves`: for each moved row, the
    indexes of its delete and its insert. `skipped` and `unreverted`: as in the result of its push."""

    id: tuple[str, int] | None = None
    changes: list[list[Any]]
    moves: Moves = ()
    skipped: tuple[int, ...] = ()
    unreverted: tuple[Unreverted, ...] = ()


class CommitPage(Struct):
    """`digest`: of the log at the last of these commits, or at `version` if there are none."""

    commits: list[LoggedCommit]
    version: int
    digest: str


class CommitQuery(Struct):
    """`epoch`, `digest`: of the log that the version `after` belongs to. If it is another log, the status is 410."""

    after: NonNegative = 0
    epoch: str | None = None
    digest: Annotated[str, Meta(pattern="^[0-9a-f]{16}$")] | None = None
    limit: Annotated[int, Meta(ge=1, le=1000)] = 100


@routes.post(PROJECT + "/mutations", ProjectAction.MUTATE)
async def push_mutation(call: ProjectCall, body: JsonBody[Push]) -> Annotated[Response, PushResult]:
    """Send a mutation.

    With an id it can safely be repeated. This also works for mutations that are too large for a websocket message.
    """
    decode = partial(decode_push, user=call.identity.user, user_name=call.identity.name)
    outcome = await call.project.mutate(await body.decode(decode))
    if (rejection := outcome.rejection) is not None:
        return error_responses.plain(rejection.code, rejection.message, rejection.errors, version=outcome.version)
    return json_response(PushResult(outcome.version, outcome.kind == "committed", outcome.skipped, outcome.unreverted))


@routes.get(PROJECT + "/commits", ProjectAction.FOLLOW)
async def list_commits(call: ProjectCall, query: CommitQuery) -> Annotated[Response, CommitPage, EVENTS, NDJSON]:
    """List or follow the commits after a version.

    The header Accept selects a JSON page, all commits as NDJSON, or a live stream of server-sent events. The response
    header Sharelite-Epoch identifies the log that the versions belong to.
    """
    request = call.request
    after = query.after
    epoch = query.epoch
    digest = query.digest
    accept = request.headers.get("accept", "")
    live = EVENTS in accept
    if live and (last := request.headers.get("last-event-id")):
        event = EVENT_ID.fullmatch(last)
        if event is None:
            raise BadRequest("Last-Event-ID: must be the id of an event from this address")
        after = int(event[1])
        epoch = event[2] or epoch
        digest = event[3] or digest
    async with AsyncExitStack() as stack:
        if live:
            stack.enter_context(call.project.connection())
        reader = await call.feed.open(after, epoch, digest, call.server.reserve_memory(request), stack)
        response: Response
        if live:
            response = Stream(_events(reader, call.server.settings.limits.commits), EVENTS, stack)
        elif NDJSON in accept:
            response = Stream(reader.lines(reader.version), NDJSON, stack)
        else:
            page = await reader.page(query.limit)
            digest = page[-1].digest if page else reader.digest
            commits = b",".join(commit.json for commit in page)
            response = encoded_response(
                b'{"commits":[%b],"version":%d,"digest":"%b"}' % (commits, reader.version, digest.encode())
            )
        response.headers["sharelite-epoch"] = reader.epoch
        return response


async def _events(reader: CommitReader, limit: int) -> AsyncGenerator[bytes]:
    """Every commit as an event whose id is the cursor, and comments that keep the connection open in proxies."""
    epoch = reader.epoch.encode()
    try:
        async with aclosing(reader.follow(limit, KEEP_ALIVE_SECONDS)) as pages:
            async for page in pages:
                events = (
                    b"id: %d@%b@%b\ndata: %b\n\n" % (commit.version, epoch, commit.digest.encode(), commit.json)
                    for commit in page
                )
                yield b"".join(events) or b": keep-alive\n\n"
    except ShareliteError as problem:
        code = CursorGone.code if isinstance(problem, Restoring) else problem.code
        yield f"event: goodbye\ndata: {code}\n\n".encode()
