"""Types of requests and responses that other modules encode or decode in their own way. They describe them in
/openapi.json; routes use only `MutationId`."""

from __future__ import annotations

from typing import Annotated, Any, Literal

from msgspec import UNSET, Meta, Struct, UnsetType

from ...model import SkippedRows
from ...sql.sql_requests import Level
from ...sync.row_history import CommitSummary
from .request_body import NonNegative, Version

#: The id of a client and its counter: 1, 2, 3 ...
MutationId = tuple[Annotated[str, Meta(pattern="^[0-9a-f]{32}$")], Version]
Tag = Annotated[str, Meta(max_length=256)]
Parameters = list[Any] | dict[str, Any]


class LoggedCommit(CommitSummary, frozen=True, kw_only=True):
    """A commit. `changes`: `[op, table, key, new values, old values]` for each row."""

    id: tuple[str, int] | None = None
    changes: list[list[Any]]


class Push(Struct):
    """A mutation: row operations in `changes`, or a call of a server function with `args`.

    `acked`: you have received all answers up to this counter. `missing`: whether an update of a missing row rejects the
    mutation. `triggers`: whether stored triggers run; only owners can disable them. `contract`: the hash of the
    contract that you wrote it for, optionally with `@` and the `version` of the last of its `changes` (0 without any).
    """

    id: MutationId | None = None
    acked: NonNegative = 0
    contract: str | None = None
    changes: list[list[Any]] | UnsetType = UNSET
    expect: list[list[Any]] | UnsetType = UNSET
    missing: Literal["reject", "skip"] = "reject"
    triggers: bool = True
    tag: Tag | None = None
    call: str | None = None
    args: dict[str, Any] | UnsetType = UNSET


class SqlStatement(Struct, forbid_unknown_fields=True):
    """A statement with its parameters, or with many sets of them, for each of which it runs once."""

    sql: str
    params: Parameters | None = None
    many: list[Parameters] | UnsetType = UNSET


class StatementsBody(Struct, forbid_unknown_fields=True):
    statements: list[str | SqlStatement]


class SqlRequestBody(StatementsBody):
    """`transaction`: whether the statements run together or separately. `version`: the minimum version to read, for the
    level `session`. `at`: read exactly this version."""

    transaction: bool = True
    id: MutationId | None = None
    acked: NonNegative = 0
    tag: Tag | None = None
    level: Level = "any"
    version: NonNegative | None = None
    at: NonNegative | None = None


class SqlResult(Struct):
    """The result of a statement. If statements run separately, a failed one has only the member `error`."""

    columns: list[str] | UnsetType = UNSET
    types: list[str | None] | UnsetType = UNSET
    rows: list[list[Any]] | UnsetType = UNSET
    affected: int | UnsetType = UNSET
    last_id: int | dict[str, Any] | None | UnsetType = UNSET
    ms: float | UnsetType = UNSET
    error: dict[str, Any] | UnsetType = UNSET


class SqlResults(Struct):
    version: int
    results: list[SqlResult]


class TransactionInfo(Struct):
    """`idle`, `total`: after how many seconds a transaction that has written is rolled back."""

    transaction: str
    version: int
    idle: float
    total: float


class CommitPage(Struct):
    """`digest`: of the log at the last of these commits, or at `version` if there are none."""

    commits: list[LoggedCommit]
    version: int
    digest: str


class PushResult(Struct, omit_defaults=True):
    """`version`: of the commit. If the mutation was a no-op, `changed` is false. `skipped`: table and key of the
    missing rows that it asked to skip."""

    version: int
    changed: bool = True
    skipped: SkippedRows = ()


class TransactionResult(Struct):
    version: int
    changed: bool
