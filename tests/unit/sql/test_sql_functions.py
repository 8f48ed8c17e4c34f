"""Our replacements of SQL functions in statements that write: same results as SQLite's, with limits (SPEC Q)."""

from __future__ import annotations

from itertools import product
from typing import Any

import apsw
import pytest

from sharelite.sql.sql_functions import FUNCTIONS, limit_slow_functions

VALUES = (None, "", "a", "ab", "aba", "é€a\0b", " a ", 0, 12, -1.5, 1e20, b"", b"ab", b"\xe2\x82\xac", "6162", "61-62")
LONG = "hex(zeroblob(4000000))"


def evaluate(connection: apsw.Connection, sql: str, values: tuple[Any, ...]) -> tuple[type, str]:
    """The type and text of a value or an error."""
    try:
        found = connection.execute(sql, values).get
    except apsw.Error as problem:
        found = problem
    return type(found), str(found)


@pytest.mark.parametrize(("name", "count"), list(FUNCTIONS))
def test_replaced_functions_return_the_same_results_as_those_of_sqlite(name: str, count: int) -> None:  # Q7
    own = apsw.Connection(":memory:")
    ours = apsw.Connection(":memory:")
    limit_slow_functions(ours)
    sql = f"SELECT {name}({', '.join('?' * count)})"
    for values in product(VALUES, repeat=count):
        assert evaluate(ours, sql, values) == evaluate(own, sql, values), values


@pytest.mark.parametrize(
    "call",
    [f"{LONG} LIKE '%' || substr({LONG}, 1, 900) || '1'", f"{LONG} GLOB '*' || substr({LONG}, 1, 900) || '1'",
     f"trim({LONG}, {LONG})", f"ltrim({LONG}, {LONG})", f"rtrim({LONG}, {LONG})", f"unhex({LONG}, {LONG})",
     f"instr({LONG}, {LONG} || '1')", f"replace({LONG}, substr({LONG}, 9) || '1', '')",
     "trim(hex(zeroblob(9000000)), '1')"],
)  # fmt: skip
def test_a_call_that_would_take_too_long_is_rejected_before_it_begins(call: str) -> None:  # M17
    connection = apsw.Connection(":memory:")
    limit_slow_functions(connection)
    with pytest.raises(apsw.TooBigError, match="takes too long"):
        connection.execute(f"SELECT {call}").fetchall()


def test_oversized_results_are_rejected() -> None:  # Q7
    connection = apsw.Connection(":memory:")
    limit_slow_functions(connection)
    with pytest.raises(apsw.TooBigError):
        connection.execute(f"SELECT replace({LONG}, '0', substr({LONG}, 1, 800))").fetchall()
