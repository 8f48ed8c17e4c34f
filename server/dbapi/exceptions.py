"""The PEP 249 exceptions, and the server's error codes that they stand for.

Errors from the server have a `code` and list what is invalid in `errors`; `table`, `key` and `pointer` are those of
the first of them.
"""

from __future__ import annotations

import ssl
from collections.abc import Mapping, Sequence
from typing import Any
from urllib.error import URLError

from ..common.json_values import decode_value


class Warning(Exception):
    """Never raised. PEP 249 requires it."""


class Error(Exception):
    """Base class of all errors. `version`: the version of the project at which a write was rejected."""

    def __init__(
        self, message: str, code: str = "", errors: Sequence[Mapping[str, Any]] = (), version: int | None = None
    ) -> None:
        super().__init__(message)
        self.code = code
        self.errors = tuple(errors)
        self.version = version
        first = {name: value for each in reversed(errors) for name, value in each.items() if value is not None}
        self.table: str | None = first.get("table")
        self.key: list[Any] | None = first.get("key")
        #: A JSON pointer into the row (`/text`) or into the request (`/statements/0/many/999`).
        self.pointer: str | None = first.get("pointer")
        #: Whether the error ended the open transaction.
        self.ends_transaction = False


class InterfaceError(Error):
    """Incorrect use of the driver, such as an invalid address."""


class DatabaseError(Error):
    """Base class of all errors that concern the database."""


class DataError(DatabaseError):
    """A value is too large or cannot be stored."""


class OperationalError(DatabaseError):
    """The database cannot run the request: no server answers, access is denied, or a time limit is exceeded."""


class ConnectionLost(OperationalError):
    """The connection broke. The request had no effect, and an open transaction is rolled back."""


class Untrusted(OperationalError):
    """The host has no trusted certificate or does not speak TLS. Nothing was sent; retrying does not help."""


class TransactionConflict(OperationalError):
    """Another client changed what the transaction had read. Roll back and run the transaction again."""


class OutcomeUnknown(OperationalError):
    """No server confirmed in time whether the request took effect. Check before you repeat it."""


class ResultLost(OperationalError):
    """The statement was committed, but the rows that it returned were lost with the connection. Query them."""


class IntegrityError(DatabaseError):
    """A row violates the contract, a key or a reference."""


class InternalError(DatabaseError):
    """An internal error of the server."""


class ProgrammingError(DatabaseError):
    """Invalid SQL or parameters, or a missing project, table or column."""


class StatementFailed(ProgrammingError, OperationalError):
    """SQLite rejected the statement, for example because a table does not exist.

    It is both an OperationalError, as in `sqlite3`, and a ProgrammingError, as in most other drivers.
    """


class NotSupportedError(DatabaseError):
    """Projects do not support the requested feature."""


#: Reasons that OpenSSL gives if a host does not speak TLS; they differ between releases.
NO_TLS = frozenset({"WRONG_VERSION_NUMBER", "HTTP_REQUEST", "RECORD_LAYER_FAILURE"})

CLASSES: dict[str, type[DatabaseError]] = {
    **dict.fromkeys(("invalid", "exists", "unique", "reference", "required", "cycle"), IntegrityError),
    **dict.fromkeys(("bad_request", "not_found", "already_exists", "contract_explicit"), ProgrammingError),
    **dict.fromkeys(("over_budget", "too_large"), DataError),
    **dict.fromkeys(("internal", "damaged", "id_reused", "foreign_client"), InternalError),
    "failed": StatementFailed,
    "conflict": TransactionConflict,
    "unknown": OutcomeUnknown,
}


def untrusted(host: str, problem: BaseException | None) -> Untrusted | None:
    """The error for a failed connection if retrying cannot help; None if it can."""
    while problem is not None:
        if isinstance(problem, ssl.SSLCertVerificationError):
            why = f"the certificate of {host} is not trusted: {problem.verify_message}"
            return Untrusted(f"{why}; add the file of its authority to the address: ?ca=FILE", "untrusted")
        if isinstance(problem, ssl.SSLError) and problem.reason in NO_TLS:
            return Untrusted(f"{host} does not use TLS; connect with sharelite://", "untrusted")
        inner = problem.reason if isinstance(problem, URLError) else None
        problem = inner if isinstance(inner, BaseException) else problem.__cause__ or problem.__context__
    return None


def error_from_answer(message: Mapping[str, Any]) -> DatabaseError:
    """Convert an answer with an `error` to an exception. Unknown codes become an OperationalError."""
    error = message["error"]
    kind = CLASSES.get(error["code"], OperationalError)
    errors = [_with_decoded_key(each) for each in error.get("errors") or ()]
    exception = kind(error["message"], error["code"], errors, message.get("version"))
    exception.ends_transaction = message.get("transaction") == "gone"
    return exception


def _with_decoded_key(error: Mapping[str, Any]) -> Mapping[str, Any]:
    key = error.get("key")
    return error if key is None else {**error, "key": [decode_value(value) for value in key]}
