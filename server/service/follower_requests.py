"""The leader's side of `leader_sql.py`."""

from __future__ import annotations

from ..cluster import mutation_codec
from ..cluster.forwarding import WrongNode, offload_if_large
from ..common.errors import ShareliteError
from ..common.model import Rejection
from ..processes.budget import Reservation
from ..processes.request_threads import UsingThreads
from ..project.sql.interactive_transactions import InteractiveTransaction
from ..project.sql.project_sql import StatementRejected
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


async def answer_follower(services: Services, follower: str, request: SqlForLeader) -> SqlFromLeader:
    """Perform one step for a caller of another node. Raises WrongNode."""
    node = services.node
    if not node.leading:
        raise WrongNode
    response = outcome = b""
    failure = state = None
    transaction: InteractiveTransaction | None = None
    try:
        access = await ProjectAccess.find(services, request.identity, request.project, ProjectAction.QUERY)
        sql = SqlAccess(access)
        match step := request.step:
            case BeginStep():
                transaction = await sql.begin(step.mode, client=None)
            case RunStep():
                transaction = None if step.transaction is None else sql.transaction(step.transaction)
                memory = Reservation(access.memory, f"user {request.identity.user}")
                with memory, UsingThreads(access.share.threads):
                    memory.add(len(step.statements))
                    run = await offload_if_large(_decode, step, len(step.statements))
                    response = await (sql.run(run) if transaction is None else sql.run_in(transaction, run))
            case CommitStep():
                outcome = mutation_codec.encode(await sql.commit(step.transaction, step.id, step.tag))
            case RollbackStep():
                await sql.rollback(step.transaction)
    except ShareliteError as problem:
        version = problem.version if isinstance(problem, StatementRejected) else None
        rejection = Rejection(problem.code, str(problem), problem.errors)
        failure = LeaderFailure(rejection, version, problem.retry_after)
    if transaction is not None and transaction.ended is None:
        state = TransactionState(transaction.id, transaction.version, transaction.writing)
    return SqlFromLeader(node.visible_index, response, outcome, state, failure)


def _decode(step: RunStep) -> SqlRequest:
    """Classifying long statements takes much longer than decoding them."""
    return SqlRequest(mutation_codec.decode(step.statements), step.atomic, step.id)
