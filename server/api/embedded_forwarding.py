"""Runs the changes of the embedded API on the leader of the cluster (SPEC K4).

The follower passes the identity on over the links between nodes, which clients cannot reach. It returns when it has
applied the result itself, and raises the same errors as the leader.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Coroutine
from functools import cached_property, wraps
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar, get_type_hints

import msgspec
from msgspec import UNSET, Struct

from ..access.auth import Identity
from ..cluster.forwarding import ANSWER_SECONDS, ForwardedError, WrongNode
from ..cluster.node_links import RemoteError
from ..cluster.node_messages import NodeMessage
from ..common import errors
from ..common.errors import BadRequest, ShareliteError
from ..common.model import Rejection
from ..service.services import Services


class EmbeddedCaller(Protocol):
    identity: Identity

    @property
    def services(self) -> Services: ...


P = ParamSpec("P")
T = TypeVar("T")
CallerT = TypeVar("CallerT", bound=EmbeddedCaller)


class EmbeddedFailure(Struct, frozen=True):
    """`kind`: the name of a class in `common/errors.py`. `attributes`: those of the error that are plain values."""

    kind: str
    rejection: Rejection
    attributes: dict[str, str | int | float | None]

    @staticmethod
    def of(problem: ShareliteError) -> EmbeddedFailure:
        kind = next(each.__name__ for each in type(problem).__mro__ if each.__module__ == errors.__name__)
        plain = {name: value for name, value in vars(problem).items() if isinstance(value, str | int | float | None)}
        return EmbeddedFailure(kind, Rejection(problem.code, str(problem), problem.errors), plain)

    def error(self) -> ShareliteError:
        kind: type[ShareliteError] = getattr(errors, self.kind)
        problem = kind.__new__(kind)  # the arguments of the constructors differ
        vars(problem).update(self.attributes, **msgspec.structs.asdict(self.rejection))
        return problem


class EmbeddedAnswer(Struct, frozen=True):
    """`index`: of the cluster after the call. `result`: JSON."""

    index: int
    result: bytes
    failure: EmbeddedFailure | None = None


class EmbeddedCall(NodeMessage[EmbeddedAnswer], frozen=True):
    """To the leader: run a method that has `@on_leader`. `arguments`: a JSON object."""

    identity: Identity
    method: str
    arguments: bytes


class LeaderMethod:
    """A method whose arguments and result are JSON values."""

    def __init__(self, method: Callable[..., Coroutine[Any, Any, Any]]) -> None:
        self._method = method
        self._signature = inspect.signature(method)

    @cached_property
    def _types(self) -> dict[str, Any]:
        return get_type_hints(self._method, include_extras=True)

    @cached_property
    def _arguments_type(self) -> type[Struct]:
        fields = [(name, kind, UNSET) for name, kind in self._types.items() if name != "return"]
        return msgspec.defstruct("Arguments", fields)

    async def call(self, caller: EmbeddedCaller, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        _, *given = self._signature.bind(caller, *args, **kwargs).arguments.items()
        arguments = msgspec.json.encode(_without_unset(dict(given)))
        node = caller.services.node
        if node.leading:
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
        await caller.services.node.wait_for_catalog(strict=False)  # it may have been deposed (SPEC K5)
        return await self._method(caller, **_without_unset(msgspec.structs.asdict(checked)))


LEADER_METHODS: dict[str, LeaderMethod] = {}


def on_leader(
    method: Callable[Concatenate[CallerT, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[CallerT, P], Coroutine[Any, Any, T]]:
    """Decorator for a method that changes the catalog. It also raises NotLeading, and MutationOutcomeUnknown if the
    leader is lost meanwhile."""
    registered = LEADER_METHODS[method.__name__] = LeaderMethod(method)

    @wraps(method)
    async def call(caller: CallerT, /, *args: P.args, **kwargs: P.kwargs) -> T:
        result: T = await registered.call(caller, args, kwargs)
        return result

    return call


async def answer_embedded_call(
    caller_with: Callable[[Identity], EmbeddedCaller], follower: str, call: EmbeddedCall
) -> EmbeddedAnswer:
    """The leader's side. Raises WrongNode."""
    caller = caller_with(call.identity)
    node = caller.services.node
    if not node.leading:
        raise WrongNode
    try:
        result = await LEADER_METHODS[call.method].run(caller, call.arguments)
    except ShareliteError as problem:
        return EmbeddedAnswer(node.visible_index, b"", EmbeddedFailure.of(problem))
    return EmbeddedAnswer(node.visible_index, msgspec.json.encode(result))


def _without_unset(arguments: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in arguments.items() if value is not UNSET}
