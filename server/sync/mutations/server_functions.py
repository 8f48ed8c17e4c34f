"""Server functions: Python code of the application that runs as one mutation (SPEC M16, M17).

Each call runs on its own thread, so that the project can continue after a timeout.
"""

from __future__ import annotations

import ctypes
import inspect
import logging
import threading
import traceback
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

import apsw
from msgspec import Struct

from ...common.errors import Rejected
from .function_transaction import Runner, Transaction, check_transaction

logger = logging.getLogger(__name__)

Function = Callable[[Transaction, Mapping[str, Any]], None]

#: Default time limit in seconds.
DEFAULT_TIMEOUT_SECONDS = 5.0
#: Number of attempts to stop a function after its time limit, and seconds between them. It may catch the exception.
STOP_ATTEMPTS = 10
STOP_SECONDS = 0.05
#: Errors of the project's files, not of the function.
FILE_ERRORS = (apsw.IOError, apsw.FullError, apsw.CorruptError)
ADVICE = "use a plain `def`; to await something, do it before the call and pass the result as an argument"


class FunctionTimeout(SystemExit):
    """Raised inside a function that exceeds its time limit. Threads end silently on SystemExit."""


class ServerFunction(Struct, frozen=True):
    """A registered function and its time limit in seconds."""

    name: str
    function: Function
    seconds: float = DEFAULT_TIMEOUT_SECONDS

    def check(self) -> ServerFunction:
        """Raises TypeError or ValueError if the function cannot work as a server function."""
        plain = self.function
        while isinstance(plain, partial):
            plain = plain.func
        called = plain if inspect.isroutine(plain) else getattr(plain, "__call__", None)  # noqa: B004
        if called is None:
            raise TypeError(f"server function {self.name!r}: {plain!r} cannot be called")
        if any(test(called) for test in (inspect.iscoroutinefunction, inspect.isgeneratorfunction, _isasyncgen)):
            raise TypeError(
                f"server function {self.name!r} is asynchronous or a generator and would do nothing: {ADVICE}"
            )
        if not self.seconds > 0:
            raise ValueError(f"server function {self.name!r}: `seconds` is {self.seconds}, it must be more than 0")
        return self

    def run(self, runner: Runner, transaction: Transaction, args: Mapping[str, Any]) -> None:
        """Run the function until it returns or exceeds its time limit.

        Raises Rejected, and apsw errors if a file is broken.
        """
        thread = _FunctionThread(self, transaction, args)
        with runner.guard.within(self.seconds):
            thread.start()
            thread.join(self.seconds)
            timed_out = thread.is_alive()
            transaction.close()
            if timed_out:
                thread.stop()
                raise Rejected("over_budget", f"{self.name}: it exceeded its time limit of {self.seconds:g} s")
            if thread.problem is not None:
                raise self._rejected(thread.problem) from thread.problem
            check_transaction(runner.connection)
        if inspect.isawaitable(thread.result) or inspect.isgenerator(thread.result) or _isasyncgen(thread.result):
            getattr(thread.result, "close", lambda: None)()
            raise Rejected(
                "failed", f"{self.name}: it returned {type(thread.result).__name__}, which never ran: {ADVICE}"
            )

    def _rejected(self, problem: BaseException) -> BaseException:
        if isinstance(problem, Rejected):
            return Rejected(str(problem.code), str(problem.message), problem.errors)
        if isinstance(problem, (*FILE_ERRORS, apsw.InterruptError)):
            return problem
        # format_exception_only works even if str() of the exception fails.
        return Rejected("failed", f"{self.name}: {traceback.format_exception_only(problem)[-1].strip()}")


class _FunctionThread(threading.Thread):
    """One running call. `problem` is the exception that it raised."""

    def __init__(self, called: ServerFunction, transaction: Transaction, args: Mapping[str, Any]) -> None:
        super().__init__(name=f"function {called.name}", daemon=True)
        self._called = called
        self._transaction = transaction
        self._args = args
        self.result: object = None
        self.problem: BaseException | None = None

    def run(self) -> None:
        function: Callable[..., object] = self._called.function  # should return None, but may not
        try:
            self.result = function(self._transaction, self._args)
        except BaseException as problem:
            self.problem = problem

    def stop(self) -> None:
        """Raise FunctionTimeout in the function's thread. This works between two bytecodes, but not inside a blocking
        call."""
        for _ in range(STOP_ATTEMPTS):
            if not self.is_alive():  # its id may already belong to another thread
                return
            ctypes.pythonapi.PyThreadState_SetAsyncExc(
                ctypes.c_ulong(self.ident or 0), ctypes.py_object(FunctionTimeout)
            )
            self.join(STOP_SECONDS)
        if self.is_alive():
            logger.error(
                "server function %r is still running after its time limit of %g s; the project continues without it",
                self._called.name, self._called.seconds,
            )  # fmt: skip


def _isasyncgen(value: object) -> bool:
    return inspect.isasyncgenfunction(value) or inspect.isasyncgen(value)
