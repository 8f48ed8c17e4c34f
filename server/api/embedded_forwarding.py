"""Runs the methods of the embedded API on the shard of their workspace, and changes on its leader (SPEC K4).

The identity is passed on over the links between nodes or shards, which clients cannot use. A follower returns when it
has applied the result itself. Errors have the same classes everywhere.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Coroutine
from functools import cached_property, wraps
from typing import Any, ClassVar, Concatenate, ParamSpec, Protocol, TypeVar, get_type_hints

import msgspec
from msgspec import UNSET, Struct

from ..access.auth import Identity
from ..cluster.forwarding import ANSWER_SECONDS, ForwardedError, WrongNode
from ..cluster.node_links import RemoteError
from ..cluster.node_messages import NodeMessage
from ..common.errors import BadRequest, ShareliteError
from ..common.names import is_project_id, split_project_name
from ..common.portable_error import PortableError
from ..common.slots import slot_of_id, slot_of_workspace
from ..service.services import Services
from ..shards.shard_client import ShardMessage


class EmbeddedCaller(Protocol):
    identity: Identity

    @property
    def services(self) -> Services: ...


P = ParamSpec("P")
T = TypeVar("T")
CallerT = TypeVar("CallerT", bound=EmbeddedCaller)


class EmbeddedAnswer(Struct, frozen=True):
    """`index`: of the cluster after the call. `result`: JSON."""

    index: int
    result: bytes
    failure: PortableError | None = None


class EmbeddedCall(NodeMessage[EmbeddedAnswer], frozen=True):
    """To the leader: run a method that has `@on_leader`. `arguments`: a JSON object."""

    identity: Identity
    method: str
    arguments: bytes


class EmbeddedShardCall(ShardMessage[bytes], frozen=True):
    """To the owner of a slot: run a method that has `@on_shard` or `@on_leader`. `arguments` and the answer: JSON."""

    seconds: ClassVar[float] = 3600.0
    identity: Identity
    slot: str
    method: str
    arguments: bytes

    @property
    def can_repeat(self) -> bool:
        return not METHODS[self.method].is_change


class ForwardedMethod:
    """A method whose arguments and result are JSON values. Its first parameter is `project` or `workspace`."""

    def __init__(self, method: Callable[..., Coroutine[Any, Any, Any]], needs_leader: bool, is_change: bool) -> None:
        self._method = method
        self._signature = inspect.signature(method)
        self._place = list(self._signature.parameters.values())[1]
        assert self._place.name in ("project", "workspace")
        self._needs_leader = needs_leader
        self.is_change = is_change

    @cached_property
    def _types(self) -> dict[str, Any]:
        return get_type_hints(self._method, include_extras=True)

    @cached_property
    def _arguments_type(self) -> type[Struct]:
        fields = [(name, kind, UNSET) for name, kind in self._types.items() if name != "return"]
        return msgspec.defstruct("Arguments", fields)

    async def call(self, caller: EmbeddedCaller, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        _, *given = self._signature.bind(caller, *args, **kwargs).arguments.items()
        place = dict(given).get(self._place.name, self._place.default)
        slot = None
        if isinstance(place, str):  # other values are reported by the check of types
            slot = slot_of_project(place) if self._place.name == "project" else slot_of_workspace(place)
        is_here = slot is None or caller.services.catalog.slots.owns(slot)
        if is_here and not self._needs_leader:
            return await self._method(caller, *args, **kwargs)
        arguments = msgspec.json.encode(_without_unset(dict(given)))
        if slot is None or is_here:
            return await self.call_on_this_shard(caller, arguments)
        call = EmbeddedShardCall(caller.identity, slot, self._method.__name__, arguments)
        answer = await caller.services.shards.request_owner(slot, call)
        return msgspec.json.decode(answer, type=self._types["return"])

    async def call_on_this_shard(self, caller: EmbeddedCaller, arguments: bytes) -> Any:
        node = caller.services.node
        if node.leading or not self._needs_leader:
            return await self.run(caller, arguments)
        try:
            call = EmbeddedCall(caller.identity, self._method.__name__, arguments)
            answer = await node.ask_leader(call, work_seconds=ANSWER_SECONDS)
        except RemoteError as error:
            raise ForwardedError(error) from None
        if answer.failure is not None:
            raise answer.failure.error()
        result = msgspec.json.decode(answer.result, type=self._types["return"])
        await node.wait_until_visible(getattr(result, "id", ""), answer.index)
        return result

    async def run(self, caller: EmbeddedCaller, arguments: bytes) -> Any:
        """Check the types of the arguments, as a route does, and run the method. Raises BadRequest, NotLeading."""
        try:
            checked = msgspec.json.decode(arguments, type=self._arguments_type)
        except msgspec.ValidationError as problem:
            raise BadRequest(f"{self._method.__name__}: {problem}") from None
        if self._needs_leader:
            await caller.services.node.wait_for_catalog(strict=False)  # it may have been deposed (SPEC K5)
        return await self._method(caller, **_without_unset(msgspec.structs.asdict(checked)))


METHODS: dict[str, ForwardedMethod] = {}
Method = Callable[Concatenate[CallerT, P], Coroutine[Any, Any, T]]


def on_leader(method: Method[CallerT, P, T]) -> Method[CallerT, P, T]:
    """Decorator for a method that changes the catalog. It also raises NotLeading, and MutationOutcomeUnknown if the
    leader or the other shard is lost meanwhile."""
    return _forwarded(method, needs_leader=True, is_change=True)


def on_shard(method: Method[CallerT, P, T]) -> Method[CallerT, P, T]:
    """Decorator for a read, which any node of the right shard can answer."""
    return _forwarded(method, needs_leader=False, is_change=False)


def mutating_on_shard(method: Method[CallerT, P, T]) -> Method[CallerT, P, T]:
    """Like `on_shard`, for a method that can send a mutation. It also raises MutationOutcomeUnknown."""
    return _forwarded(method, needs_leader=False, is_change=True)


def _forwarded(method: Method[CallerT, P, T], needs_leader: bool, is_change: bool) -> Method[CallerT, P, T]:
    registered = METHODS[method.__name__] = ForwardedMethod(method, needs_leader, is_change)

    @wraps(method)
    async def call(caller: CallerT, /, *args: P.args, **kwargs: P.kwargs) -> T:
        result: T = await registered.call(caller, args, kwargs)
        return result

    return call


def slot_of_project(project: str) -> str:
    """`project`: an id, a name in the workspace `default`, or `workspace/name`."""
    return slot_of_id(project) if is_project_id(project) else slot_of_workspace(split_project_name(project)[0])


async def answer_shard_call(caller_with: Callable[[Identity], EmbeddedCaller], call: EmbeddedShardCall) -> bytes:
    """The side of the slot's owner. Raises WrongShard, and the errors of the method."""
    caller = caller_with(call.identity)
    caller.services.catalog.slots.require(call.slot)
    return msgspec.json.encode(await METHODS[call.method].call_on_this_shard(caller, call.arguments))


async def answer_embedded_call(
    caller_with: Callable[[Identity], EmbeddedCaller], follower: str, call: EmbeddedCall
) -> EmbeddedAnswer:
    """The leader's side. Raises WrongNode."""
    caller = caller_with(call.identity)
    node = caller.services.node
    if not node.leading:
        raise WrongNode
    try:
        result = await METHODS[call.method].run(caller, call.arguments)
    except ShareliteError as problem:
        return EmbeddedAnswer(node.visible_index, b"", PortableError.of(problem))
    return EmbeddedAnswer(node.visible_index, msgspec.json.encode(result))


def _without_unset(arguments: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in arguments.items() if value is not UNSET}
