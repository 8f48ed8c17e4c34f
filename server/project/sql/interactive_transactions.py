"""Interactive transactions: read one state of the project, then hold the write pipeline until commit or rollback.

Before its first write, a transaction reads in `query_process.py` and blocks no other client. The first write leases the
pipeline, and the transaction continues as a dry run in a query process. That fails with a conflict if anything was
committed since the state that the transaction has read. On commit, all changes become one mutation.
"""

from __future__ import annotations

import asyncio
import hashlib
import secrets
from collections import deque
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any, TypeVar

import apsw

from ...common.cancellation import uncancelled
from ...common.errors import BadRequest, DiskFull, MutationOutcomeUnknown, RateLimited, Rejected, ShareliteError
from ...common.model import Mutation, MutationId, Outcome, PreparedChanges, Result, Sql, Statement
from ...config import Limits
from ...pipeline.isolated_dry_run import IsolatedDryRun
from ...processes.budget import GUESTS, part_of
from ...sql import sql_guard, sql_responses, statement_kind
from ...sql.reads import OnRows, VersionGone, read_in_transaction
from ...sql.sql_requests import Mode, SqlRequest
from ...sql.statement_runner import check_response_size
from ...sql.transaction_lease import Lease, LeaseExpired, LeaseTerms
from ...sync.mutations.open_transaction import WriteConflict, savepoint_number
from ..project import Project
from .project_sql import SEARCH_NEEDS_READ_ONLY, StatementRejected, uses_search_index
from .query_process import Function

T = TypeVar("T")
#: Whether the user of a transaction may still read or, with the argument True, write.
IsAllowed = Callable[[bool], bool]

#: Transactions over HTTP that have ended and are remembered, to report why.
MAX_REMEMBERED = 200
STOP_SECONDS = 0.05
#: Characters in the names of the savepoints that a transaction sets before it writes.
MAX_SAVEPOINT_NAMES = 32 << 10


class InteractiveTransaction:
    """An interactive transaction of one user. Event loop's thread.

    After it has ended, `ended` holds the reason, and every further statement raises it.
    """

    def __init__(self, project: Project, user: str, user_name: str | None, mode: Mode, is_allowed: IsAllowed) -> None:
        self.id = secrets.token_hex(16)
        self.user = user
        self._user_name = user_name
        self.project = project.id
        self.ended: ShareliteError | None = None
        self._project = project
        self._mode = mode
        self._loop = asyncio.get_running_loop()
        self._lease = Lease(self._loop.time(), LeaseTerms.reading(project.limits))
        self._lock = asyncio.Lock()
        self._busy = False
        #: Names its session in a query process; None before the first statement.
        self._session: str | None = None
        self._has_search_indexes = False
        self._running: asyncio.Task[Any] | None = None
        #: Why the last statement was stopped.
        self._stop_reason = ""
        #: The version that it reads; None before the first read.
        self._base: int | None = None
        #: Whether it has leased the pipeline. Its session then is a dry run.
        self.writing = False
        self._savepoints: list[str] = []
        self._timer: asyncio.TimerHandle | None = None
        self._is_allowed = is_allowed
        project.holders.add(self)
        self._set_timeout()

    @classmethod
    async def begin(
        cls, project: Project, user: str, user_name: str | None, mode: Mode, is_allowed: IsAllowed
    ) -> InteractiveTransaction:
        """Begin a transaction. Mode `immediate` leases the pipeline now, and can raise Unavailable. Cancelling the
        caller ends the transaction."""
        transaction = cls(project, user, user_name, mode, is_allowed)
        if mode == "immediate":
            try:
                await transaction._begin_writing()
            except BaseException:
                await transaction.abort("it could not begin")
                raise
        return transaction

    @property
    def version(self) -> int:
        """The version that it reads; before the first read, the current one."""
        return self._project.version if self._base is None else self._base

    @uncancelled
    async def _begin_writing(self) -> None:
        async with self._statement():
            await self._lease_pipeline()

    @uncancelled
    async def run(self, request: SqlRequest, on_rows: OnRows | None = None) -> bytes:
        """Run statements and return the response body. Rows of long reads go to `on_rows` first. Cancelling the caller
        does not stop them. Raises Rejected, LeaseExpired, NotProcessed; check `ended` to see whether the transaction is
        over."""
        async with self._statement():
            results: list[bytes] = []
            size = 0
            for index, statement in enumerate(request.statements):
                try:
                    check_response_size(size)
                except Rejected as rejected:
                    raise rejected.at(f"/statements/{index}") from None
                results.append(await self._execute(statement, index, on_rows))
                size += len(results[-1])
            return sql_responses.response_body(
                self.version, results, b',"writing":true' if self.writing else b',"writing":false'
            )

    @uncancelled
    async def commit(self, id: MutationId | None, tag: str | None) -> Outcome:
        """Commit all changes as one mutation. Raises StatementRejected, LeaseExpired, NotProcessed. After `unknown`,
        repeat the commit with the same id."""
        async with self._statement():
            try:
                outcome = await self._commit_changes(id, tag)
            finally:
                await self._end(LeaseExpired("it has already been committed or rejected"))
        if outcome.rejection is not None:
            raise StatementRejected(outcome)
        return outcome

    @uncancelled
    async def rollback(self) -> None:
        """Roll back. Does nothing if the transaction has ended."""
        await self._finish(LeaseExpired("it was rolled back"))

    @uncancelled
    async def abort(self, why: str) -> None:
        """End the transaction now, interrupting a running statement."""
        await self._interrupt_until_ended(LeaseExpired(why))

    async def _interrupt_until_ended(self, why: LeaseExpired) -> None:
        """Interrupt running statements until the transaction has ended. Repeated, because a statement may just be
        starting."""
        ending = asyncio.ensure_future(self._finish(why))
        while not ending.done():
            self._interrupt(why.why)
            await asyncio.wait([ending], timeout=STOP_SECONDS)
        await ending

    async def _finish(self, why: LeaseExpired) -> None:
        async with self._lock:
            await self._end(why)

    @asynccontextmanager
    async def _statement(self) -> AsyncIterator[None]:
        """Held while a statement runs. Only one runs at a time, and it pauses the idle timeout."""
        async with self._lock:
            if self.ended is not None:
                raise self.ended
            self._set_busy(True)
            try:
                yield
            finally:
                self._set_busy(False)

    def _set_busy(self, busy: bool) -> None:
        self._busy = busy
        self._lease.touch(self._loop.time())
        self._set_timeout()

    async def _execute(self, statement: Statement, index: int, on_rows: OnRows | None) -> bytes:
        kind = statement_kind.kind(statement.sql)
        try:
            if kind == "transaction":
                return sql_responses.result(await self._savepoint(statement.sql))
            if kind == "schema":
                raise Rejected(
                    "failed", "tables cannot be changed in a transaction; send the statement in a separate request"
                )
            searches = await uses_search_index(self._project, (statement,))
            if searches and (self.writing or kind != "read"):
                raise Rejected("failed", SEARCH_NEEDS_READ_ONLY)
            if not self.writing and kind in ("read", "empty"):
                return await self._read(statement, index, on_rows, searches)
            if not self.writing:
                await self._lease_pipeline()
            found: bytes = await self._write(IsolatedDryRun.statement, statement, statements=(statement,))
            return found
        except WriteConflict:
            raise
        except Rejected as rejected:
            raise rejected.at(f"/statements/{index}") from None

    async def _read(self, statement: Statement, index: int, on_rows: OnRows | None, searches: bool) -> bytes:
        """Run a read. The search indexes exist for the current version only. Raises Rejected, LeaseExpired."""
        previous_session = self._session
        if previous_session is None or (searches and not self._has_search_indexes):
            self._session = secrets.token_hex(8)
            self._has_search_indexes = searches
        readers = self._project.readers
        reading = readers.query_in_process(
            read_in_transaction, self._base, statement, index,
            searches=self._has_search_indexes, session=str(self._session), on_rows=on_rows,
        )  # fmt: skip
        try:
            self._base, answer = await self._interruptibly(reading)
            return answer
        except VersionGone as gone:
            if searches and previous_session != self._session:
                await readers.end_session(str(self._session))
                self._session = previous_session
                self._has_search_indexes = False
                raise Rejected(
                    "conflict",
                    f"it reads version {gone.requested}, but the search indexes are at {gone.current}; begin again",
                ) from None
            ended = LeaseExpired("its read process was stopped, and the project has changed since; begin again")
            await self._end(ended)
            raise ended from None
        finally:
            if previous_session is not None and previous_session != self._session:
                await readers.end_session(previous_session)

    async def _interruptibly(self, request: Coroutine[Any, Any, T]) -> T:
        """Wait for a request to a query process. Raises Rejected if `_interrupt` cancels it."""
        running = asyncio.create_task(request)
        self._running = running
        try:
            return await running
        except asyncio.CancelledError:
            if not self._stop_reason:
                raise
            raise Rejected("over_budget", self._stop_reason) from None
        finally:
            self._running = None

    async def _write(self, method: Function, *arguments: Any, statements: tuple[Statement, ...] = ()) -> Any:
        """Run a statement in the dry run. Raises Rejected, and like `_dry_run`."""
        answer, is_open = await self._dry_run(method, *arguments, statements=statements)
        if not is_open:
            await self._end(LeaseExpired(f"a statement rolled it back ({answer})"))
        if isinstance(answer, Rejected):
            raise answer
        return answer

    async def _dry_run(self, method: Function, *arguments: Any, statements: tuple[Statement, ...] = ()) -> Any:
        """Call a method of `IsolatedDryRun`. Every error ends the transaction; one of the files stops the project."""
        project = self._project
        request = project.dry_runs.run(project.contract, str(self._session), method, *arguments, statements=statements)
        failure: ShareliteError
        try:
            return await self._interruptibly(request)
        except ShareliteError as problem:
            failure = problem
        except apsw.FullError:
            failure = DiskFull()
        except Exception as problem:
            project.stop_after(problem)
            failure = MutationOutcomeUnknown()
        if self._stop_reason:
            failure = LeaseExpired(self._stop_reason)
        is_expired = isinstance(failure, LeaseExpired)
        await self._end(failure if is_expired else LeaseExpired(f"a statement rolled it back ({failure})"))
        raise failure

    async def _lease_pipeline(self) -> None:
        """Lease the pipeline for the first write. Raises Rejected, WriteConflict, Unavailable."""
        if self._mode == "read_only":
            raise Rejected("forbidden", "this transaction is read-only; begin another one to write")
        await self._project.lease()
        try:
            await self._project.refresh()
            if self._base not in (None, self._project.version):
                raise WriteConflict(self.version, self._project.version)
        except BaseException as problem:
            self._project.release()
            if isinstance(problem, WriteConflict):
                await self._end(problem)
            raise
        self.writing = True
        self._base = self._project.version
        await self._end_session()
        self._session = secrets.token_hex(8)
        await self._dry_run(IsolatedDryRun.begin, sql_guard.WRITE_SECONDS, self._base)
        self._lease.begin(self._loop.time(), LeaseTerms.writing(self._project.limits))
        self._set_timeout()
        for name in self._savepoints:
            await self._write(IsolatedDryRun.savepoint, "SAVEPOINT", name)

    async def _savepoint(self, sql: str) -> Result:
        found = statement_kind.savepoint(sql)
        if found is None:
            raise BadRequest("COMMIT and ROLLBACK are not statements of a transaction; use its own requests")
        verb, name = found
        if self.writing:
            await self._write(IsolatedDryRun.savepoint, verb, name)
        elif verb == "SAVEPOINT":
            if sum(map(len, self._savepoints)) + len(name) > MAX_SAVEPOINT_NAMES:
                raise Rejected("over_budget", "the transaction has too many savepoints; release some")
            self._savepoints.append(name)
        else:
            index = savepoint_number(self._savepoints, name)
            del self._savepoints[index + (verb == "ROLLBACK") :]
        return Result((), (), [], 0, None, 0.0)

    async def _commit_changes(self, id: MutationId | None, tag: str | None) -> Outcome:
        if not self.writing:
            if id is None:
                return Outcome("no_op", self.version)
            return await self._project.mutate(Mutation(self.user, Sql(()), id, None, tag, body_hash(self.id)))
        prepared = await self._dry_run(IsolatedDryRun.finish)
        mutation = Mutation(self.user, prepared, id, None, tag, body_hash(self.id), user_name=self._user_name)
        return await self._project.commit_transaction(mutation)

    async def _end(self, why: ShareliteError) -> None:
        """End the transaction: discard its changes and release the reader and the pipeline. Later calls raise `why`."""
        if self.ended is not None:
            return
        self.ended = why
        if self._timer is not None:
            self._timer.cancel()
        try:
            await self._end_session()
        finally:
            if self.writing:
                self.writing = False
                self._project.release()
            self._project.holders.discard(self)

    async def _end_session(self) -> None:
        session = self._session
        self._session = None
        if session is not None:
            await self._project.readers.end_session(session)

    def _set_timeout(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if self.ended is None:
            self._timer = self._loop.call_at(self._lease.deadline(self._busy), self._on_timeout)

    def _on_timeout(self) -> None:
        expired = self._lease.expired(self._loop.time(), self._busy)
        if expired is None:
            self._set_timeout()
        else:
            self._end_soon(expired)

    def update_rights(self) -> None:
        """End the transaction if its user has lost the access that it needs."""
        if self.ended is None and not self._is_allowed(self.writing):
            self._end_soon(LeaseExpired("your access to the project has changed"))

    def _end_soon(self, why: LeaseExpired) -> None:
        ending = self._loop.create_task(self._interrupt_until_ended(why))
        ending.add_done_callback(lambda done: done.cancelled() or done.exception())

    def _interrupt(self, why: str) -> None:
        if self._running is not None:
            self._stop_reason = why
            self._running.cancel()


class InteractiveTransactions:
    """The transactions opened over HTTP, by id. Event loop's thread."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self._open: dict[str, InteractiveTransaction] = {}
        #: The client and the workspace that each transaction counts towards, and whether the client is a guest.
        self._clients: dict[str, tuple[str, str, bool]] = {}
        #: Ended transactions that are still remembered, to report why they ended.
        self._ended: deque[str] = deque()

    async def begin(
        self,
        project: Project,
        user: str,
        user_name: str | None,
        mode: Mode,
        is_allowed: IsAllowed,
        client: str | None,
        is_guest: bool,
    ) -> InteractiveTransaction:
        """Begin a transaction. `client`: whose limit it counts towards; None if it belongs to a websocket on another
        node. Raises RateLimited if too many are open."""
        self._prune()
        if client is not None and not self._has_room(client, project.workspace, is_guest):
            raise RateLimited("open transactions", 2.0)
        transaction = await InteractiveTransaction.begin(project, user, user_name, mode, is_allowed)
        self._open[transaction.id] = transaction
        if client is not None:
            self._clients[transaction.id] = client, project.workspace, is_guest
        return transaction

    def _has_room(self, client: str, workspace: str, is_guest: bool) -> bool:
        limits = self._limits
        counted = [owner for id, owner in self._clients.items() if self._open[id].ended is None]
        guests = [by_guest for _, within, by_guest in counted if within == workspace]
        share = part_of(limits.http_transactions, workspace, limits.workspace_share)
        return (
            len(counted) < limits.http_transactions
            and sum(name == client for name, _, _ in counted) < limits.http_transactions_per_user
            and len(guests) < share
            and not (is_guest and sum(guests) >= part_of(share, GUESTS, limits.workspace_share))
        )

    def get(self, id: str, project: str, user: str) -> InteractiveTransaction:
        """Find a transaction of this user. Raises LeaseExpired if there is none."""
        transaction = self._open.get(id)
        if transaction is None or (transaction.project, transaction.user) != (project, user):
            raise LeaseExpired("there is no open transaction with this id")
        return transaction

    def is_writing(self, id: str) -> bool:
        """Whether this transaction is open and has started to write."""
        transaction = self._open.get(id)
        return transaction is not None and transaction.writing

    async def close(self) -> None:
        for transaction in list(self._open.values()):
            await transaction.abort("the server is shutting down")

    def _prune(self) -> None:
        ended = [id for id, each in self._open.items() if each.ended is not None and id not in self._ended]
        self._ended += ended
        while len(self._ended) > MAX_REMEMBERED:
            self._open.pop(gone := self._ended.popleft(), None)
            self._clients.pop(gone, None)


def update_transaction_rights(project: Project) -> None:
    """Call `update_rights` of all transactions of a project."""
    for holder in list(project.holders):
        if isinstance(holder, InteractiveTransaction):
            holder.update_rights()


@uncancelled
async def resolve_lost_commit(
    project: Project, user: str, id: MutationId, transaction: str, why: str = "the transaction has ended"
) -> Outcome:
    """Return the outcome of the commit of a lost transaction. If it was never committed, this records a rejection under
    its id, so that it cannot be committed later. Raises StatementRejected, NotProcessed."""
    gone = LeaseExpired(f"{why}, and it was not committed")
    prepared = PreparedChanges(0, rejection=Rejected(gone.code, str(gone)).rejection())
    await project.lease()
    try:
        outcome = await project.commit_transaction(Mutation(user, prepared, id, body_hash=body_hash(transaction)))
    finally:
        project.release()
    if outcome.rejection is not None:
        raise StatementRejected(outcome)
    return outcome


def body_hash(transaction: str) -> bytes:
    """The body hash of a transaction's commit."""
    return hashlib.sha256(b"transaction " + transaction.encode()).digest()[:16]
