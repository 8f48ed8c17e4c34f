"""Limits what SQL from clients can do on a connection, how long it can run and how much memory it can use.

The authorizer is set once per connection, because setting it invalidates all prepared statements. It only checks while
`strict` is set, which is while a client's statement runs.
"""

from __future__ import annotations

import threading
import time
from contextlib import AbstractContextManager
from types import TracebackType

import apsw

from ..common.errors import Rejected

#: Time limit of a mutation, which blocks other writers. Reads have more time (`reads.py`).
WRITE_SECONDS = 5.0
#: Memory limit of a statement, for sorting, temporary tables and long values. A query process has SQLite enforce it.
#:
#: Server functions, upgrades and index builds run in the server, and SQLite only reports the memory of the whole
#: process. So there each increase is divided equally between the running statements, and the one that is furthest
#: above its limit is interrupted. So is the largest one, if they exceed the total together.
MAX_MEMORY_BYTES = 256 << 20
#: The limit for work on a whole project: an upgrade or an index build.
PROJECT_MEMORY_BYTES = 1 << 30
TOTAL_MEMORY_BYTES = 2 << 30
#: Seconds between two checks of the running statements.
CHECK_SECONDS = 0.05
#: Checks without a new statement after which the watchdog's thread ends.
IDLE_CHECKS = 40

ALLOWED = frozenset(
    {
        apsw.SQLITE_SELECT,
        apsw.SQLITE_READ,
        apsw.SQLITE_INSERT,
        apsw.SQLITE_UPDATE,
        apsw.SQLITE_DELETE,
        apsw.SQLITE_FUNCTION,
        apsw.SQLITE_RECURSIVE,
    }
)
WRITES = frozenset({apsw.SQLITE_INSERT, apsw.SQLITE_UPDATE, apsw.SQLITE_DELETE})
#: Pragmas that describe tables or indexes. Their argument is a name.
SCHEMA_PRAGMAS = frozenset(
    "table_info table_xinfo table_list index_list index_info index_xinfo foreign_key_list foreign_key_check "
    "integrity_check quick_check collation_list function_list pragma_list compile_options".split()
)
#: Pragmas that can be read but not set.
SETTINGS = frozenset(
    "application_id auto_vacuum data_version encoding foreign_keys freelist_count journal_mode max_page_count "
    "page_count page_size recursive_triggers schema_version synchronous user_version".split()
)
HIDDEN_TABLES = frozenset(
    {"_sharelite", "sqlite_sequence", "sqlite_dbpage", "sqlite_stmt", "dbstat", "bytecode", "tables_used"}
)
#: Schema of the search indexes. Their virtual tables prepare writes even for reads; the read-only connection prevents
#: them from running.
SEARCH_SCHEMA = "search"
#: What the change-capture triggers do besides reading the row. Only they are allowed to: a client's WITH clause could
#: use the same names.
CAPTURE_ACTIONS = frozenset(
    {(apsw.SQLITE_INSERT, "_chg"), (apsw.SQLITE_READ, "_cap"), (apsw.SQLITE_UPDATE, "_num"), (apsw.SQLITE_READ, "_num")}
)
HIDDEN_FUNCTIONS = frozenset({"load_extension", "fts3_tokenizer", "sqlite_log", "verify_checksum"})
#: With two large objects, these can take days in one step that cannot be interrupted (`PATCHES` in
#: `statement_runner.py`).
UNBOUNDED = frozenset({"json_patch", "jsonb_patch"})
ACTION_NAMES: dict[int, str] = {
    apsw.SQLITE_ATTACH: "ATTACH",
    apsw.SQLITE_DETACH: "DETACH",
    apsw.SQLITE_TRANSACTION: "BEGIN, COMMIT and ROLLBACK as statements",
    apsw.SQLITE_SAVEPOINT: "SAVEPOINT outside of an open transaction",
    apsw.SQLITE_ANALYZE: "ANALYZE",
    apsw.SQLITE_REINDEX: "REINDEX",
    apsw.SQLITE_CREATE_VTABLE: "a virtual table",
}


class SqlGuard(AbstractContextManager["SqlGuard"]):
    """Authorizes reads and writes of the project's own tables. Inside `with`, it also limits time and memory.

    `denied`: what the authorizer has denied; `exceeded`: which limit was exceeded.
    """

    def __init__(
        self,
        connection: apsw.Connection,
        killable: bool = False,
        watchdog: Watchdog | None = None,
        max_memory: int = MAX_MEMORY_BYTES,
    ) -> None:
        """`killable`: this process can be killed if a function takes too long."""
        self.connection = connection
        self._killable = killable
        self.denied: str | None = None
        self.exceeded: str | None = None
        #: Time limit of a `with` block without `within`.
        self.default_seconds = WRITE_SECONDS
        self._next_seconds: float | None = None
        self.seconds = WRITE_SECONDS
        #: Approximate bytes of the rows that the statements of this `with` block have returned.
        self.row_bytes = 0
        self._watchdog = watchdog or WATCHDOG
        self.strict = False
        #: Estimated bytes of memory that the statement has taken.
        self.memory_used = 0.0
        self.max_memory = max_memory
        self._deadline = 0.0
        self._is_read_only = connection.readonly("main")
        connection.authorizer = self._authorize
        connection.create_scalar_function("is_by_sql", lambda *_: int(self.strict), 0, flags=apsw.SQLITE_INNOCUOUS)

    def within(self, seconds: float) -> SqlGuard:
        """Set the time limit of the next `with` block."""
        self._next_seconds = seconds
        return self

    def __enter__(self) -> SqlGuard:
        self.denied = None
        self.exceeded = None
        self.seconds = self._next_seconds or self.default_seconds
        self._next_seconds = None
        self.row_bytes = 0
        self._deadline = time.monotonic() + self.seconds
        self.memory_used = 0.0
        self._watchdog.add(self)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._watchdog.discard(self)
        if isinstance(value, apsw.InterruptError):
            # The limit was reached between two statements, while the server was reading the changes of the first one.
            raise Rejected("over_budget", self.exceeded or "the statement was interrupted") from None

    def extend(self, seconds: float) -> None:
        """Give the running statement more time."""
        self._deadline += seconds
        self.seconds += seconds

    def stop(self, why: str) -> None:
        """Interrupt the running statement. Any thread."""
        self._watchdog.stop(self, why)

    def check_limits(self, now: float, growth: float) -> None:
        """Interrupt the statement if its time is over. `growth`: its share of the memory taken since the last check.
        The watchdog calls this while it holds its lock."""
        if not self._killable:
            self.memory_used = max(0.0, self.memory_used + growth)
        if now > self._deadline:
            self.exceeded = f"the statement exceeded its time limit of {self.seconds:g} s"
        if self.exceeded:
            self.connection.interrupt()

    def _authorize(
        self, action: int, one: str | None, two: str | None, database: str | None, source: str | None
    ) -> int:
        if not self.strict or ((action, one) in CAPTURE_ACTIONS and (source or "").startswith("_cap_")):
            return apsw.SQLITE_OK
        why = _denied(action, one, two, database)
        if action == apsw.SQLITE_FUNCTION and (two or "").lower() in UNBOUNDED and not self._killable:
            if source is not None or self._is_read_only:
                why = f"the function {two} in a stored trigger or filter"
        if why is None:
            return apsw.SQLITE_OK
        self.denied = why
        return apsw.SQLITE_DENY


def _denied(action: int, one: str | None, two: str | None, database: str | None) -> str | None:
    """What is forbidden about an action, or None."""
    if action == apsw.SQLITE_PRAGMA:
        name = (one or "").lower()
        if name in SCHEMA_PRAGMAS or (name in SETTINGS and two is None):
            return None
        if name in SETTINGS:
            return f"setting PRAGMA {name}, which can only be read here,"
        available = f"{', '.join(sorted(SCHEMA_PRAGMAS))}; read-only: {', '.join(sorted(SETTINGS))}"
        return f"PRAGMA {name} (available: {available})"
    if action not in ALLOWED:
        return ACTION_NAMES.get(action, "this kind of statement")
    if action == apsw.SQLITE_FUNCTION:
        return f"the function {two}" if (two or "").lower() in HIDDEN_FUNCTIONS else None
    if action in (apsw.SQLITE_SELECT, apsw.SQLITE_RECURSIVE):
        return None
    table = (one or "").lower()
    if table in HIDDEN_TABLES or (database in ("temp", SEARCH_SCHEMA) and table.startswith("_")):
        return f"the internal table {one}"
    if action in WRITES and database == SEARCH_SCHEMA:
        return None
    if action in WRITES and (database != "main" or table.startswith("sqlite_")):
        return f"writing to {one}"
    return None


class Watchdog:
    """Checks the running statements of the process at intervals and interrupts those over their limits.

    Its thread starts with a statement and ends after some idle seconds. Starting a statement does not wake it: a batch
    of short statements would spend more time on that than on SQL.

    SQLite can count virtual machine steps instead, but a single one can take a second (`hex` of a long blob).
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._running: set[SqlGuard] = set()
        self._thread: threading.Thread | None = None
        self._used = 0
        self._idle_checks = 0

    def add(self, guard: SqlGuard) -> None:
        with self._lock:
            if not self._running:
                self._used = apsw.memory_used()
            self._running.add(guard)
            self._idle_checks = 0
            if self._thread is None:
                self._thread = threading.Thread(target=self._watch, name="sql watchdog", daemon=True)
                self._thread.start()

    def discard(self, guard: SqlGuard) -> None:
        """Stop watching a statement. After this returns, it will not be interrupted."""
        with self._lock:
            self._running.discard(guard)

    def stop(self, guard: SqlGuard, why: str) -> None:
        with self._lock:
            if guard in self._running:
                guard.exceeded = why
                guard.connection.interrupt()

    def check_limits(self, now: float, used: int) -> None:
        """Check once. Requires the lock. `used`: bytes that SQLite has allocated in the whole process."""
        if not self._running:
            return
        growth = (used - self._used) / len(self._running)
        self._used = used
        for guard in self._running:
            guard.check_limits(now, growth)
        worst = max(self._running, key=lambda guard: guard.memory_used - guard.max_memory)
        if worst.memory_used > worst.max_memory:
            worst.exceeded = f"the statement exceeded its memory limit of {worst.max_memory >> 20} MiB"
        elif sum(guard.memory_used for guard in self._running) > TOTAL_MEMORY_BYTES:
            worst = max(self._running, key=lambda guard: guard.memory_used)
            worst.exceeded = "other statements are using the server's memory for SQL; try again later"
        else:
            return
        worst.connection.interrupt()

    def _watch(self) -> None:
        while True:
            time.sleep(CHECK_SECONDS)
            with self._lock:
                self.check_limits(time.monotonic(), apsw.memory_used())
                self._idle_checks += 1
                if self._idle_checks > IDLE_CHECKS and not self._running:
                    self._thread = None
                    return


#: SQLite reports only the memory of the whole process, so one watchdog has to know all statements.
WATCHDOG = Watchdog()
