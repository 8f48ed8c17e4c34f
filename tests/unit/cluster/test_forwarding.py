"""Mutations that a follower forwards to the leader, without a cluster (SPEC K4)."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from types import SimpleNamespace
from typing import Any

import pytest

from sharelite.cluster import mutation_codec
from sharelite.cluster.forwarding import Forwarding, SubmitMutation
from sharelite.cluster.node_links import NodeLinks
from sharelite.cluster.raft_port import RaftRole
from sharelite.common.errors import BadRequest, MutationOutcomeUnknown, Quarantined
from sharelite.common.model import Edit, Mutation, MutationId, Operation, Outcome
from tests.support.free_ports import free_port

EDIT = Edit((Operation("s", "note", ("n",), {"text": "x"}),))
Leader = Callable[[int], Awaitable[Outcome]]


class FollowerProject:
    """A project on the follower, which lacks version 8 because its replica is being repaired."""

    id = "p"

    async def wait_for_version(self, version: int) -> None:
        if version == 8:
            raise Quarantined("p", "it is being copied from other nodes")


def forward(mutation: Mutation, leader: Leader) -> Outcome:
    """Send a mutation through node a. `leader` answers as node b, given the number of the attempt; the first answer is
    lost."""

    async def run() -> Outcome:
        a = NodeLinks(bytes(32), "cluster", "a")
        b = NodeLinks(bytes(32), "cluster", "b")
        attempts = 0

        async def mutate(node: str, request: SubmitMutation) -> bytes:
            nonlocal attempts
            attempts += 1
            if attempts == 1:
                a.abandon("b")
            return mutation_codec.encode(await leader(attempts))

        follower: Any = SimpleNamespace(leading=False, role=RaftRole(False, 1, "b"))
        forwarding = Forwarding(follower, a, lambda id: pytest.fail("a follower must not run mutations"))
        b.handle(SubmitMutation, mutate)
        port = free_port()
        await b.listen(f"127.0.0.1:{port}")
        a.connect({"b": f"127.0.0.1:{port}"})
        try:
            project: Any = FollowerProject()
            return await forwarding.submit(project, mutation)
        finally:
            await forwarding.close()
            await a.close()
            await b.close()

    return asyncio.run(run())


async def repaired_later(attempt: int) -> Outcome:
    if attempt == 2:
        raise Quarantined("p", "it is being copied from other nodes")
    return Outcome("committed", 7)


def test_a_mutation_that_may_be_committed_is_not_reported_as_unprocessed() -> None:  # K4
    assert forward(Mutation("ann", EDIT, MutationId("1" * 32, 1)), repaired_later) == Outcome("committed", 7)


def test_a_lost_answer_to_a_mutation_without_an_id_is_unknown() -> None:  # K4
    with pytest.raises(MutationOutcomeUnknown):
        forward(Mutation("ann", EDIT), repaired_later)


def test_a_commit_that_this_node_cannot_show_is_not_reported_as_unprocessed() -> None:  # K4
    async def committed(attempt: int) -> Outcome:
        return Outcome("committed", 8)

    with pytest.raises(MutationOutcomeUnknown):
        forward(Mutation("ann", EDIT, MutationId("1" * 32, 1)), committed)


def test_a_mutation_that_cannot_be_forwarded_is_reported_as_unprocessed() -> None:  # K4
    deep: Any = []
    for _ in range(2000):
        deep = [deep]
    edit = Edit((Operation("s", "note", ("n",), {"text": deep}),))
    with pytest.raises(BadRequest, match="cannot be forwarded"):
        forward(Mutation("ann", edit, MutationId("1" * 32, 1)), repaired_later)
