"""Limits the time of validation, and the size of what the serving process validates itself (SPEC C6).

jsonschema-rs cannot be interrupted and holds the interpreter lock, so one long call stops the whole server. The *work*
of a call is the size of the value in bytes times the *weight* of the schema. One unit takes up to 100 ns (measured).
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, TypeVar

from ...common.errors import Rejected

T = TypeVar("T")

#: Processor time for all values of one mutation or contract, and for those of all rows in an upgrade.
VALIDATION_SECONDS = 5
UPGRADE_VALIDATION_SECONDS = 60
#: More work than this is done in another process, if the thread has one.
INLINE_WORK = 2_000_000
#: Work for compiling the schemas of a contract and checking its defaults. It is done wherever the contract is parsed.
CONTRACT_WORK = 5_000_000

#: Calls a function with arguments in a process that is killed after some seconds, and waits for the result. Gets a name
#: for the fair sharing of processes, the seconds, the function and the arguments.
Isolate = Callable[[str, float, Callable[..., Any], tuple[Any, ...]], Any]
#: Set on the threads of a server that validate rows.
isolate_validation: ContextVar[Isolate | None] = ContextVar("isolate_validation", default=None)


@dataclass(slots=True)
class _Allowance:
    seconds: float
    work: float


_allowance: ContextVar[_Allowance | None] = ContextVar("allowance", default=None)


@contextmanager
def limit_validation(seconds: float, work: float = math.inf) -> Iterator[None]:
    """Limit the processor time and the work of all validation in the block. Raises Rejected `invalid` beyond that."""
    left = _Allowance(seconds, work)
    token = _allowance.set(left)
    try:
        yield
    finally:
        _allowance.reset(token)
        if left.work < 0:
            advice = "shorten its defaults, or refer to large schemas from fewer properties"
            raise Rejected("invalid", f"the contract is too large to check; {advice}")
        if left.seconds < 0:
            advice = "write less at once, or simplify its patterns and alternatives"
            raise Rejected("invalid", f"checking values against the contract took more than {seconds:g} s; {advice}")


def other_process() -> Isolate | None:
    """None under a limit on work: parsing a contract must not depend on a free process."""
    left = _allowance.get()
    return isolate_validation.get() if left is None or left.work == math.inf else None


def has_time_left() -> bool:
    left = _allowance.get()
    return left is None or left.seconds >= 0


def spend(work: int) -> float:
    """Announce work, and return the seconds that it may take. Raises Rejected, which `limit_validation` explains."""
    left = _allowance.get()
    if left is None:
        return VALIDATION_SECONDS
    left.work -= work
    if left.work < 0 or left.seconds < 0:
        raise Rejected("invalid", "validation exceeded its limit")
    return left.seconds


def charge(seconds: float) -> None:
    """Count processor time that another process has used."""
    if (left := _allowance.get()) is not None:
        left.seconds -= seconds


def timed(function: Callable[..., T], *arguments: Any) -> T:
    """Call a function and count its processor time, once also if such calls are nested."""
    left = _allowance.get()
    if left is None:
        return function(*arguments)
    end = time.thread_time() + left.seconds
    try:
        return function(*arguments)
    finally:
        left.seconds = end - time.thread_time()
