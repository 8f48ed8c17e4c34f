"""Connections between nodes: authentication, and the outcome of requests (SPEC K19)."""

from __future__ import annotations

import asyncio
import os
import pickle
from collections.abc import Awaitable, Callable
from typing import Any

import msgpack
import pytest
from msgspec.structs import replace
from websockets.asyncio.client import connect
from websockets.exceptions import ConnectionClosed

from sharelite.cluster import mutation_codec, node_links
from sharelite.cluster.node_links import MAX_FRAME, NodeLinks, RemoteError, Unreachable
from sharelite.cluster.node_messages import NodeMessage
from sharelite.common.errors import BadRequest, TooLarge, Unavailable
from sharelite.common.model import (
    Edit,
    Mutation,
    MutationId,
    Operation,
    Outcome,
    Rejection,
    Sql,
    Statement,
    ValidationError,
)
from tests.support.free_ports import free_port

KEY = bytes(32)
OTHER = bytes([1]) * 32


class Echo(NodeMessage[tuple[str, Any]], frozen=True):
    content: Any


class Slow(NodeMessage[Any], frozen=True):
    content: Any


class Count(NodeMessage[int], frozen=True):
    start: int = 0


def run_linked(scenario: Callable[[NodeLinks, NodeLinks], Awaitable[None]]) -> None:
    async def run() -> None:
        ports = {"a": free_port(), "b": free_port()}
        pair = {name: NodeLinks(KEY, "cluster", name) for name in ports}
        try:
            for name, port in ports.items():
                await pair[name].listen(f"127.0.0.1:{port}")
                pair[name].connect({other: f"127.0.0.1:{ports[other]}" for other in ports})
            await asyncio.wait_for(scenario(pair["a"], pair["b"]), 30)
        finally:
            for each in pair.values():
                await each.close()

    asyncio.run(run())


async def _echo(node: str, request: Echo) -> tuple[str, Any]:
    return node, request.content


async def _reject(node: str, request: Count) -> Any:
    raise Unavailable("not now", 3.0)


async def _forever(node: str, request: Count) -> Any:
    await asyncio.Event().wait()


def test_a_request_returns_a_response_or_an_error() -> None:
    async def scenario(a: NodeLinks, b: NodeLinks) -> None:
        b.handle(Echo, _echo)
        b.handle(Count, _reject)
        assert await a.request("b", Echo({"x": [b"1", None, 2.5]})) == ("a", {"x": [b"1", None, 2.5]})
        with pytest.raises(RemoteError, match="not now") as problem:
            await a.request("b", Count())
        assert (problem.value.code, problem.value.retry_after) == ("unavailable", 3.0)

    run_linked(scenario)


def test_a_request_or_an_answer_of_the_wrong_type_fails_without_closing_the_link() -> None:
    async def scenario(a: NodeLinks, b: NodeLinks) -> None:
        async def count(node: str, request: Count) -> object:
            return request.start or "none"

        text: Any = "one"
        b.handle(Count, count)
        with pytest.raises(RemoteError, match="invalid answer to Count: Expected `int`"):
            await a.request("b", Count())
        with pytest.raises(RemoteError, match="internal error"):
            await a.request("b", Count(text))
        assert await a.request("b", Count(1)) == 1

    run_linked(scenario)


def test_the_error_of_a_failed_request_tells_whether_it_may_have_arrived() -> None:
    async def scenario(a: NodeLinks, b: NodeLinks) -> None:
        b.handle(Count, _forever)
        with pytest.raises(Unreachable) as unknown:
            await a.request("z", Echo(None))
        assert not unknown.value.was_sent
        pending = asyncio.create_task(a.request("b", Count()))
        while not a.reachable():
            await asyncio.sleep(0)
        await asyncio.sleep(0)
        await b.close()
        with pytest.raises(Unreachable) as lost:
            await pending
        assert lost.value.was_sent

    run_linked(scenario)


def test_a_request_to_a_removed_node_fails_at_once() -> None:
    async def scenario(a: NodeLinks, b: NodeLinks) -> None:
        # asyncio leaks a socket if its server closes while it is being accepted.
        while not (a.reachable() and b.reachable()):
            await asyncio.sleep(0)
        await b.close()
        while a.reachable():
            await asyncio.sleep(0)
        pending = asyncio.create_task(a.request("b", Echo(1), 600))
        await asyncio.sleep(0)
        a.abandon("b")
        with pytest.raises(Unreachable) as lost:
            await pending
        assert not lost.value.was_sent

    run_linked(scenario)


def test_requests_wait_for_a_link_and_arrive_in_order() -> None:
    async def scenario(a: NodeLinks, b: NodeLinks) -> None:
        b.handle(Echo, _echo)
        assert not a.reachable()
        answers = await asyncio.gather(*[a.request("b", Echo(number)) for number in range(50)])
        assert answers == [("a", number) for number in range(50)]

    run_linked(scenario)


def test_a_link_reconnects_automatically() -> None:
    async def scenario(a: NodeLinks, b: NodeLinks) -> None:
        b.handle(Echo, _echo)
        await a.request("b", Echo(1))
        assert b._server is not None
        port = b._server.sockets[0].getsockname()[1]
        b._server.close()
        await b._server.wait_closed()
        await b.listen(f"127.0.0.1:{port}")
        assert await a.request("b", Echo(2), 20) == ("a", 2)

    run_linked(scenario)


class Bomb:
    def __reduce__(self) -> Any:
        return os.abort, ()


@pytest.mark.parametrize("first", [pickle.dumps(Bomb()), b"\x80" * 900, "readonly", bytes(1 << 20)])
def test_an_invalid_handshake_ends_the_connection(first: bytes | str) -> None:  # K19
    async def scenario(a: NodeLinks, b: NodeLinks) -> None:
        assert a._server is not None
        port = a._server.sockets[0].getsockname()[1]
        with pytest.raises(ConnectionClosed):
            async with connect(f"ws://127.0.0.1:{port}/") as outsider:
                await outsider.send(first)
                await outsider.recv()

    run_linked(scenario)


@pytest.mark.parametrize(
    "value",
    [
        Outcome(
            "rejected", 3, Rejection("invalid", "no", (ValidationError("bad", "note", ["n", {"$b": "eA=="}], "/x"),))
        ),
        Mutation(
            "ann",
            Edit((Operation("i", "note", ("n", 1, 2.0, b"x"), {"a": None, "b": -0.5, "c": 2**63 - 1}),), (), "skip"),
            MutationId("c" * 32, 7),
            "hash",
            "tag",
            b"body",
        ),
        Mutation("ben", Sql((Statement("SELECT ?", (b"x", "y")), Statement("SELECT :a", {"a": 1.0})))),
    ],
)
def test_values_between_nodes_keep_their_types(value: Any) -> None:
    again = mutation_codec.decode(mutation_codec.encode(value))
    assert again == value and repr(again) == repr(value)


def test_default_fields_are_not_encoded_for_older_nodes() -> None:
    usual = Edit((Operation("i", "note", ("n",), {}),))
    assert b"triggers" not in mutation_codec.encode(usual) and b"triggers" in mutation_codec.encode(
        replace(usual, triggers=False)
    )


def test_other_types_cannot_be_sent() -> None:
    with pytest.raises(BadRequest):
        mutation_codec.encode(Bomb())
    with pytest.raises(KeyError):
        mutation_codec.decode(msgpack.packb(msgpack.ExtType(mutation_codec.VALUE, msgpack.packb(["Popen", {}]))))


@pytest.mark.slow
def test_the_largest_mutation_fits_into_a_frame() -> None:
    numbers = [0.5] * ((32 << 20) // len("0.5,"))  # the value that grows most when encoded
    mutation = Mutation("ann", Edit((Operation("s", "note", ("n",), {"shape": numbers}),)))
    assert len(mutation_codec.encode(mutation)) < MAX_FRAME


@pytest.mark.slow
def test_a_message_that_is_too_large_does_not_affect_other_requests() -> None:
    async def scenario(a: NodeLinks, b: NodeLinks) -> None:
        async def late(node: str, request: Slow) -> Any:
            await arrived.wait()
            return request.content

        async def much(node: str, request: Count) -> bytes:
            return bytes(MAX_FRAME)

        arrived = asyncio.Event()
        b.handle(Slow, late)
        b.handle(Count, much)
        other = asyncio.create_task(a.request("b", Slow("of another client")))
        with pytest.raises(TooLarge, match="message to another node"):
            await a.request("b", Slow(bytes(MAX_FRAME)))
        with pytest.raises(RemoteError, match="message to another node"):
            await a.request("b", Count())
        arrived.set()
        assert await other == "of another client"

    run_linked(scenario)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("key", "cluster"), [(OTHER, "cluster"), (KEY, "other")], ids=["another key", "another cluster"]
)
def test_a_node_outside_the_cluster_is_logged_once_on_both_sides(
    key: bytes, cluster: str, caplog: pytest.LogCaptureFixture
) -> None:  # K19
    async def run() -> None:
        here = NodeLinks(KEY, "cluster", "a")
        there = NodeLinks(key, cluster, "b")
        port = free_port()
        try:
            await here.listen(f"127.0.0.1:{port}")
            there.connect({"a": f"127.0.0.1:{port}"})
            async with asyncio.timeout(30):
                while there.rejected() != ["a"]:
                    await asyncio.sleep(0.01)
                await asyncio.sleep(0.5)  # Meanwhile it retries.
        finally:
            for each in (here, there):
                await each.close()

    asyncio.run(run())
    logged = sorted(record.getMessage() for record in caplog.records if record.name == node_links.__name__)
    assert len(logged) == 2
    assert "did not authenticate" in logged[0] and "node a: the process at its address" in logged[1]


def test_a_node_can_restart_at_another_address() -> None:  # K12
    async def scenario(a: NodeLinks, b: NodeLinks) -> None:
        b.handle(Echo, _echo)
        await a.request("b", Echo(1))
        await b.close()
        again = NodeLinks(KEY, "cluster", "b")
        port = free_port()
        again.handle(Echo, _echo)
        try:
            await again.listen(f"127.0.0.1:{port}")
            a.connect({"b": f"127.0.0.1:{port}"})
            assert await a.request("b", Echo(2)) == ("a", 2)
        finally:
            await again.close()

    run_linked(scenario)


@pytest.mark.slow
def test_the_response_timeout_exceeds_the_connection_timeout() -> None:  # K4
    async def slow(node: str, request: Slow) -> Any:
        await asyncio.sleep(1.0)
        return request.content

    async def scenario(here: NodeLinks, there: NodeLinks) -> None:
        there.handle(Slow, slow)
        await here.request("b", Slow(1))  # Returns once the link is up.
        assert await here.request("b", Slow(2), seconds=0.5, answer_seconds=20.0) == 2
        with pytest.raises(Unreachable):
            await here.request("b", Slow(3), seconds=0.5)

    run_linked(scenario)
