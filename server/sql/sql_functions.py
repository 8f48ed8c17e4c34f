"""Safe versions of slow SQLite functions, for connections in the server's own process.

A single call of `trim`, LIKE or `replace` with two long texts can take minutes, and `interrupt` only works between
calls. These versions check the lengths first. They protect the SQL of server functions, whose arguments come from
clients. SQL from clients does not need them: it runs in a process that can be killed (`project/sql/query_process.py`).
"""

from __future__ import annotations

import threading
from collections.abc import Callable

import apsw

from ..common.errors import Rejected
from ..common.model import Value

#: Maximum bytes of a returned value. `storage/files.py` sets the same limit.
MAX_VALUE_BYTES = 64 << 20
#: Functions whose run time grows with the product of the lengths of their first two arguments, and the maximum product,
#: which takes about a second. `replace` and `instr` compare many bytes at a time, so their limit is higher.
FUNCTIONS = {
    ("like", 2): 1 << 28, ("like", 3): 1 << 28, ("glob", 2): 1 << 28, ("trim", 2): 1 << 27, ("ltrim", 2): 1 << 27,
    ("rtrim", 2): 1 << 27, ("unhex", 2): 1 << 27, ("instr", 2): 1 << 33, ("replace", 3): 1 << 33,
}  # fmt: skip
#: Maximum length of the arguments of one call together. Python copies them while it holds the interpreter lock, which
#: stops all projects: 16 MiB take 0.05 s, 60 MiB 0.3 s.
MAX_COPIED = 16 << 20
#: Means "no rowid", because 0 is a valid one.
NO_ROWID = -(1 << 63)
#: Per thread, a connection with SQLite's original functions.
_thread_local = threading.local()


def limit_slow_functions(connection: apsw.Connection) -> None:
    """Replace the slow functions of a connection with versions that reject long arguments."""
    for (name, count), max_product in FUNCTIONS.items():
        function = _bounded(name, count, max_product)
        connection.create_scalar_function(name, function, count, deterministic=True, flags=apsw.SQLITE_INNOCUOUS)


def _bounded(name: str, count: int, max_product: int) -> Callable[..., Value]:
    call = f"SELECT {name}({', '.join('?' * count)})"

    def function(*values: Value) -> Value:
        lengths = [*map(_length, values)]
        if lengths[0] * lengths[1] > max_product or sum(lengths) > MAX_COPIED:
            raise apsw.TooBigError(
                f"{name}() takes too long with values of this length in a server function; "
                "compute the result in your program and pass it as a parameter"
            )
        connection: apsw.Connection | None = getattr(_thread_local, "connection", None)
        if connection is None:
            connection = _thread_local.connection = apsw.Connection(":memory:")
            connection.limit(apsw.SQLITE_LIMIT_LENGTH, MAX_VALUE_BYTES)
        found: Value = connection.execute(call, values).get  # releases the interpreter lock
        return found

    return function


def _length(value: Value) -> int:
    return len(value) if isinstance(value, str | bytes) else 1


class LastInserted:
    """Implements `last_insert_rowid()` for a connection that is shared by mutations.

    It only sees inserts of the current mutation, and raises Rejected if there are none. SQLite would return 0 or
    another user's row, which could then be stored as a reference.
    """

    def __init__(self, connection: apsw.Connection) -> None:
        self._connection = connection
        self.begin_mutation()
        # "Deterministic", so that it has one value for the whole statement, like SQLite's own function.
        flags = apsw.SQLITE_INNOCUOUS
        connection.create_scalar_function("last_insert_rowid", self._sql_function, 0, deterministic=True, flags=flags)

    def begin_mutation(self) -> None:
        """Start a mutation."""
        self._before = NO_ROWID
        self._connection.set_last_insert_rowid(NO_ROWID)

    def begin_statement(self) -> None:
        """Start a statement."""
        self._before = self._latest()
        self._connection.set_last_insert_rowid(NO_ROWID)

    @property
    def current(self) -> int | None:
        """The last rowid inserted by the current statement, or None."""
        found = self._connection.last_insert_rowid()
        return None if found == NO_ROWID else found

    def _latest(self) -> int:
        return self._before if self.current is None else self.current

    def _sql_function(self, *_: object) -> int:
        if (found := self._latest()) == NO_ROWID:
            raise Rejected(
                "failed",
                "last_insert_rowid(): this request or transaction has not inserted a row yet; the answer to an "
                "INSERT has its `last_id` (`lastrowid` in Python), and RETURNING returns the new rows",
            )
        return found
