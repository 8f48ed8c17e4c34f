"""The Python driver compared to the standard `sqlite3`: single statements, bulk inserts, many connections.

`sqlite3` writes to its own file in the same process, with WAL and synchronous=FULL, so commits are equally
durable. The difference is the cost of the connection to the server, its validation and its feed.
"""

from __future__ import annotations

import sqlite3
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import sharelite
from tests.support.server_process import RunningServer

from . import common
from .figure import Bench, Figure, quantile
from .sql import INSERT, ROWS, WRITERS

STATEMENTS = 500
#: Inserts of all writers together.
CONCURRENT_INSERTS = 6_000
READ = "SELECT * FROM item WHERE id = ?"
ALL = "SELECT id, c0, c1, c2, c3 FROM item LIMIT ?"
#: Seconds, for a busy server.
TIMEOUT = 60.0


def measure(bench: Bench) -> list[Figure]:
    ours = [run(bench) for _ in range(bench.runs)]
    theirs = [run_sqlite3(bench) for _ in range(bench.runs)]

    def pair(name: str, unit: str, which: str, **gate: float) -> list[Figure]:
        return [
            Figure(name, unit, tuple(each[which] for each in ours), **gate),
            Figure(f"sqlite3 baseline: {name}", unit, tuple(each[which] for each in theirs)),
        ]

    return [
        *pair("read latency, p50", "ms", "read", at_most=2.0),
        *pair("insert latency, p50", "ms", "write", at_most=3.0),
        *pair("transaction latency (read, insert, commit), p50", "ms", "transaction"),
        *pair("executemany of 100,000 rows of 5 columns", "rows/s", "many", at_least=25_000),
        *pair("fetchall of 100,000 rows of 5 columns", "rows/s", "rows", at_least=200_000),
        *pair("inserts from 32 threads, one connection each", "inserts/s", "at once"),
    ]


def run(bench: Bench) -> dict[str, float]:
    with RunningServer(bench.data()) as server:
        url = f"sharelite://127.0.0.1:{server.port}/{common.project(server, 'driver')}"
        return measure_with(lambda: sharelite.connect(url, timeout=TIMEOUT, autocommit=True))


def run_sqlite3(bench: Bench) -> dict[str, float]:
    folder = bench.data()
    folder.mkdir()
    path = folder / "baseline.db"
    with closing(plain(path)) as created:
        columns = ", ".join(f"c{n} INTEGER" for n in range(9))
        created.execute(f"CREATE TABLE item(id TEXT NOT NULL PRIMARY KEY, {columns}) STRICT")
        created.executemany(INSERT, [(f"r{n}", 0, 0, 0, 0) for n in range(common.ROWS)])
    return measure_with(lambda: plain(path))


def plain(path: Path) -> sqlite3.Connection:
    connection = sqlite3.connect(path, timeout=TIMEOUT, isolation_level=None, check_same_thread=False)
    connection.execute("PRAGMA journal_mode=WAL")
    connection.execute("PRAGMA synchronous=FULL")
    return connection


def measure_with(connect: Callable[[], Any]) -> dict[str, float]:
    """Measure every figure once, through connections of one kind."""
    found: dict[str, float] = {}
    numbers = iter(range(10_000_000))
    with closing(connect()) as one:
        found["read"] = median_ms(lambda: one.execute(READ, ("r7",)).fetchall())
        found["write"] = median_ms(lambda: one.execute(INSERT, row("w", next(numbers))))
        found["transaction"] = median_ms(lambda: transaction(one, next(numbers)))
        rows = [row("m", number) for number in range(ROWS)]
        found["many"] = ROWS / seconds(lambda: bulk(one, rows))
        found["rows"] = ROWS / seconds(lambda: one.execute(ALL, (ROWS,)).fetchall())
    found["at once"] = CONCURRENT_INSERTS / concurrent_inserts(connect)
    return found


def transaction(connection: Any, number: int) -> None:
    connection.execute("BEGIN")
    connection.execute(READ, ("r7",)).fetchall()
    connection.execute(INSERT, row("t", number))
    connection.execute("COMMIT")


def bulk(connection: Any, rows: list[tuple[Any, ...]]) -> None:
    """In a transaction for `sqlite3`, which otherwise commits each row. The driver makes one commit per message."""
    if isinstance(connection, sqlite3.Connection):
        connection.execute("BEGIN")
    connection.executemany(INSERT, rows)
    if isinstance(connection, sqlite3.Connection):
        connection.execute("COMMIT")


def concurrent_inserts(connect: Callable[[], Any]) -> float:
    """Seconds of 32 threads, each with its own connection and one insert in flight."""
    connections = [connect() for _ in range(WRITERS)]

    def write(place: int) -> None:
        for number in range(CONCURRENT_INSERTS // WRITERS):
            connections[place].execute(INSERT, row(f"c{place}.", number))

    with ThreadPoolExecutor(WRITERS) as pool:
        taken = seconds(lambda: list(pool.map(write, range(WRITERS))))
    for connection in connections:
        connection.close()
    return taken


def row(prefix: str, number: int) -> tuple[Any, ...]:
    return f"{prefix}{number}", number, number + 1, number + 2, number + 3


def median_ms(action: Callable[[], object]) -> float:
    """The median in milliseconds."""
    return 1000 * quantile([seconds(action) for _ in range(STATEMENTS)], 0.5)


def seconds(action: Callable[[], object]) -> float:
    start = time.perf_counter()
    action()
    return time.perf_counter() - start
