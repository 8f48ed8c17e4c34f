"""A SQLite transaction that does not block other Python threads during COMMIT.

APSW's own `with connection` holds the GIL while it commits, and thus while the disk syncs. The event loop would have to
wait. Executing COMMIT as a statement releases the GIL.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

import apsw

from ..processes.step_runner import blocking


@contextmanager
def transaction(connection: apsw.Connection, is_synced: bool = False) -> Iterator[None]:
    """Run BEGIN IMMEDIATE, then COMMIT. After any exception, even one from COMMIT, run ROLLBACK and re-raise it.

    `is_synced`: COMMIT waits for the disk.
    """
    connection.execute("BEGIN IMMEDIATE")
    try:
        yield
        with blocking() if is_synced else nullcontext():
            connection.execute("COMMIT")
    except BaseException:
        if connection.in_transaction:
            connection.execute("ROLLBACK")
        raise


def vacuum(connection: apsw.Connection) -> None:
    """Rewrite a database without the remains of deleted values. `secure_delete` is not enough: it misses the copies
    that stay in a page when its cells move to another one. Needs free disk space of twice the file's size."""
    attached = connection.limit(apsw.SQLITE_LIMIT_ATTACHED, 1)  # VACUUM attaches its temporary copy
    temp_store = connection.pragma("temp_store")
    try:
        connection.pragma("temp_store", "FILE")
        connection.execute("VACUUM")
    finally:
        connection.limit(apsw.SQLITE_LIMIT_ATTACHED, attached)
        connection.pragma("temp_store", temp_store)
