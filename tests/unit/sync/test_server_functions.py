"""Server functions: an error in one ends only its call, and the project remains usable."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import apsw
import pytest

from sharelite.app import create_app
from sharelite.common.errors import Rejected
from sharelite.common.model import Outcome
from sharelite.sql.statement_runner import StatementRunner
from sharelite.sync.mutations.function_transaction import Caller, Transaction
from sharelite.sync.mutations.server_functions import Function, ServerFunction
from tests.support.write_pipelines import Client, insert, new_pipeline, rows

ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"


def call(folder: Path, function: Callable[..., Any]) -> Outcome:
    """The outcome of a call that writes a note and then runs `function`. The project must go on without that note."""

    def writes(transaction: Transaction, args: Any) -> Any:
        transaction.insert("note", ("half",), {"text": "done"})
        return function(transaction, args)

    pipeline = new_pipeline(folder, functions={"try": writes})
    client = Client(pipeline)
    outcome = client.call("try")
    assert client.do(insert("note", "after")).kind == "committed"
    assert rows(folder, "SELECT id FROM note") == [("after",)]
    pipeline.close()
    return outcome


async def _async(transaction: Transaction, args: Any) -> None:
    transaction.execute("DELETE FROM note")


async def _async_generator(transaction: Transaction, args: Any) -> Any:
    yield transaction.execute("DELETE FROM note")


def _generator(transaction: Transaction, args: Any) -> Any:
    yield transaction.execute("DELETE FROM note")


class _Callable:
    async def __call__(self, transaction: Transaction, args: Any) -> None:
        transaction.execute("DELETE FROM note")


@pytest.mark.parametrize(
    "function",
    [_async, _async_generator, _generator, partial(_async), _Callable(), "text"],
    ids=lambda each: repr(each)[:20],
)
def test_async_functions_and_generators_cannot_be_registered(tmp_path: Path, function: Any) -> None:  # M17
    with pytest.raises(TypeError, match="'tick'"):
        create_app(tmp_path).function("tick")(function)


@pytest.mark.parametrize("function", [_async, _generator, _async_generator])
def test_a_function_that_returns_work_instead_of_doing_it_has_failed(tmp_path: Path, function: Function) -> None:  # M17
    outcome = call(tmp_path, lambda transaction, args: function(transaction, args))
    assert outcome.rejection is not None and outcome.rejection.code == "failed"
    assert "plain `def`" in outcome.rejection.message


class _Unprintable(Exception):
    def __str__(self) -> str:
        raise ValueError("no words")


@pytest.mark.parametrize(
    "problem",
    [SystemExit(3), KeyboardInterrupt(), GeneratorExit(), BaseException("odd"), _Unprintable(), ValueError("\ud800"),
     Rejected("failed", ValueError("not a text"))],  # type: ignore[arg-type]
    ids=lambda problem: type(problem).__name__,
)  # fmt: skip
def test_any_exception_rejects_the_call(tmp_path: Path, problem: BaseException) -> None:  # M17
    def raises(transaction: Transaction, args: Any) -> None:
        raise problem

    outcome = call(tmp_path, raises)
    assert outcome.rejection is not None and outcome.rejection.code == "failed"
    outcome.rejection.message.encode()


def _loop(transaction: Transaction, args: Any) -> None:
    while True:
        pass


def _stubborn(transaction: Transaction, args: Any) -> None:
    while True:
        try:
            transaction.execute("SELECT 1")
        except Exception:
            time.sleep(0.01)


@pytest.mark.slow
@pytest.mark.parametrize(
    "function",
    [_loop, _stubborn, lambda transaction, args: time.sleep(4), lambda transaction, args: transaction.execute(ENDLESS)],
    ids=["loop", "catches", "blocks", "sql"],
)
def test_an_endless_function_ends_at_its_time_limit(tmp_path: Path, function: Function) -> None:  # M17
    started = time.monotonic()
    outcome = call(tmp_path, function)
    assert outcome.rejection is not None and outcome.rejection.code == "over_budget"
    assert "time limit of 1 s" in outcome.rejection.message and time.monotonic() - started < 3.5


def test_a_transaction_is_unusable_after_its_function(tmp_path: Path) -> None:  # M17
    kept: list[Transaction] = []
    pipeline = new_pipeline(tmp_path, functions={"keep": lambda transaction, args: kept.append(transaction)})
    assert Client(pipeline).call("keep").kind == "no_op"
    with pytest.raises(Rejected, match="has ended"):
        kept[0].execute("DELETE FROM note")
    pipeline.close()


@pytest.mark.slow
def test_threads_end_with_their_event_loop(tmp_path: Path) -> None:
    before = threading.enumerate()
    call(tmp_path, _loop)
    assert not [each for each in threading.enumerate() if each.name == "function try" and each not in before]


def test_stopping_a_function_that_has_just_ended_stops_no_other_thread() -> None:
    """The system gives the id of an ended thread to a new one."""
    proceed = threading.Event()
    over = threading.Event()

    def late(transaction: Transaction, args: Any) -> None:
        proceed.wait(30)

    others: list[threading.Thread] = []
    unharmed: list[int] = []

    def other() -> None:
        while not over.wait(0.01):
            pass
        unharmed.append(threading.get_ident())

    class EndsLate(Transaction):
        """Closing it ends the function, whose time is already over."""

        def close(self) -> None:
            (function,) = [each for each in threading.enumerate() if each.name == "function late"]
            proceed.set()
            function.join()
            while function.ident not in [each.ident for each in others]:
                others.append(threading.Thread(target=other))
                others[-1].start()

    statements = StatementRunner(apsw.Connection(":memory:"))
    transaction = EndsLate(statements, None, lambda: None, Caller("ann", "owner", "default", None))  # type: ignore[arg-type]
    with pytest.raises(Rejected, match="time limit"):
        ServerFunction("late", late, seconds=0.1).run(statements, transaction, {})
    over.set()
    for each in others:
        each.join()
    assert sorted(unharmed) == sorted(each.ident or 0 for each in others)
