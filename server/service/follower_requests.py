"""The leader's side of `leader_sql.py`."""

from __future__ import annotations

import msgspec

from ..budget import Reservation
from ..cluster import mutation_codec
from ..cluster.forwarding import WrongNode, offload_if_large
from ..errors import ShareliteError
from ..model import Rejection
from ..project.interactive_transactions import InteractiveTransaction
from ..project.project_sql import StatementRejected
from ..replication.cluster_node import ClusterNode
from ..sql.sql_requests import SqlRequest
from .leader_sql import (
    BeginStep,
    CommitStep,
    LeaderFailure,
    RollbackStep,
    RunStep,
    SqlForLeader,
    SqlFromLeader,
    TransactionState,
)
from .permissions import ProjectAction
from .project_access import ProjectAccess
from .services import Services
from .sql_access import SqlAccess


async def answer_follower(services: Services, node: ClusterNode, follower: str, content: bytes) -> bytes:
    """Perform one step for a caller of another node. Raises WrongNode."""
    if not node.cluster.leading:
        raise WrongNode
    request = msgspec.msgpack.decode(content, type=SqlForLeader)
    answer = SqlFromLeader()
    transaction: InteractiveTransaction | None = None
    try:
        sql = SqlAccess(await ProjectAccess.find(services, request.identity, request.project, ProjectAction.QUERY))
        match step := request.step:
            case BeginStep():
                transaction = await sql.begin(step.mode, client=None)
            case RunStep():
                transaction = None if step.transaction is None else sql.transaction(step.transaction)
                with Reservation(services.catalog.memory, f"user {request.identity.user}") as memory:
                    memory.add(len(content))
                    statements = await offload_if_large(mutation_codec.decode, step.statements, len(content))
                    run = SqlRequest(statements, step.atomic, step.id)
                    answer.response = await (sql.run(run) if transaction is None else sql.run_in(transaction, run))
            case CommitStep():
                answer.outcome = mutation_codec.encode(await sql.commit(step.transaction, step.id, step.tag))
            case RollbackStep():
                await sql.rollback(step.transaction)
    except ShareliteError as problem:
        version = problem.version if isinstance(problem, StatementRejected) else None
        rejection = Rejection(problem.code, str(problem), problem.errors)
        answer.failure = LeaderFailure(rejection, version, getattr(problem, "retry_after", None))
    if transaction is not None and transaction.ended is None:
        answer.transaction = TransactionState(transaction.id, transaction.version, transaction.writing)
    answer.index = node.cluster.visible_index
    return msgspec.msgpack.encode(answer)
