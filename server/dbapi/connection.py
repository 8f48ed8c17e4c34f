"""PEP 249 connections and their transactions.

Threads can share a connection, but not its cursors. A lock serializes the requests; a transaction belongs to the
connection, so it includes the statements of all threads.
"""

from __future__ import annotations

import secrets
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from types import TracebackType
from typing import Any, Literal, Self, TypeVar, cast

from ..common.sql_syntax import first_word, is_blank
from . import exceptions
from .cursor import Cursor
from .driver_statements import DDL, SAVEPOINTS, HaCommand, parse_ha, parse_transaction_command
from .dump import dump
from .exceptions import (
    ConnectionLost,
    DatabaseError,
    IntegrityError,
    InterfaceError,
    OperationalError,
    ProgrammingError,
)
from .failover import FailoverConnection, qualified_name
from .project_url import parse, with_token
from .sql_socket import Prepared, SocketLost, SqlSocket
from .type_conversion import Params, bind_parameters, encode_with_size

T = TypeVar("T")
#: As in `sqlite3`: the first write begins a transaction, reads do not.
LEGACY_TRANSACTION_CONTROL = -1
#: Maximum number of parameter sets and of bytes in one message of `executemany`.
MAX_SETS = 1000
MAX_MESSAGE_BYTES = 1 << 20
#: Bytes reserved in a message for everything except the parameters.
OVERHEAD_BYTES = 1024
LEVELS = {"": "deferred", "DEFERRED": "deferred", "IMMEDIATE": "immediate", "EXCLUSIVE": "immediate"}
Answer = dict[str, Any]
Isolation = Literal["", "DEFERRED", "IMMEDIATE", "EXCLUSIVE"] | None


class Connection:
    """A connection to one project. Use `connect` to create it."""

    Warning = exceptions.Warning
    Error = exceptions.Error
    InterfaceError = exceptions.InterfaceError
    DatabaseError = exceptions.DatabaseError
    DataError = exceptions.DataError
    OperationalError = exceptions.OperationalError
    IntegrityError = exceptions.IntegrityError
    InternalError = exceptions.InternalError
    ProgrammingError = exceptions.ProgrammingError
    NotSupportedError = exceptions.NotSupportedError

    def __init__(self, failover: FailoverConnection, autocommit: bool | int, isolation_level: Isolation) -> None:
        #: `_default`: the current project; `_failover`: the project of the open transaction; `_failovers`: all projects
        #: in use, by id or `workspace/name`.
        self._default = self._failover = failover
        self._failovers: dict[str, FailoverConnection] = {qualified_name(failover.address.project): failover}
        self._lock = threading.RLock()
        self._closed = False
        #: The number of the open transaction, and its socket.
        self._transaction: tuple[str, SqlSocket] | None = None
        #: Whether the transaction may have written.
        self._wrote = False
        #: Why the server ended the transaction; set until the program rolls it back.
        self._abort_reason: str | None = None
        self._autocommit = autocommit
        self._isolation_level = isolation_level
        self.row_factory: Callable[[Cursor, tuple[Any, ...]], Any] | None = None
        #: How transactions begin if autocommit is off: `deferred`, `immediate` or `read_only`.
        self.mode = "deferred"
        #: Converts text values from their UTF-8 bytes.
        self.text_factory: Callable[[bytes], Any] = str
        self._trace: Callable[[str], object] | None = None
        #: Number of rows that this connection has changed.
        self.total_changes = 0

    @property
    def version(self) -> int:
        """The newest version of the project that this connection has seen; no later read of it shows an older one."""
        return self._failover.version

    @version.setter
    def version(self, seen: int) -> None:
        self._failover.version = max(self._failover.version, seen)

    @property
    def in_transaction(self) -> bool:
        return self._transaction is not None or self._abort_reason is not None

    @property
    def autocommit(self) -> bool | int:
        """True: every statement commits. False: the first statement begins a transaction.
        LEGACY_TRANSACTION_CONTROL: the first write begins one, depending on `isolation_level`."""
        return self._autocommit

    @autocommit.setter
    def autocommit(self, value: bool | int) -> None:
        """Changing False to True commits the open transaction, as in `sqlite3`."""
        if value not in (True, False, LEGACY_TRANSACTION_CONTROL):
            raise ValueError("autocommit is True, False or LEGACY_TRANSACTION_CONTROL")
        with self._lock:
            if self._autocommit is False and value is True:
                self.commit()
            self._autocommit = value

    @property
    def isolation_level(self) -> Isolation:
        """How LEGACY_TRANSACTION_CONTROL begins transactions; None: never. Transactions are always serializable.

        Setting it to None commits the open transaction, as in `sqlite3`.
        """
        return self._isolation_level

    @isolation_level.setter
    def isolation_level(self, value: Isolation) -> None:
        if value is not None and not isinstance(value, str):
            raise TypeError("isolation_level must be str or None")
        level = None if value is None else str.upper(value)
        if level is not None and level not in LEVELS:
            raise ValueError("isolation_level string must be '', 'DEFERRED', 'IMMEDIATE', or 'EXCLUSIVE'")
        with self._lock:
            self._isolation_level = cast(Isolation, level)
            if value is None and self.in_transaction:
                self.commit()

    def cursor(self, factory: Callable[[Connection], Cursor] = Cursor) -> Cursor:
        self._check_open()
        cursor = factory(self)
        if not isinstance(cursor, Cursor):
            raise TypeError(f"factory must return a cursor, not {type(cursor).__name__}")
        return cursor

    def execute(self, sql: str, parameters: Params = (), /) -> Cursor:
        return self.cursor().execute(sql, parameters)

    def executemany(self, sql: str, parameters: Iterable[Params], /) -> Cursor:
        return self.cursor().executemany(sql, parameters)

    def executescript(self, sql_script: str, /) -> Cursor:
        return self.cursor().executescript(sql_script)

    def set_trace_callback(self, trace_callback: Callable[[str], object] | None, /) -> None:
        """Call `trace_callback` with the SQL of every statement before sending it; None turns tracing off."""
        self._trace = trace_callback

    def iterdump(self, *, filter: str | None = None) -> Iterator[str]:
        """Yield an SQL script that recreates one version of the project. `filter`: a LIKE pattern for tables."""
        return dump(self, filter)

    def begin(self, mode: str = "deferred") -> None:
        """Begin a transaction: `deferred`, `immediate` or `read_only`."""
        with self._lock:
            self._check_open()
            if self.in_transaction:
                raise OperationalError("a transaction is already open; commit it or roll it back", "bad_request")

            def send(socket: SqlSocket) -> tuple[SqlSocket, dict[str, Any]]:
                return socket, socket.request("begin", mode=mode, version=self.version)

            socket, begun = self._failover.retry(send)
            self._transaction = (begun["transaction"], socket)
            self._wrote = False
            self.version = begun["version"]

    def commit(self) -> None:
        """Commit the open transaction, if there is one. It is over afterwards, even if this raises an error.

        Raises IntegrityError if the contract rejects the changes, OperationalError if the server has already rolled
        them back, and OutcomeUnknown if no server confirmed the commit in time.
        """
        with self._lock:
            self._check_open()
            if self._abort_reason is not None:
                why = self._abort_reason
                self.rollback()
                raise OperationalError(f"the transaction had already been rolled back: {why}", "lease_expired")
            if self._transaction is None:
                return
            if not self._wrote:
                self.rollback()  # there is nothing to commit, and a commit would wait for other writers
                return
            number, _ = self._transaction
            self._transaction = None
            name = [secrets.token_hex(16), 1]
            try:
                answer = self._failover.retry(
                    lambda socket: socket.request("commit", id=name, transaction=number), writes=True
                )
                self.version = answer["version"]
            finally:
                self._failover = self._default

    def rollback(self) -> None:
        """Roll back the open transaction, if there is one."""
        with self._lock:
            self._check_open()
            transaction = self._transaction
            self._transaction = None
            socket = transaction[1] if transaction else self._failover.socket
            abort_reason = self._abort_reason
            self._abort_reason = None
            self._failover = self._default
            if (transaction is None and abort_reason is None) or socket is None or not socket.alive:
                return
            try:
                socket.request("rollback")
            except SocketLost:
                return  # the server rolls back when a connection closes

    def ping(self) -> None:
        """Check that a server answers, without beginning a transaction.

        Raises ConnectionLost if none answers, or if the connection broke during a transaction.
        """
        with self._lock:
            self._check_open()
            send: Callable[[SqlSocket], Answer] = lambda socket: socket.request("ping")  # noqa: E731
            self._in_transaction(send) if self.in_transaction else self._failover.retry(send)

    def contract(self) -> dict[str, Any]:
        """The JSON Schema document of the project's current contract."""
        with self._lock:
            self._check_open()
            document: dict[str, Any] = self._failover.contract()["document"]
            return document

    @property
    def closed(self) -> bool:
        return self._closed

    def close(self) -> None:
        """Roll back the open transaction and close the connection. Requests of other threads fail. Can be repeated."""
        self._closed = True
        for failover in list(self._failovers.values()):
            failover.shut_down()

    def __enter__(self) -> Self:
        self._check_open()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> Literal[False]:
        """Commit, or roll back after an exception. The connection stays open, as in `sqlite3`."""
        if kind is None:
            self.commit()
        elif not self._closed:
            self.rollback()
        return False

    def run(self, sql: str, parameters: Params, begins: bool = True) -> tuple[Answer, bool] | None:
        """Run one statement for a cursor. Returns its result and whether it only reads.

        Returns None for BEGIN, COMMIT, ROLLBACK and empty text, as in `sqlite3`. `begins`: whether a write begins a
        transaction under LEGACY_TRANSACTION_CONTROL.
        """
        with self._lock:
            self._check_open()
            self._trace_statement(sql)
            if (ha_command := parse_ha(sql)) is not None:
                return self._run_ha(ha_command, parameters, begins)
            if (command := parse_transaction_command(sql)) is not None:
                if parameters:
                    raise ProgrammingError(f"{command.verb.upper()} has no parameters")
                if command.verb == "begin":
                    self.begin(command.mode)
                elif not self.in_transaction:
                    raise OperationalError(f"there is no transaction to {command.verb}", "bad_request")
                else:
                    self.commit() if command.verb == "commit" else self.rollback()
                return None
            if is_blank(sql):
                return None
            if first_word(sql) in DDL | SAVEPOINTS:
                return self._run_unprepared(sql, parameters), False
            prepared = self._prepare(sql)
            values = bind_parameters(parameters, prepared.parameters, prepared.names)
            self._begin_if_due(prepared.reads or not begins)
            return self._run_prepared(sql, prepared.reads, {"params": values}), prepared.reads

    def run_many(self, sql: str, parameters: Iterable[Params], done: Callable[[Answer], None]) -> None:
        """Run a statement with many parameter sets, split into messages, and pass the result of each message to `done`.

        Outside a transaction, each message is a commit.
        """
        with self._lock:
            self._check_open()
            self._trace_statement(sql)
            if first_word(sql) in DDL | SAVEPOINTS or parse_transaction_command(sql) is not None:
                raise ProgrammingError("executemany runs INSERT, UPDATE, DELETE and REPLACE")
            prepared = self._prepare(sql)
            if prepared.reads:
                raise ProgrammingError("executemany runs statements that write; this one only reads")
            max_bytes = min(MAX_MESSAGE_BYTES, self._failover.ensure_connected().max_message_bytes) - OVERHEAD_BYTES
            for sets in _messages(parameters, prepared, max_bytes):
                self._begin_if_due(False)
                done(self._run_prepared(sql, False, {"many": sets}))

    def commit_before_script(self) -> None:
        """Commit before `executescript`, but only under LEGACY_TRANSACTION_CONTROL, as in `sqlite3`."""
        if self._autocommit == LEGACY_TRANSACTION_CONTROL:
            self.commit()

    def _run_ha(self, command: HaCommand, parameters: Params, begins: bool) -> tuple[Answer, bool] | None:
        """Run HA CREATE DB or HA USE.

        `HA USE name; statement` runs one statement in another project; a transaction that it begins stays there until
        it ends. `HA USE name` alone switches the connection to that project. A name without a slash is in the
        workspace of the current project.
        """
        name, more = (command.name, parameters) if command.name is not None else _split_project(parameters)
        if command.verb == "create":
            if command.rest or more:
                raise ProgrammingError("HA CREATE DB takes exactly one name")
            row = (self._default.create(name),)
            return {"columns": ["dbId"], "types": ["TEXT"], "rows": [row], "affected": -1, "last_id": None}, True
        name = qualified_name(name, self._default.workspace)
        failover = self._failovers.get(name) or self._failovers.setdefault(name, self._default.for_project(name))
        if self.in_transaction and failover is not self._failover:
            raise OperationalError("a transaction is open in another project; commit it or roll it back", "bad_request")
        self._failover = failover
        try:
            if command.rest:
                return self.run(command.rest, more, begins)
            self.version = failover.ensure_connected().welcome["version"]
            self._default = failover
            return None
        finally:
            if not self.in_transaction:
                self._failover = self._default

    def _begin_if_due(self, reads: bool) -> None:
        if self.in_transaction or self._autocommit is True:
            return
        if self._autocommit is False:
            self.begin(self.mode)
        elif not reads and self._isolation_level is not None:
            self.begin(LEVELS[self._isolation_level])

    def _run_unprepared(self, sql: str, parameters: Params) -> Answer:
        """Run DDL, which commits by itself, or a savepoint statement, which needs a transaction."""
        if parameters:
            raise ProgrammingError(f"{first_word(sql)} has no parameters")
        if first_word(sql) in SAVEPOINTS:
            if self._autocommit is False and not self.in_transaction:
                self.begin(self.mode)
            if not self.in_transaction:
                raise OperationalError(f"{first_word(sql)} needs a transaction: BEGIN first", "bad_request")
        send: Callable[[SqlSocket], Answer] = lambda socket: socket.request("sql", statements=[sql])  # noqa: E731
        answer = self._record_result(
            self._in_transaction(send) if self.in_transaction else self._failover.run_once(send)
        )
        return {**answer, "affected": -1}

    def _prepare(self, sql: str) -> Prepared:
        """Raises ProgrammingError if the text contains no statement."""
        if is_blank(sql):
            raise ProgrammingError("the text contains no statement")
        send: Callable[[SqlSocket], Prepared] = lambda socket: socket.prepare(sql, self.version)  # noqa: E731
        return self._in_transaction(send) if self.in_transaction else self._failover.retry(send)

    def _run_prepared(self, sql: str, reads: bool, values: dict[str, Any]) -> Answer:
        def send(socket: SqlSocket, **more: Any) -> Answer:
            return socket.request(
                "sql", statements=[{"prepared": socket.prepare(sql, self.version).number, **values}], **more
            )

        if self.in_transaction:
            self._wrote = self._wrote or not reads
            return self._record_result(self._in_transaction(send))
        if reads:
            seen = {"level": "session", "version": self.version}
            return self._record_result(self._failover.retry(lambda socket: send(socket, **seen)))
        return self._record_result(self._write(send))

    def _write(self, send: Callable[..., Answer]) -> Answer:
        """Run a write as one commit. Its id lets the server recognize repeats."""
        acked = self._failover.count  # the server can forget the results of all earlier writes
        self._failover.count += 1
        name = [self._failover.sender, self._failover.count]
        return self._failover.retry(lambda socket: send(socket, id=name, acked=acked), writes=True)

    def _in_transaction(self, send: Callable[[SqlSocket], T]) -> T:
        """Run a request of the open transaction on its socket."""
        if self._abort_reason is not None or self._transaction is None:
            raise OperationalError(
                f"the transaction has ended ({self._abort_reason}); call rollback()", "lease_expired"
            )
        try:
            return send(self._transaction[1])
        except KeyboardInterrupt:
            self._abort("the statement was interrupted")
            raise
        except SocketLost as lost:
            self._abort(f"the connection broke: {lost}")
            why = f"the transaction is rolled back: the connection broke: {lost}"
            raise ConnectionLost(why, "unavailable") from lost
        except DatabaseError as problem:
            if problem.ends_transaction:
                self._abort(str(problem))
            if problem.ends_transaction and isinstance(problem, IntegrityError):
                self.rollback()  # OR ROLLBACK has ended the transaction, so the program need not roll back
            raise

    def _abort(self, why: str) -> None:
        self._transaction = None
        self._abort_reason = why

    def _record_result(self, answer: Answer) -> Answer:
        self.version = answer["version"]
        if answer.get("repeated"):
            return {"columns": [], "types": [], "rows": [], "affected": -1, "last_id": None, "repeated": True}
        result: Answer = answer["results"][0]
        self.total_changes += max(0, result["affected"])
        return result

    def _trace_statement(self, sql: str) -> None:
        if self._trace is not None:
            self._trace(sql)

    def _check_open(self) -> None:
        if self._closed:
            raise ProgrammingError("the connection is closed")
        forked = [failover.detect_fork() for failover in {self._default, self._failover, *self._failovers.values()}]
        if any(forked) and self._transaction is not None:
            self._abort("it belongs to the parent process")


def _split_project(parameters: Params) -> tuple[str, Params]:
    """Separate the project name, which comes first, from the other parameters."""
    if isinstance(parameters, Mapping) or not parameters or not isinstance(parameters[0], str):
        raise ProgrammingError("the first parameter must be the name of the project; the others follow by position")
    return parameters[0], parameters[1:]


def _messages(parameters: Iterable[Params], prepared: Prepared, max_bytes: int) -> Iterable[list[Any]]:
    """Group parameter sets into messages of at most MAX_SETS sets and `max_bytes` bytes."""
    batch: list[Any] = []
    batch_bytes = 0
    for params in parameters:
        encoded, length = encode_with_size(bind_parameters(params, prepared.parameters, prepared.names))
        if batch and (len(batch) == MAX_SETS or batch_bytes + length > max_bytes):
            yield batch
            batch = []
            batch_bytes = 0
        batch.append(encoded)
        batch_bytes += length + 1
    if batch:
        yield batch


def connect(
    database: str,
    *,
    timeout: float = 5.0,
    isolation_level: Isolation = "",
    autocommit: bool | int = LEGACY_TRANSACTION_CONTROL,
    cached_statements: int = 128,
    token: str | Callable[[], str] | None = None,
) -> Connection:
    """Connect to a project: `sharelite://token@host1:port,host2:port/project`, or `sharelites://...` with TLS.

    The project is an id, `workspace/name`, or a name in the workspace `default`. With the token of a link, or without a
    token, it must be an id. The connection uses the first host that answers and switches to another one if it
    fails. With TLS, `?ca=FILE` names a file of trusted certificates; the default is those of the system.

    - `timeout`: seconds during which the driver tries to connect, or retries a request after it failed.
    - `token`: replaces the token of the address. A function is called for every new connection, and again when the
      server reports that the token has expired.
    - `autocommit`, `isolation_level`: as in `sqlite3`.

    Raises InterfaceError for an invalid address, OperationalError if no server answers or the token is rejected, and
    Untrusted if a host fails the TLS check.
    """
    if cached_statements < 1:
        raise InterfaceError("cached_statements must be at least 1")
    address, renew = with_token(parse(database), token)
    connection = Connection(FailoverConnection(address, timeout, min(cached_statements, 500), renew), autocommit, "")
    connection.isolation_level = isolation_level
    connection.autocommit = autocommit
    connection.version = connection._failover.ensure_connected().welcome["version"]
    return connection
