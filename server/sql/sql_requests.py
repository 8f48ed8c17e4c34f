"""Decodes SQL requests from JSON (docs/protocol.md)."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from typing import Any, Literal

import msgspec
from msgspec import UNSET, Raw, Struct, UnsetType
from msgspec.structs import force_setattr

from ..common.errors import BadRequest
from ..common.json_values import SAFE_INTEGER, decode_sql_value
from ..common.model import MutationId, Params, Statement
from ..common.names import mutation_id as mutation_id
from .statement_kind import Kind, kind

Level = Literal["any", "session", "linearizable"]
Mode = Literal["deferred", "immediate", "read_only"]

#: Maximum statements of a request, and parameter sets in all of them.
MAX_STATEMENTS = 10_000
MAX_SETS = 200_000
#: Maximum characters of all statements of a request, each time that a prepared one is used.
MAX_TEXT = 32 << 20
_READS: frozenset[Kind] = frozenset({"read", "empty"})
_WRITES: frozenset[Kind] = frozenset({"write", "schema"})
_PLAIN = frozenset({str, int, float, bool, type(None)})


class SqlRequest(Struct, frozen=True):
    """SQL statements, and how to run them.

    `atomic`: run them as one transaction, otherwise separately. `version`: the minimum version to read, for level
    `session`. `at`: read exactly this version. `body_hash`: detects a repeated id with different content.
    """

    statements: tuple[Statement, ...]
    atomic: bool = True
    id: MutationId | None = None
    tag: str | None = None
    level: Level = "any"
    version: int = 0
    at: int | None = None
    body_hash: bytes = b""
    #: Size of the statements in the request, in bytes.
    size: int = 0
    #: See `Mutation.acked`.
    acked: int = 0
    #: Set from the statements.
    kinds: frozenset[Kind] = frozenset()

    def __post_init__(self) -> None:
        texts = {statement.sql for statement in self.statements}  # a long prepared statement can be used many times
        force_setattr(self, "kinds", frozenset(map(kind, texts)))

    @property
    def reads(self) -> bool:
        """Whether all statements are read-only."""
        return self.kinds <= _READS

    @property
    def writes(self) -> bool:
        """Whether the request needs write permission: a statement can write, or the id asks for a recorded mutation."""
        return self.id is not None or not self.kinds.isdisjoint(_WRITES)

    @property
    def has_ddl(self) -> bool:
        """Whether a statement changes tables."""
        return "schema" in self.kinds

    def check_in_transaction(self) -> None:
        """Check a request inside an open transaction: it can only have statements. Raises BadRequest."""
        if (self.atomic, self.id, self.tag, self.level, self.version, self.at) != (True, None, None, "any", 0, None):
            raise BadRequest("a request in a transaction can only have `statements`; send id and tag with the commit")


class BeginTransaction(Struct, frozen=True, forbid_unknown_fields=True):
    mode: Mode = "deferred"


class FinishTransaction(Struct, frozen=True, forbid_unknown_fields=True):
    """`id`: lets the client repeat the commit safely."""

    id: Any = None
    tag: str | None = None


class _Statement(Struct, forbid_unknown_fields=True):
    sql: str | UnsetType = UNSET
    prepared: int | UnsetType = UNSET
    params: list[Any] | dict[str, Any] | None = None
    many: list[list[Any] | dict[str, Any]] | UnsetType = UNSET


class _Body(Struct, forbid_unknown_fields=True):
    statements: Raw
    transaction: bool = True
    id: Any = None
    acked: int = 0
    tag: str | None = None
    level: Level = "any"
    version: int | None = None
    at: int | None = None


class _Message(_Body):
    type: str = ""
    n: int = 0


_decode_message = msgspec.json.Decoder(_Message).decode
_decode_body = msgspec.json.Decoder(_Body).decode
_decode_statements = msgspec.json.Decoder(list[str | _Statement]).decode


def decode(raw: bytes | str, prepared: Mapping[int, str] | None = None) -> SqlRequest:
    """Decode a request. `prepared`: for websocket messages, the prepared statements by number. Raises BadRequest, and
    Rejected if a statement is too long."""
    try:
        body = _decode_body(raw) if prepared is None else _decode_message(raw)
        entries = _decode_statements(body.statements)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as problem:
        raise BadRequest(f"the body: {problem}") from None
    if len(entries) > MAX_STATEMENTS:
        raise BadRequest(f"statements: at most {MAX_STATEMENTS:,} in one request")
    if sum(len(each.many) for each in entries if isinstance(each, _Statement) and each.many) > MAX_SETS:
        raise BadRequest(f"many: at most {MAX_SETS:,} sets of parameters in one request")
    statements = tuple([_statement(each, index, prepared or {}) for index, each in enumerate(entries)])
    if sum(len(each.sql) for each in statements) > MAX_TEXT:
        raise BadRequest(f"statements: at most {MAX_TEXT >> 20} MiB of SQL text in one request")
    name = mutation_id(body.id)
    if name is not None and not body.transaction:
        raise BadRequest("id: requires `transaction: true`, because separate statements have separate outcomes")
    return SqlRequest(
        statements,
        body.transaction,
        name,
        valid_tag(body.tag),
        body.level,
        _version(body.version, "version") or 0,
        _version(body.at, "at"),
        b"" if name is None else _hash(body, entries, statements),
        len(bytes(body.statements)),
        body.acked,
    )


def valid_tag(tag: str | None) -> str | None:
    if tag is not None and len(tag) > 256:
        raise BadRequest("tag: at most 256 characters")
    return tag


def _version(value: int | None, name: str) -> int | None:
    if value is not None and not 0 <= value < SAFE_INTEGER:
        raise BadRequest(f"{name}: must be a version, an integer from 0")
    return value


def _hash(body: _Body, entries: Sequence[str | _Statement], statements: Sequence[Statement]) -> bytes:
    """Hash what a repeated request must have in common with the first one. Uses the SQL text of prepared statements,
    because their numbers belong to one connection."""
    digest = hashlib.sha256()
    if any(isinstance(each, _Statement) and each.prepared is not UNSET for each in entries):
        for entry, statement in zip(entries, statements, strict=True):
            more = (entry.params, entry.many) if isinstance(entry, _Statement) else (None, UNSET)
            digest.update(msgspec.json.encode([statement.sql, more[0], None if more[1] is UNSET else more[1]]))
    else:
        digest.update(body.statements)
    digest.update(msgspec.json.encode(["sql", body.tag]))
    return digest.digest()[:16]


def _statement(entry: str | _Statement, index: int, prepared: Mapping[int, str]) -> Statement:
    if isinstance(entry, str):
        return Statement(entry)
    where = f"statements/{index}"
    if (entry.sql is UNSET) == (entry.prepared is UNSET):
        raise BadRequest(f"{where}: needs either `sql` or the number of a `prepared` statement")
    sql = entry.sql if isinstance(entry.sql, str) else prepared.get(int(entry.prepared or 0))
    if sql is None:
        raise BadRequest(f"{where}: there is no prepared statement {entry.prepared} on this connection")
    if entry.many is UNSET:
        return Statement(sql, () if entry.params is None else _params(entry.params, where))
    if entry.params is not None:
        raise BadRequest(f"{where}: either `params` or `many`")
    return Statement(sql, many=tuple([_params(each, where) for each in entry.many]))


def _params(params: list[Any] | dict[str, Any], where: str) -> Params:
    """Convert parameters to SQLite values. Skips plain ones quickly, because bulk requests have thousands of sets."""
    try:
        if isinstance(params, dict):
            return {name.lstrip(":@$"): decode_sql_value(value) for name, value in params.items()}
        if _PLAIN.issuperset(map(type, params)):
            return tuple(params)
        return tuple([decode_sql_value(value) for value in params])
    except ValueError as problem:
        raise BadRequest(f"{where}: params: {problem}") from None
