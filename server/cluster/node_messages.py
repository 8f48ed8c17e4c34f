"""The base of all messages between nodes, and the frames that carry them.

Each message is declared in the module that sends it, with the type of its answer:

    class CountRows(NodeMessage[int], frozen=True):
        project: str

The class name identifies it on the wire.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any, Generic, TypeVar, get_args

import msgspec
from msgspec import Raw, Struct

from ..common.portable_error import PortableError

AnswerT = TypeVar("AnswerT")


class NodeMessage(Struct, Generic[AnswerT], frozen=True):
    """A request to another node, or a notification, whose answer is not sent."""


class RequestFrame(Struct, frozen=True, array_like=True, tag=True):
    """`number` pairs it with its answer; None for a notification."""

    number: int | None
    name: str
    message: Raw


class AnswerFrame(Struct, frozen=True, array_like=True, tag=True):
    number: int
    answer: Raw


class ErrorFrame(Struct, frozen=True, array_like=True, tag=True):
    number: int
    code: str
    message: str
    retry_after: float | None = None
    original: PortableError | None = None


decode_request = msgspec.msgpack.Decoder(RequestFrame).decode
decode_reply: Callable[[bytes], AnswerFrame | ErrorFrame] = msgspec.msgpack.Decoder(AnswerFrame | ErrorFrame).decode


def request_frame(number: int | None, message: NodeMessage[Any]) -> RequestFrame:
    return RequestFrame(number, type(message).__name__, Raw(msgspec.msgpack.encode(message)))


def decode_answer(message: NodeMessage[AnswerT], answer: Raw) -> AnswerT:
    """Raises msgspec.DecodeError if the answer does not have the type that the message declares."""
    decoded: AnswerT = _answer_decoder(type(message)).decode(answer)
    return decoded


@cache
def _answer_decoder(message_type: Any) -> msgspec.msgpack.Decoder[Any]:
    (answer_type,) = get_args(message_type.__orig_bases__[0])
    return msgspec.msgpack.Decoder(answer_type)
