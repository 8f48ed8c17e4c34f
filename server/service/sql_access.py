"""One caller's access to a project with SQL: single requests and interactive transactions (SPEC Q).

Responses are JSON, because query processes encode the rows. On a follower, the leader changes tables and runs the
transactions that may write; see `leader_sql.py`.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, aclosing
from functools import partial

from ..access.auth import Identity
from ..common.errors import BadRequest, ShareliteError, Unauthenticated
from ..common.model import Mutation, MutationId, Outcome, Result, Sql, Statement
from ..project.sql import project_sql
from ..project.sql.interactive_transactions import InteractiveTransaction, resolve_lost_commit
from ..project.sql.project_sql import ResponseEnd, StatementRejected
from ..sql import statement_kind
from ..sql.sql_requests import Mode, SqlRequest
from ..sql.statement_runner import Description
from ..sql.transaction_lease import LeaseExpired
from .leader_sql import LeaderSql, RemoteTransaction
from .permissions import ProjectAction, ProjectRights, sql_action
from .project_access import ProjectAccess


class SqlAccess:
    """Transactions have names here, so that any later request of the same user can continue them. Denied actions raise
    as `ProjectAccess.require`."""

    def __init__(self, access: ProjectAccess) -> None:
        self._access = access
        self._transactions = access.services.transactions

    async def run(self, request: SqlRequest) -> bytes:
        """Run statements outside a transaction. Raises as `project_sql.run`."""
        access = self._access
        if request.has_ddl and (leader := LeaderSql.unless_leading(access)) is not None:
            access.require(sql_action(request))
            return await leader.run(request)
        action = sql_action(request)
        identity = access.identity
        async with access.hold(action) as project:
            return await project_sql.run(project, request, identity.user, identity.name, access.checker(action))

    async def read_lines(self, request: SqlRequest, stack: AsyncExitStack) -> AsyncGenerator[bytes]:
        """Stream the rows of reads as NDJSON. The project stays open until `stack` is closed."""
        project = await stack.enter_async_context(self._access.hold(sql_action(request)))
        project_sql.check(request)
        if not request.reads:
            raise BadRequest(
                "application/x-ndjson is only available for statements that only read; accept JSON instead"
            )
        await project_sql.wait_for_consistency(project, request)
        return project_sql.stream_lines(project, request, self._access.checker(ProjectAction.QUERY))

    async def run_for_values(
        self, statements: tuple[Statement, ...], tag: str | None
    ) -> tuple[int, tuple[Result, ...]]:
        """Run statements as one mutation, or as one read if none of them can write. Returns the version and the result
        of each statement as Python values. Raises StatementRejected, NotProcessed."""
        request = SqlRequest(statements)
        project_sql.check(request)
        async with self._access.hold(sql_action(request)) as project:
            read = await project_sql.read_results(project, statements)
            if read is not None:
                return read
            identity = self._access.identity
            outcome = await project.mutate(
                Mutation(identity.user, Sql(statements, answered=True), tag=tag, user_name=identity.name)
            )
        if outcome.rejection is not None:
            raise StatementRejected(outcome)
        return outcome.version, outcome.results or ()

    async def begin(self, mode: Mode, client: str | None) -> InteractiveTransaction:
        """Begin a transaction on this node. `client`: see `InteractiveTransactions.begin`."""
        access = self._access
        mode = _allowed_mode(access, mode)
        async with access.hold(ProjectAction.QUERY) as project:  # the transaction keeps the project open afterwards
            return await self._transactions.begin(
                project,
                access.identity.user,
                access.identity.name,
                mode,
                partial(_may_continue, access),
                client,
                access.is_guest,
            )

    def transaction(self, name: str) -> InteractiveTransaction:
        """One of the caller's transactions. Raises LeaseExpired."""
        return self._transactions.get(name, self._access.id, self._access.identity.user)

    async def run_in(self, transaction: InteractiveTransaction, request: SqlRequest) -> bytes:
        """Raises as `InteractiveTransaction.run`."""
        _check_in_transaction(self._access, request)
        return await transaction.run(request)

    async def commit(self, name: str, id: MutationId | None, tag: str | None) -> Outcome:
        """Commit a transaction. With an id, this can be repeated even if the transaction is gone. Raises as
        `InteractiveTransaction.commit`."""
        async with self._access.hold(_commit_action(id, self._transactions.is_writing(name))) as project:
            try:
                return await self.transaction(name).commit(id, tag)
            except LeaseExpired as expired:
                if id is None:
                    raise
                return await resolve_lost_commit(project, self._access.identity.user, id, name, expired.why)

    async def rollback(self, name: str) -> None:
        """Roll back a transaction, interrupting a running statement. Raises LeaseExpired."""
        self._access.require(ProjectAction.QUERY)
        await self.transaction(name).abort("it was rolled back")


class SqlSession:
    """The SQL of one connection. It has at most one transaction, and keeps its project open until `close`."""

    def __init__(self, access: ProjectAccess) -> None:
        self.transaction: InteractiveTransaction | RemoteTransaction | None = None
        self._access = access
        self._stack = AsyncExitStack()

    async def open(self) -> tuple[int, str]:
        """Open the project. Returns its version and epoch."""
        project = await self._access.keep_open(ProjectAction.QUERY, self._stack)
        return project.version, project.epoch

    @property
    def identity(self) -> Identity:
        return self._access.identity

    def check(self) -> ProjectRights:
        """Call this for every message: tokens expire, members are removed, and projects are deleted. An error ends the
        connection."""
        if self._access.identity.is_expired:
            raise Unauthenticated
        return self._access.require(ProjectAction.QUERY)

    def renew(self, identity: Identity) -> None:
        """Continue with the identity of a new token. Raises BadRequest."""
        if identity.user != self._access.identity.user:
            raise BadRequest("the new token belongs to another user; open a new connection for it")
        self._access.identity = identity

    async def close(self, why: str) -> None:
        async with self._stack:
            await self.abort(why)

    async def run(self, request: SqlRequest) -> AsyncGenerator[bytes | ResponseEnd]:
        """Run statements, in the transaction if there is one. Yields the rows of long reads, then the response."""
        access = self._access
        transaction = self.transaction
        project = await access.keep_open(ProjectAction.QUERY, self._stack)
        if transaction is not None:
            _check_in_transaction(access, request)
        if isinstance(transaction, RemoteTransaction):
            yield ResponseEnd(await transaction.run(request))
            return
        if transaction is not None:
            pieces = project_sql.stream(project, lambda spool: transaction.run(request, spool.put))
        elif request.reads and request.id is None:
            access.require(sql_action(request))
            project_sql.check(request)
            await project_sql.wait_for_consistency(project, request)
            pieces = project_sql.stream_results(project, request, access.checker(ProjectAction.QUERY))
        else:
            yield ResponseEnd(await SqlAccess(access).run(request))
            return
        async with aclosing(pieces):
            async for piece in pieces:
                yield piece

    async def describe(self, sql: str, version: int) -> Description | None:
        """Describe a statement, based on the tables of this version or a later one. None if it neither reads nor writes
        rows. Raises Rejected."""
        if statement_kind.kind(sql) not in ("read", "write"):
            return None
        self._access.require(ProjectAction.QUERY)
        project = await self._access.keep_open(ProjectAction.QUERY, self._stack)
        await project_sql.wait_for_version(project, version)
        return await project_sql.describe(project, sql)

    async def begin(self, mode: Mode, version: int) -> InteractiveTransaction | RemoteTransaction:
        """Begin a transaction that reads this version or a later one."""
        if self.transaction is not None:
            raise BadRequest("a transaction is already open; commit it or roll it back")
        access = self._access
        mode = _allowed_mode(access, mode)
        if mode != "read_only" and (leader := LeaderSql.unless_leading(access)) is not None:
            self.transaction = await RemoteTransaction.begin(leader, mode)
        else:
            project = await access.keep_open(ProjectAction.QUERY, self._stack)
            await project_sql.wait_for_version(project, version)
            self.transaction = await InteractiveTransaction.begin(
                project, access.identity.user, access.identity.name, mode, partial(_may_continue, access)
            )
        return self.transaction

    async def commit(self, lost: str | None, id: MutationId | None, tag: str | None) -> Outcome:
        """Commit the open transaction. Without one, return the outcome of the commit with this id of the transaction
        named `lost`. Raises as `InteractiveTransaction.commit`."""
        access = self._access
        transaction = self.transaction
        try:
            access.require(_commit_action(id, transaction is not None and transaction.writing))
        except ShareliteError:
            await self.rollback()  # the client considers the transaction finished in any case
            raise
        self.transaction = None
        name = lost if transaction is None else transaction.id
        try:
            if transaction is None:
                raise LeaseExpired("this connection has no open transaction")
            return await transaction.commit(id, tag)
        except LeaseExpired as expired:
            if id is None or name is None:
                raise
            if (leader := LeaderSql.unless_leading(access)) is not None:
                return await leader.commit(name, id, tag)
            project = await access.keep_open(ProjectAction.QUERY, self._stack)
            why = () if transaction is None else (expired.why,)
            return await resolve_lost_commit(project, access.identity.user, id, name, *why)

    async def rollback(self) -> None:
        transaction = self.transaction
        self.transaction = None
        if transaction is not None:
            await transaction.rollback()

    async def abort(self, why: str) -> None:
        """End the open transaction, interrupting a statement that runs on this node."""
        if isinstance(self.transaction, InteractiveTransaction):
            await self.transaction.abort(why)
        else:
            await self.rollback()


def _allowed_mode(access: ProjectAccess, mode: Mode) -> Mode:
    """`immediate` blocks other writers, so it counts as a write. Callers who cannot write get `read_only`."""
    access.require(ProjectAction.WRITE if mode == "immediate" else ProjectAction.QUERY)
    return mode if access.can(ProjectAction.WRITE) else "read_only"


def _may_continue(access: ProjectAccess, is_writing: bool) -> bool:
    return access.can(ProjectAction.WRITE if is_writing else ProjectAction.QUERY)


def _check_in_transaction(access: ProjectAccess, request: SqlRequest) -> None:
    request.check_in_transaction()
    access.require(sql_action(request))


def _commit_action(id: MutationId | None, is_writing: bool) -> ProjectAction:
    """With an id, even a commit without changes is recorded."""
    return ProjectAction.WRITE if is_writing or id is not None else ProjectAction.QUERY
