"""Core data types of Sharelite as plain values: changes, mutations, outcomes and commits.

A client sends a `Mutation`. The server answers with one `Outcome` and, if rows changed, adds one `Commit` to the log.
This module depends on nothing else: no SQLite, JSON, sockets or files.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal, NamedTuple

from msgspec import Struct

#: One cell, as SQLite stores it.
Value = None | int | float | str | bytes
#: The key of a row: the values of its key columns, in key order.
Key = tuple[Value, ...]
Row = dict[str, Value]
ColumnType = Literal["TEXT", "INTEGER", "REAL", "BLOB", "ANY"]
#: The user of the commits that the server makes by itself.
SERVER_USER = "sharelite"


class Reference(NamedTuple):
    """A foreign key: `columns` refer to the `target` columns of `table`, which may be the same table."""

    columns: tuple[str, ...]
    table: str
    target: tuple[str, ...]


class ListLimit(NamedTuple):
    """`minItems` and `maxItems` of a nested list.

    Its items are rows of `table`; `columns` hold the key of the parent row.
    """

    table: str
    columns: tuple[str, ...]
    minimum: int
    maximum: int | None


class Change(Struct, frozen=True, gc=False):
    """One changed row: `i` inserted (has `new`), `u` updated (has `new` and `old`), `d` deleted (has `old`).

    `new` and `old` never contain the key columns, which are in `key`. An update lists only the columns that changed; an
    insert or a delete leaves out NULL cells.
    """

    op: Literal["i", "u", "d"]
    table: str
    key: Key
    new: Row | None
    old: Row | None


class MutationId(NamedTuple):
    """The client's id (32 hexadecimal digits) and its mutation counter: 1, 2, 3 ..."""

    client: str
    counter: int


class MutationRange(NamedTuple):
    """The mutations of a client from one counter to another, inclusive."""

    client: str
    first: int
    last: int


class Operation(Struct, frozen=True, gc=False):
    """A requested row operation: `i` insert, `u` update, `d` delete, `s` insert or update only these columns.

    `m` moves a row to another parent's list: an update whose `values` include the key of that parent.
    """

    op: Literal["i", "u", "d", "s", "m"]
    table: str
    key: Key
    values: Mapping[str, Any]


class Expectation(Struct, frozen=True, gc=False):
    """A precondition of a mutation.

    `=`: the row has these cells. `absent`: the row does not exist. `since`: no commit after `version` changed the row.
    """

    kind: Literal["=", "absent", "since"]
    table: str
    key: Key
    cells: Mapping[str, Any]
    version: int = 0


UnrevertedReason = Literal["changed", "not_found", "exists", "referenced", "unknown", "rejected"]


class Unreverted(Struct, frozen=True, omit_defaults=True):
    """A row, or some of its `columns`, that an undo has left alone. `key` has wire values. Without a `table`, it stands
    for any number of rows that the answer cannot name."""

    reason: UnrevertedReason
    table: str | None = None
    key: list[Any] | None = None
    columns: tuple[str, ...] = ()


class StepRow(Struct, frozen=True, gc=False):
    """The net effect of an undo step on a row, whose key was `former_key`. `old` and `new` are as in a `Change`."""

    table: str
    key: Key
    former_key: Key
    old: Row | None
    new: Row | None


#: A shared text: the table and key of its row, and its column.
TextName = tuple[str, Key, str]


class UndoStep(Struct, frozen=True):
    """What the log says about the mutations that an undo reverts, for the current contract."""

    rows: tuple[StepRow, ...]
    #: What that contract can no longer hold.
    lost: tuple[Unreverted, ...] = ()
    #: The shared texts that other clients have edited since. None: unknown.
    edited_by_others: frozenset[TextName] | None = None


class Edit(Struct, frozen=True):
    """Row operations, applied in order.

    `missing` says whether an update of a missing row rejects the mutation or is skipped. `triggers=False` disables
    stored triggers; only owners may do that.
    """

    operations: tuple[Operation, ...]
    expect: tuple[Expectation, ...] = ()
    missing: Literal["reject", "skip"] = "reject"
    triggers: bool = True
    #: The index of each operation in the push, if a translation has left some out.
    indexes: tuple[int, ...] = ()
    #: Set for an undo or redo. Its `operations` only undo typing; the leader reads the rest from its log as `step`.
    reverts: tuple[MutationRange, ...] = ()
    step: UndoStep | None = None
    #: Updates that run last, where cells differ. They keep an undo from counting the effect of a stored trigger twice.
    #: Their rows must still exist then.
    final: tuple[Operation, ...] = ()


#: Parameters of a statement: by position, or by name without the prefix (`:`, `@` or `$`).
Params = tuple[Value, ...] | dict[str, Value]


class Statement(Struct, frozen=True):
    """One SQL statement. With `many`, it runs once for each of these parameter sets and ignores `params`."""

    sql: str
    params: Params = ()
    many: tuple[Params, ...] | None = None


class Result(Struct, frozen=True):
    """The result of one statement.

    `types`: the declared column types, None for an expression. `affected`: the number of rows written by the statement
    itself, -1 if it cannot write. `last_id`: the rowid of the last inserted row.
    """

    columns: tuple[str, ...]
    types: tuple[str | None, ...]
    rows: list[tuple[Any, ...]]
    affected: int
    last_id: int | None
    seconds: float


class Sql(Struct, frozen=True):
    """SQL statements that run as one mutation. `answered`: return their results to the client."""

    statements: tuple[Statement, ...]
    answered: bool = False


class FunctionCall(Struct, frozen=True):
    """A call of a named server function with its arguments (parsed JSON).

    `role` and `workspace` never come from the push: the node that authorizes the mutation sets them.
    """

    name: str
    args: Mapping[str, Any]
    role: str = ""
    workspace: str = ""


class MergeSource(Struct, frozen=True, gc=False):
    """A version of another project: the one that was forked or merged.

    `epoch` identifies its log, because a restored project can reuse a version number for different content.
    """

    project: str
    epoch: str
    version: int


class PreparedChanges(Struct, frozen=True):
    """The changes of a finished interactive transaction, or the reason for its rejection.

    They apply only if the project is still at version `base`. `restored` is set for a rollback: the version whose
    content it restores. `source` is set for a merge.
    """

    base: int
    changes: tuple[Change, ...] = ()
    rejection: Rejection | None = None
    restored: int | None = None
    source: MergeSource | None = None
    #: Approximate bytes of the changes as JSON.
    size: int = 0


#: What a mutation asks for.
Body = Edit | Sql | FunctionCall | PreparedChanges


class ValidationError(Struct, frozen=True, omit_defaults=True):
    """One invalid value and its location: table, key (wire values) and a JSON pointer into the row."""

    message: str
    table: str | None = None
    key: list[Any] | None = None
    pointer: str | None = None


BUILT_IN_ROLES = ("reader", "editor", "owner")


class GrantedRole(Struct, frozen=True):
    """The role of a user in a project: a built-in one, one of the contract, or `custom` with its `rules`. Rules and
    `parameters` are JSON objects as text."""

    name: str
    parameters: str = "{}"
    rules: str | None = None

    @property
    def is_built_in(self) -> bool:
        return self.name in BUILT_IN_ROLES


class Mutation(Struct, frozen=True):
    """One requested write.

    `body_hash` distinguishes a retry from a different body that reuses the id. `rejection` was found
    while decoding, and is recorded like any other.
    """

    user: str
    body: Body
    id: MutationId | None = None
    contract: str | None = None
    tag: str | None = None
    body_hash: bytes = b""
    rejection: Rejection | None = None
    #: Size of the push in bytes.
    size: int = 0
    #: A role of the contract, which limits what the mutation may read and change. None: it may change everything.
    role: GrantedRole | None = None
    #: The selection of the store that made the mutation, as JSON. It may change only these rows.
    only: str | None = None
    #: The client no longer waits for answers up to this counter (`firstIncomplete - 1` in RIFL, Raft dissertation
    #: section 6.3).
    acked: int = 0
    #: The display name of the user. It comes from their identity, never from the push.
    user_name: str | None = None
    #: The server's own work, which continues in a workspace that is over its quota of bytes.
    ignores_quota: bool = False


class Rejection(Struct, frozen=True):
    """Why a mutation was rejected: an error code (docs/protocol.md), a message, and the invalid values."""

    code: str
    message: str
    errors: tuple[ValidationError, ...] = ()


class Outcome(Struct, frozen=True):
    """The final answer to a mutation.

    `version` is that of the new commit; for a no-op or a rejection, the version that the mutation was checked against.
    `results` are the results of its statements, if requested. They are not stored, so a retry does not return them.
    `skipped` are the operations that missed their row, by their index in the push. They quote no values (SPEC H15).
    """

    kind: Literal["committed", "no_op", "rejected"]
    version: int
    rejection: Rejection | None = None
    results: tuple[Result, ...] | None = None
    skipped: tuple[int, ...] = ()
    unreverted: tuple[Unreverted, ...] = ()


#: For each row that has moved to another list, the indexes of its delete and its insert among the changes.
Moves = tuple[tuple[int, int], ...]
CommitKind = Literal["edit", "sql", "call", "schema", "rollback", "merge", "import"]


class Base(Struct, frozen=True):
    """The database that a log starts from, at seq and version 0.

    It is either an imported file, identified by the SHA-256 of its bytes, or (`snapshot`) a snapshot of the origin of a
    fork, identified by the hash of its chunks. `row_digest` covers its rows. The file's `_sharelite` table holds the
    contract.
    """

    hash: str
    size: int
    row_digest: int
    snapshot: bool = False


class NamedVersion(Struct, frozen=True, gc=False):
    """A version with a name. `id`: seq of the log entry that first named it. `at`: milliseconds since 1970.

    An empty name in the log removes the name.
    """

    id: int
    name: str
    version: int
    at: int
    by: str


class NameChanges(Struct, frozen=True, omit_defaults=True):
    """What the tables and columns of one contract are called in a later one. Names that are not listed stay.

    None: the later contract has nothing that had this name before; it was dropped, or the name is new. `columns` is by
    earlier table name, and includes the paths of objects.

    The rest is for clients, which do not keep earlier contracts; both are by earlier table name. `rekeyed`: tables in
    which an earlier key no longer identifies a row. `filled`: the wire values, by later column name, that the upgrade
    stored in new columns and in place of a NULL that stood for a changed default.
    """

    tables: dict[str, str | None] = {}
    columns: dict[str, dict[str, str | None]] = {}
    rekeyed: list[str] = []
    filled: dict[str, dict[str, Any]] = {}

    def table(self, name: str) -> str | None:
        return self.tables.get(name, name)

    def column(self, table: str, name: str) -> str | None:
        return self.columns.get(table, {}).get(name, name)


class ContractChange(Struct, frozen=True):
    """A project replaced the contract with the hash `former` at `version`. 0: before it was forked."""

    version: int
    former: str
    names: NameChanges


class Commit(Struct, frozen=True):
    """The ordered changes of one accepted mutation.

    `skipped` is the same as in the outcome of the mutation. Some fields are set only for certain kinds: `contract`
    and `contract_hash` for `schema` and `import`, `steps` and `names` for `schema`, `base` for `import`, `restored`
    (the version that was restored) for `rollback`, `source` for `merge` and for the first commit of a fork.
    """

    version: int
    at: int
    by: str
    kind: CommitKind
    changes: tuple[Change, ...]
    id: MutationId | None = None
    tag: str | None = None
    skipped: tuple[int, ...] = ()
    contract: dict[str, Any] | None = None
    contract_hash: str | None = None
    #: For `schema`: the version of the named contract, or 0.
    contract_number: int = 0
    steps: tuple[str, ...] = ()
    names: NameChanges = NameChanges()
    base: Base | None = None
    restored: int | None = None
    source: MergeSource | None = None
    #: The display name that `by` had at the time, if any.
    by_name: str | None = None
    moves: Moves = ()
    unreverted: tuple[Unreverted, ...] = ()
    #: Set on commits read from a feed: resume after this commit with `sharelite.feed(url, after=...)`.
    cursor: str | None = None


class EncodedCommit(Struct, frozen=True, gc=False):
    """A commit in its final encoding, which the log and all subscribers share.

    `digest` is the log digest after its entry, as used in cursors (`sync/log/project_log.py`); empty until the entry is
    logged.
    """

    version: int
    json: bytes
    digest: str = ""
