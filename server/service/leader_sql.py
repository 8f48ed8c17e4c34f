"""SQL that a follower has the leader run: changes of tables, and the transactions of connections (SPEC K4).

The follower has authenticated the caller, and passes the identity on over the links between nodes, which clients cannot
reach. The leader answers in `follower_requests.py`, and checks access again.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress

from msgspec import Struct

from ..access.auth import Identity
from ..cluster import mutation_codec
from ..cluster.forwarding import ForwardedError, offload_if_large
from ..cluster.node_links import RemoteError
from ..cluster.node_messages import NodeMessage
from ..common.errors import MutationOutcomeUnknown, NotProcessed, ShareliteError, Unavailable
from ..common.model import MutationId, Outcome, Rejection
from ..project.sql.project_sql import StatementRejected
from ..replication.node import Node
from ..sql.sql_requests import Mode, SqlRequest
from ..sql.transaction_lease import LeaseExpired
from .project_access import ProjectAccess

#: Time limit for a rollback on the leader. Afterwards the transaction times out there.
ROLLBACK_SECONDS = 5.0
LEADER_LOST = "the cluster lost its leader, which rolled the transaction back"


class RunStep(Struct, frozen=True, tag=True):
    """`statements`: encoded by `mutation_codec`. The other members are those of `SqlRequest`."""

    statements: bytes
    atomic: bool
    id: MutationId | None
    transaction: str | None


class BeginStep(Struct, frozen=True, tag=True):
    mode: Mode


class CommitStep(Struct, frozen=True, tag=True):
    transaction: str
    id: MutationId | None
    tag: str | None


class RollbackStep(Struct, frozen=True, tag=True):
    transaction: str


SqlStep = RunStep | BeginStep | CommitStep | RollbackStep


class TransactionState(Struct, frozen=True):
    id: str
    version: int
    writing: bool


class LeaderFailure(Struct, frozen=True):
    """An error of the leader. `version`: of a StatementRejected."""

    rejection: Rejection
    version: int | None
    retry_after: float | None


class SqlFromLeader(Struct, frozen=True):
    """`index`: of the cluster after the step. `response`: to statements; `outcome`: of a commit, encoded by
    `mutation_codec`. `transaction`: None unless it is open."""

    index: int
    response: bytes
    outcome: bytes
    transaction: TransactionState | None
    failure: LeaderFailure | None

    def raise_failure(self) -> None:
        if self.failure is not None and self.failure.version is not None:
            raise StatementRejected(Outcome("rejected", self.failure.version, self.failure.rejection))
        if self.failure is not None:
            raise RemoteRejection(self.failure)


class SqlForLeader(NodeMessage[SqlFromLeader], frozen=True):
    """To the leader: perform one step for a caller whom the sender has authenticated."""

    identity: Identity
    project: str
    step: SqlStep


class RemoteRejection(ShareliteError):
    """An error of the leader, passed on unchanged."""

    def __init__(self, failure: LeaderFailure) -> None:
        self.code = failure.rejection.code
        self.message = failure.rejection.message
        self.errors = failure.rejection.errors
        self.retry_after = failure.retry_after


class LeaderSql:
    """The leader, on behalf of one caller. All methods raise NotLeading (nothing happened), MutationOutcomeUnknown and
    ForwardedError; those that return a result also raise the leader's errors."""

    def __init__(self, node: Node, access: ProjectAccess) -> None:
        self._node = node
        self._access = access

    @staticmethod
    def unless_leading(access: ProjectAccess) -> LeaderSql | None:
        """None if this node can do the work itself."""
        node = access.services.node
        return None if node.leading else LeaderSql(node, access)

    async def ask(self, step: SqlStep) -> SqlFromLeader:
        try:
            return await self._node.ask_leader(SqlForLeader(self._access.identity, self._access.id, step))
        except RemoteError as error:
            raise ForwardedError(error) from None

    async def run(self, request: SqlRequest) -> bytes:
        """Run statements that change tables."""
        return (await self._write(await _run_step(request, None))).response

    async def commit(self, transaction: str, id: MutationId | None, tag: str | None) -> Outcome:
        """Commit a transaction, or return its outcome if it is gone."""
        outcome: Outcome = mutation_codec.decode((await self._write(CommitStep(transaction, id, tag))).outcome)
        return outcome

    async def _write(self, step: SqlStep) -> SqlFromLeader:
        """Returns when this node has applied the result, so that the caller reads their own write."""
        answer = await self.ask(step)
        answer.raise_failure()
        await self._node.wait_until_visible(self._access.id, answer.index)
        return answer


class RemoteTransaction:
    """One transaction on the leader. Its members are those of `InteractiveTransaction`."""

    def __init__(self, leader: LeaderSql, state: TransactionState) -> None:
        self._leader = leader
        self.id = state.id
        self.version = state.version
        self.writing = state.writing
        self.ended: LeaseExpired | None = None

    @classmethod
    async def begin(cls, leader: LeaderSql, mode: Mode) -> RemoteTransaction:
        """Does not raise MutationOutcomeUnknown: if the transaction has begun and was lost, the leader rolls it back.
        Cancelling the caller rolls it back, too."""

        async def begin_on_leader() -> RemoteTransaction:
            answer = await leader.ask(BeginStep(mode))
            answer.raise_failure()
            if answer.transaction is None:
                raise LeaseExpired(LEADER_LOST)
            return cls(leader, answer.transaction)

        beginning = asyncio.ensure_future(begin_on_leader())
        try:
            return await asyncio.shield(beginning)
        except MutationOutcomeUnknown:
            raise Unavailable("the cluster lost its leader; begin the transaction again") from None
        except asyncio.CancelledError:
            with suppress(ShareliteError):
                await (await beginning).rollback()
            raise

    async def run(self, request: SqlRequest) -> bytes:
        """Raises the leader's errors, and LeaseExpired."""
        if self.ended is not None:
            raise self.ended
        try:
            answer = await self._leader.ask(await _run_step(request, self.id))
        except NotProcessed:
            self.ended = LeaseExpired(LEADER_LOST)
            raise self.ended from None
        if answer.transaction is None:
            self.ended = LeaseExpired(LEADER_LOST)
            self.writing = False
        else:
            self.writing = answer.transaction.writing
        answer.raise_failure()
        return answer.response

    async def commit(self, id: MutationId | None, tag: str | None) -> Outcome:
        self.ended = LeaseExpired("it has already been committed or rejected")
        return await self._leader.commit(self.id, id, tag)

    async def rollback(self) -> None:
        """Roll back the transaction if it has not ended. If the leader is unreachable, it times out there."""
        if self.ended is None:
            self.ended = LeaseExpired("it was rolled back")
            with suppress(NotProcessed, TimeoutError):
                async with asyncio.timeout(ROLLBACK_SECONDS):
                    await self._leader.ask(RollbackStep(self.id))


async def _run_step(request: SqlRequest, transaction: str | None) -> RunStep:
    """Raises BadRequest."""
    statements = await offload_if_large(mutation_codec.encode, request.statements, request.size)
    return RunStep(statements, request.atomic, request.id, transaction)
