"""Runs SQL from clients on a project: reads on a reader, writes as mutations (SPEC Q)."""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import aclosing
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from msgspec import structs

from ...common.errors import BadRequest, NotProcessed, PartlyCommitted, Rejected, ShareliteError, Unavailable
from ...common.model import Mutation, Outcome, Rejection, Result, Sql, Statement
from ...processes.budget import Reservation
from ...processes.request_threads import offload
from ...sql import reads, sql_responses
from ...sql.reads import OnRows, VersionGone, timeout_for
from ...sql.row_spool import Spool
from ...sql.sql_requests import SqlRequest
from ...sql.statement_kind import controls_transaction, kind, names
from ...sql.statement_runner import Description, approximate_size, check_response_size
from ..project_interfaces import CheckAccess, unchecked
from .sql_definitions import is_rebuild

if TYPE_CHECKING:
    from ..project import Project

#: Seconds that a read waits for a version that this node does not have yet.
VERSION_WAIT_SECONDS = 5.0
#: Parameter sets per mutation for statements that run separately. Limits how long other writers wait.
SETS_PER_MUTATION = 1000
#: Matches the start of a pointer in a mutation with one statement.
_PIECE_POINTER = re.compile(r"^/statements/0(?:/many/(\d+))?")
#: Responses with more rows are encoded on a thread, not on the event loop.
LARGE_ROWS = 200
SEARCH_NEEDS_READ_ONLY = (
    "search indexes are only available to requests that only read; send the writes in a separate request"
)


class StatementRejected(ShareliteError):
    """A mutation with SQL statements was rejected. `version`: the version at which it was validated."""

    def __init__(self, outcome: Outcome) -> None:
        rejection = outcome.rejection
        assert rejection is not None
        self.code = rejection.code
        self.message = rejection.message
        self.errors = rejection.errors
        self.version = outcome.version


class ResponseEnd(NamedTuple):
    """The response to a request, without the rows that were streamed before it."""

    json: bytes


async def run(
    project: Project,
    request: SqlRequest,
    user: str,
    user_name: str | None = None,
    check_access: CheckAccess = unchecked,
) -> bytes:
    """Run a request and return the response body. Raises StatementRejected and all errors of reads and mutations."""
    check(request)
    if request.has_ddl:
        return await _run_ddl(project, request, user, user_name, check_access)
    if request.reads and request.id is None:
        await wait_for_consistency(project, request)
        response = await _read_in_process(project, request, reads.read, None)
        check_access()
        return response
    if await uses_search_index(project, request.statements):
        raise Rejected("failed", SEARCH_NEEDS_READ_ONLY)
    if request.at is not None:
        raise BadRequest("at: writes use the current version; read an earlier one in a separate request")
    if request.atomic:
        return await _run_atomically(project, request, user, user_name)
    return await _run_separately(project, request, user, user_name, check_access)


def check(request: SqlRequest) -> None:
    """Raises BadRequest for BEGIN, COMMIT and ROLLBACK, which have their own endpoints."""
    if "transaction" not in request.kinds:
        return
    for index, statement in enumerate(request.statements):
        if controls_transaction(statement.sql):
            raise BadRequest(
                f"statements/{index}: use POST .../transactions or websocket messages to control transactions. "
                "The statements of one request already are one transaction"
            )


async def _run_ddl(
    project: Project, request: SqlRequest, user: str, user_name: str | None, check_access: CheckAccess
) -> bytes:
    """Run statements that change tables, each as its own schema commit."""
    if request.id is not None or not all(kind(each.sql) in ("schema", "empty") for each in request.statements):
        raise BadRequest("statements that change tables need a separate request without an id")
    await project.wait_until_current()  # a rejection writes no log entry that would prove this node is current
    results: list[bytes] = []
    for index, statement in enumerate(request.statements):
        start = time.perf_counter()
        try:
            if kind(statement.sql) == "schema":
                check_access()
                # DROP asks for values to be deleted; REBUILD must fail instead.
                await project.redefine(statement.sql, user, not is_rebuild(statement.sql), user_name)
            results.append(sql_responses.result(Result((), (), [], 0, None, time.perf_counter() - start)))
        except Rejected as rejected:
            if request.atomic:
                if index:
                    rejected.message += " (the statements before it are committed)"
                raise rejected.at(f"/statements/{index}") from None
            results.append(sql_responses.error(rejected))
        except NotProcessed as problem:
            done = f"the statements before /statements/{index}"
            raise PartlyCommitted(done, problem) if index else problem from None
    return sql_responses.response_body(project.version, results)


async def wait_for_consistency(project: Project, request: SqlRequest) -> None:
    """Wait until this node is recent enough for the request: it has the version that the client has seen or, for a
    linearizable read, everything acknowledged so far. Raises Unavailable.

    A single node always has the newest version, so all of its reads are linearizable.
    """
    if request.level == "linearizable":
        await project.wait_until_current()
    await wait_for_version(project, max(request.version, request.at or 0))


async def wait_for_version(project: Project, version: int) -> None:
    """Wait until this node has a version. Raises Unavailable after 5 seconds."""
    if project.version < version:
        try:
            async with asyncio.timeout(VERSION_WAIT_SECONDS):
                await project.wait_for_version(version)
        except TimeoutError:
            raise Unavailable(f"this node is at version {project.version}, not yet at {version}") from None


async def _read_in_process(
    project: Project, request: SqlRequest, function: Callable[..., bytes], on_rows: OnRows | None
) -> bytes:
    """Read the requested version: from its snapshot, or from data.db if it is the current one. `on_rows` receives the
    rows of a long result early. Raises Rejected, VersionGone."""
    statements = request.statements
    searches = await uses_search_index(project, request.statements)
    ask = partial(
        project.readers.query_in_process,
        function,
        statements,
        request.at,
        seconds=timeout_for(statements, project.limits),
        on_rows=on_rows,
    )
    if request.at in (None, project.version):
        try:
            return await ask(searches=searches)
        except VersionGone:  # another client has just committed
            if request.at is None:
                raise
    if searches:
        raise Rejected("version_gone", f"search indexes exist only for the current version, not for {request.at}")
    await project.history.snapshot(request.at)
    return await ask(at=request.at)


async def describe(project: Project, sql: str) -> Description:
    """Describe a statement, based on the current tables. Raises Rejected."""
    return await project.readers.query_in_process(
        reads.describe, sql, searches=await uses_search_index(project, (Statement(sql),))
    )


async def uses_search_index(project: Project, statements: Iterable[Statement]) -> bool:
    """Whether a statement uses a search index. If a table has the same name, only `search.name` means the index."""
    contract = project.contract
    for text in (each.sql.lower() for each in statements):
        if any(name in text for name in contract.searchable):
            found = await offload(names, text)  # takes half a second for the longest statements
            tables = () if "search" in found else map(str.lower, contract.tables)
            if contract.searchable & found.difference(tables):
                return True
    return False


async def read_results(project: Project, statements: Sequence[Statement]) -> tuple[int, tuple[Result, ...]] | None:
    """Run read-only statements and return the version and results; None if a statement might write. Raises Rejected."""
    if not SqlRequest(tuple(statements)).reads:
        return None

    searches = await uses_search_index(project, statements)
    return await project.readers.query_in_process(
        reads.read_values, statements, searches=searches, seconds=timeout_for(statements, project.limits)
    )


def stream_results(
    project: Project, request: SqlRequest, check_access: CheckAccess
) -> AsyncGenerator[bytes | ResponseEnd]:
    """Stream the rows of long reads, then the response body."""
    return stream(project, lambda spool: _read_in_process(project, request, reads.read, spool.put), check_access)


def stream_lines(project: Project, request: SqlRequest, check_access: CheckAccess) -> AsyncGenerator[bytes]:
    """Stream the rows of read-only statements, one line each. An error before the first line is raised; a later one
    becomes the last line."""
    return _with_error_line(
        stream(project, lambda spool: _read_in_process(project, request, reads.read_lines, spool.put), check_access)
    )


async def stream(
    project: Project, begin: Callable[[Spool], Awaitable[bytes]], check_access: CheckAccess = unchecked
) -> AsyncGenerator[bytes | ResponseEnd]:
    """Stream what a reader writes to a spool, then its return value. A slow consumer does not slow the reader down."""
    loop = asyncio.get_running_loop()
    progressed = asyncio.Event()

    def wake() -> None:
        loop.call_soon_threadsafe(progressed.set)

    async def read() -> ResponseEnd:
        last = await begin(spool)
        spool.reserve(len(last))
        return ResponseEnd(last)

    holder = f"project {project.id}"
    spool = Spool(wake, Reservation(project.memory, holder), Reservation(project.disk, holder))
    reading = asyncio.ensure_future(read())
    reading.add_done_callback(lambda done: _on_read_done(done, progressed))
    try:
        while True:
            progressed.clear()
            if (piece := spool.take()) is not None:
                check_access()
                yield piece
            elif reading.done():
                break
            else:
                await progressed.wait()
        end = await reading
        check_access()
        yield end
    finally:
        spool.abandon()
        reading.cancel()


async def _with_error_line(pieces: AsyncGenerator[bytes | ResponseEnd]) -> AsyncGenerator[bytes]:
    has_started = False
    try:
        async with aclosing(pieces):
            async for piece in pieces:
                if isinstance(piece, bytes):  # the lines are the whole response
                    has_started = True
                    yield piece
    except ShareliteError as problem:
        if not has_started:
            raise
        yield sql_responses.error(problem) + b"\n"


def _on_read_done(done: asyncio.Future[ResponseEnd], progressed: asyncio.Event) -> None:
    """Retrieve the exception, so that asyncio does not log it if the consumer has gone."""
    if not done.cancelled():
        done.exception()
    progressed.set()


async def _run_atomically(project: Project, request: SqlRequest, user: str, user_name: str | None) -> bytes:
    body = Sql(request.statements, answered=True)
    mutation = Mutation(
        user,
        body,
        request.id,
        None,
        request.tag,
        request.body_hash,
        size=request.size,
        acked=request.acked,
        user_name=user_name,
    )
    outcome = await project.mutate(mutation)
    if outcome.rejection is not None:
        raise StatementRejected(outcome)
    if outcome.results is None:
        return sql_responses.response_body(outcome.version, (), b',"repeated":true')
    return sql_responses.response_body(outcome.version, await encode_results(outcome.results))


async def encode_results(results: Sequence[Result]) -> list[bytes]:
    if sum(len(result.rows) for result in results) > LARGE_ROWS:
        return await offload(lambda: [sql_responses.result(result) for result in results])
    return [sql_responses.result(result) for result in results]


async def _run_separately(
    project: Project, request: SqlRequest, user: str, user_name: str | None, check_access: CheckAccess
) -> bytes:
    """Run each statement separately. An error in one does not stop the others."""
    encoded_results: list[bytes] = []
    version = project.version
    size = 0
    seconds_left = timeout_for(request.statements, project.limits)
    for index, statement in enumerate(request.statements):
        try:
            check_response_size(size)
            if kind(statement.sql) == "read":
                if seconds_left <= 0:
                    raise Rejected("over_budget", "the reads before this statement have used up the request's time")
                searches = await uses_search_index(project, (statement,))
                start = time.monotonic()
                try:
                    found = await project.readers.query_in_process(
                        reads.read_one,
                        statement,
                        index,
                        searches=searches,
                        seconds=timeout_for((statement,), project.limits),
                    )
                finally:
                    seconds_left -= time.monotonic() - start
                check_access()
                encoded_results.append(found)
                size += len(found)
                continue
            results: list[Result] = []
            for number, piece in enumerate(_split_statement(statement)):
                try:
                    check_response_size(size)
                except Rejected as rejected:
                    rejected.message += f" (the first {number * SETS_PER_MUTATION:,} parameter sets are committed)"
                    raise
                mutation = Mutation(
                    user, Sql((piece,), answered=True), tag=request.tag, size=request.size, user_name=user_name
                )
                try:
                    check_access()
                    outcome = await project.mutate(mutation)
                except NotProcessed as problem:
                    done = f"the first {number * SETS_PER_MUTATION:,} parameter sets"
                    raise PartlyCommitted(done, problem) if number else problem from None
                version = max(version, outcome.version)
                if outcome.rejection is not None:
                    raise StatementRejected(
                        structs.replace(
                            outcome, rejection=_relocate_rejection(outcome.rejection, index, number * SETS_PER_MUTATION)
                        )
                    )
                results += outcome.results or ()
                size += approximate_size(results[-1].rows)
            first = results[0]
            rows = [row for result in results for row in result.rows]
            affected = sum(result.affected for result in results)
            seconds = sum(result.seconds for result in results)
            joined = Result(first.columns, first.types, rows, affected, results[-1].last_id, seconds)
            encoded_results += await encode_results([joined])
            size += len(encoded_results[-1]) - approximate_size(rows)
        except ShareliteError as problem:
            encoded_results.append(sql_responses.error(problem))
    return sql_responses.response_body(version, encoded_results)


def _split_statement(statement: Statement) -> Iterator[Statement]:
    """Split a statement with many parameter sets into several mutations, so that other writers do not wait long."""
    if statement.many is None or len(statement.many) <= SETS_PER_MUTATION:
        yield statement
    else:
        for start in range(0, len(statement.many), SETS_PER_MUTATION):
            yield Statement(statement.sql, many=statement.many[start : start + SETS_PER_MUTATION])


def _relocate_rejection(rejection: Rejection, index: int, done: int) -> Rejection:
    """Let the rejection of one piece refer to the whole request. `done`: parameter sets in earlier pieces."""

    def pointer(found: re.Match[str]) -> str:
        return f"/statements/{index}" + (f"/many/{int(found[1]) + done}" if found[1] else "")

    errors = [
        structs.replace(error, pointer=error.pointer and _PIECE_POINTER.sub(pointer, error.pointer))
        for error in rejection.errors
    ]
    committed = f" (the first {done:,} parameter sets are committed)" if done else ""
    return Rejection(rejection.code, rejection.message + committed, tuple(errors))
