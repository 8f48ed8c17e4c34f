"""Forwards mutations to the leader and returns the outcome once this node has applied it (SPEC K4).

After a lost or late answer or a change of leader, the mutation is sent again with the same id. If it has none, the
client gets `unknown`, never a false failure. Event loop's thread.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from concurrent.futures import Executor
from contextlib import AbstractAsyncContextManager, suppress
from typing import Any, Protocol

from ..common.errors import (
    BadRequest,
    MutationOutcomeUnknown,
    NotLeading,
    NotProcessed,
    OutOfOrder,
    ShareliteError,
    TooLarge,
)
from ..common.model import Mutation, Outcome
from ..processes.request_threads import UsingThreads, offload
from . import mutation_codec
from .cluster_replicator import ClusterReplicator
from .node_links import INTERNAL, NodeLinks, RemoteError, Unreachable
from .node_messages import NodeMessage

logger = logging.getLogger(__name__)

#: Seconds to look for a leader before the client gets `unknown` or `not leading`.
LEADER_SECONDS = 12.0
#: Seconds the leader may take for one mutation: 200,000 rows take a busy machine a minute. A lost or replaced leader is
#: noticed immediately.
ANSWER_SECONDS = 120.0
#: Larger mutations are encoded on a worker thread, so that the event loop keeps answering requests and pings.
LARGE_BYTES = 256 << 10
#: Seconds between attempts while there is no leader.
RETRY_SECONDS = 0.05
#: Seconds to retry a gap in a client's counters, which mutations sent through other nodes may be about to close.
GAP_SECONDS = 1.0
#: Errors of a mutation that cannot be sent to another node.
ENCODING_ERRORS = (BadRequest, TooLarge)


class SubmitMutation(NodeMessage[bytes], frozen=True):
    """Run a mutation on the leader. It and the answer, its outcome, are encoded by `mutation_codec`, which can take a
    worker thread."""

    project: str
    mutation: bytes


class LocalProject(Protocol):
    """A project that is open on this node."""

    id: str
    request_threads: Executor

    def submit(self, mutation: Mutation) -> asyncio.Future[Outcome]: ...
    async def wait_for_version(self, version: int) -> None: ...


class WrongNode(ShareliteError):
    """This node does not lead. The request had no effect; send it to another node."""

    code = "not_on_node"

    def __str__(self) -> str:
        return "this node is not the leader of the cluster"


class ForwardedError(NotProcessed):
    """An error reported by the leader, passed on unchanged."""

    def __init__(self, error: RemoteError) -> None:
        self.code = error.code
        self._message = str(error)
        self.retry_after = error.retry_after

    def __str__(self) -> str:
        return self._message


class Forwarding:
    """Sends mutations to the leader. `hold` opens a project by id for mutations from other nodes."""

    def __init__(
        self,
        cluster: ClusterReplicator,
        links: NodeLinks,
        hold: Callable[[str], AbstractAsyncContextManager[LocalProject]],
    ) -> None:
        self._cluster = cluster
        self._links = links
        self._hold = hold
        self._leader: str | None = None
        self._role_change = asyncio.Event()
        self._tasks: set[asyncio.Task[None]] = set()
        links.handle(SubmitMutation, self._handle_mutate)

    def role_changed(self) -> None:
        """Fail requests to a former leader, so that they are sent to the new one."""
        leader = self._cluster.role.leader_node
        if self._leader is not None and leader not in (None, self._leader):
            self._links.abandon(self._leader)
        self._leader = leader or self._leader
        self._role_change.set()
        self._role_change.clear()

    def submit(self, project: LocalProject, mutation: Mutation) -> asyncio.Future[Outcome]:
        future: asyncio.Future[Outcome] = asyncio.get_running_loop().create_future()
        self._start(project, mutation, future, False)
        return future

    def resubmit(
        self, project: LocalProject, mutation: Mutation, future: asyncio.Future[Outcome], problem: NotProcessed
    ) -> None:
        """Forward a mutation that was in progress when this node stopped leading."""
        maybe_committed = isinstance(problem, MutationOutcomeUnknown)
        if maybe_committed and mutation.id is None:
            future.set_exception(problem)
        else:
            self._start(project, mutation, future, maybe_committed)

    async def close(self) -> None:
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)

    def _start(
        self, project: LocalProject, mutation: Mutation, future: asyncio.Future[Outcome], maybe_committed: bool
    ) -> None:
        task = asyncio.create_task(self._forward(project, mutation, future, maybe_committed))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _forward(
        self, project: LocalProject, mutation: Mutation, future: asyncio.Future[Outcome], maybe_committed: bool
    ) -> None:
        loop = asyncio.get_running_loop()
        started = loop.time()
        problem: ShareliteError = MutationOutcomeUnknown()  # also if this task is cancelled
        try:
            try:
                outcome = await self._submit_with_retries(project, mutation, maybe_committed)
            except (NotProcessed, *ENCODING_ERRORS) as error:
                problem = error
                return
            # This node needs about as long as the leader did. If it falls behind, for example on a full disk, the
            # outcome is unknown.
            async with asyncio.timeout(LEADER_SECONDS + loop.time() - started):
                await project.wait_for_version(outcome.version)
            if not future.done():
                future.set_result(outcome)
        except (ShareliteError, TimeoutError) as error:
            logger.info("project %s: a commit of the leader did not arrive here: %s", project.id, error)
        except Exception:  # an unexpected error does not tell whether the mutation was committed
            logger.exception("project %s: forwarding a mutation to the leader failed", project.id)
        finally:
            if not future.done():
                future.set_exception(problem)

    async def _submit_with_retries(self, project: LocalProject, mutation: Mutation, maybe_committed: bool) -> Outcome:
        """Retry until the leader answers. `maybe_committed`: the mutation may already have been committed."""
        loop = asyncio.get_running_loop()
        started = loop.time()
        while True:
            remaining = started + LEADER_SECONDS - loop.time()
            try:
                return await self._submit_once(project, mutation, remaining)
            except OutOfOrder:  # certainly not committed
                if loop.time() - started > GAP_SECONDS:
                    raise
            except (NotProcessed, *ENCODING_ERRORS) as problem:
                if isinstance(problem, MutationOutcomeUnknown) or (
                    isinstance(problem, Unreachable) and problem.was_sent
                ):
                    maybe_committed = True
                elif not maybe_committed and not isinstance(problem, NotLeading | Unreachable):
                    raise
            if maybe_committed and mutation.id is None:
                raise MutationOutcomeUnknown
            if remaining <= RETRY_SECONDS:
                raise MutationOutcomeUnknown() if maybe_committed else NotLeading()
            with suppress(TimeoutError):
                async with asyncio.timeout(RETRY_SECONDS):
                    await self._role_change.wait()

    async def _submit_once(self, project: LocalProject, mutation: Mutation, seconds: float) -> Outcome:
        if self._cluster.leading:
            return await asyncio.shield(project.submit(mutation))
        leader = self._cluster.role.leader_node
        if leader is None or leader == self._links.me:
            raise NotLeading
        try:
            packed = await offload_if_large(mutation_codec.encode, mutation, mutation.size)
            answer = await self._links.request(leader, SubmitMutation(project.id, packed), seconds, ANSWER_SECONDS)
        except RemoteError as error:
            raise _local_error(error) from None
        outcome: Outcome = mutation_codec.decode(answer)
        return outcome

    async def _handle_mutate(self, node: str, request: SubmitMutation) -> bytes:
        """Run a mutation that another node forwarded to this leader."""
        if not self._cluster.leading:
            raise WrongNode
        try:
            async with self._hold(request.project) as project:
                with UsingThreads(lambda: project.request_threads):
                    mutation = await offload_if_large(mutation_codec.decode, request.mutation, len(request.mutation))
                return mutation_codec.encode(await asyncio.shield(project.submit(mutation)))
        except NotLeading:
            raise WrongNode from None


async def offload_if_large(function: Callable[[Any], Any], value: Any, size: int) -> Any:
    """Call a function, on a worker thread if the value is large."""
    return await offload(function, value) if size > LARGE_BYTES else function(value)


def _local_error(error: RemoteError) -> NotProcessed:
    """Map the leader's error to the exception to handle here. The message of an OutOfOrder contains its counters."""
    if error.code == WrongNode.code:
        return NotLeading()
    # The other errors may have happened after the commit: the answer is too large with its results, which a repeated
    # request does not get.
    if error.code in (MutationOutcomeUnknown.code, INTERNAL, TooLarge.code):
        return MutationOutcomeUnknown()
    if error.code == OutOfOrder.code:
        return RemoteOutOfOrder(str(error))
    return ForwardedError(error)


class RemoteOutOfOrder(OutOfOrder):
    """An OutOfOrder reported by another node."""

    def __init__(self, message: str) -> None:
        self._message = message

    def __str__(self) -> str:
        return self._message
