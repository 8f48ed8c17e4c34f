"""The rows of a shared text: its property, and one row for each Yjs update (SPEC Y).

Clients only add updates. The server compacts them and writes the resulting text to the property in the same commit. So
if the property differs from the text of the compacted updates, it was written directly.
"""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Iterable
from typing import Any, NamedTuple

import apsw

from ...common.model import SERVER_USER, Edit, EncodedCommit, Expectation, Key, Operation, Value
from ...common.sql_syntax import quoted
from ...schema.contract import Contract
from ...sql.reads import consistent_read
from ...sql.statement_runner import StatementRunner
from ...sync.mutations import row_sql
from ...sync.wire_format import decode_commit


class TextId(NamedTuple):
    """The table of a text's updates, and the key of the row that has the text."""

    table: str
    key: Key


class TextUpdate(NamedTuple):
    id: str
    data: bytes
    compacted: bool


class StoredText(NamedTuple):
    """`cell`: the property as it is stored; `value`: the same with its default."""

    cell: Value
    value: str
    is_rich: bool
    updates: tuple[TextUpdate, ...]

    @property
    def size(self) -> int:
        return len(self.value) + sum(len(row.data) for row in self.updates)


class Compaction(NamedTuple):
    """The new value, the ids of the updates to delete, and the update that replaces them. Without that, they are
    invalid."""

    value: str
    deleted: tuple[str, ...] = ()
    update: bytes | None = None


def all_texts(contract: Contract, connection: apsw.Connection) -> dict[TextId, bool]:
    """The texts that have updates, and whether some of these are new. In each table, those texts come first."""
    found: dict[TextId, bool] = {}
    for name in contract.shared_texts:
        key = row_sql.column_list(contract.tables[name].key[:-1])
        sql = f"SELECT max(compacted IS NOT 1), {key} FROM {quoted(name)} GROUP BY {key} ORDER BY 1 DESC"
        found |= {TextId(name, tuple(row[1:])): bool(row[0]) for row in connection.execute(sql)}
    return found


def changed_texts(contract: Contract, commits: Iterable[EncodedCommit]) -> dict[TextId, bool]:
    """The texts whose property or updates these commits have changed, and whether a user wrote the property."""
    found: dict[TextId, bool] = {}
    for commit in (decode_commit(each.json) for each in commits):
        for change in commit.changes:
            for name, (table, column) in contract.shared_texts.items():
                if change.table == name:
                    found.setdefault(TextId(name, change.key[:-1]), False)
                elif change.op == "u" and change.table == table.name and column.name in (change.new or ()):
                    text = TextId(name, change.key)
                    found[text] = found.get(text, False) or commit.by != SERVER_USER
    return found


def read_text(contract: Contract, text: TextId, statements: StatementRunner) -> StoredText | None:
    """Returns None if the text has no updates."""
    table, column = contract.shared_texts[text.table]
    rows = f"FROM {quoted(text.table)} WHERE {row_sql.where(contract.tables[text.table].key[:-1])}"

    def select(sql: str) -> list[Any]:
        return statements.connection.execute(sql, text.key).fetchall()

    with consistent_read(statements):
        updates = tuple(map(TextUpdate._make, select(f"SELECT id, data, compacted IS 1 {rows}")))
        if not updates:
            return None
        cell = select(row_sql.select(table.name, table.key, (column.name,)))[0][0]
    value = (column.default or "") if cell is None else cell
    return StoredText(cell, str(value), column.shared_text == "rich", updates)


def compacted_id(data: bytes) -> str:
    """The id for a compacted row. It ends with a hash of the data, because clients read each id only once."""
    return secrets.token_hex(8) + _short_hash(data)


def is_intact(id: str, data: bytes) -> bool:
    """Whether a compacted row still has the data that it was inserted with."""
    return id.endswith(_short_hash(data))


def _short_hash(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:16]


def compaction_edit(contract: Contract, text: TextId, stored: StoredText, compaction: Compaction) -> Edit:
    """The edit that stores a compaction. It conflicts with a rollback or a write of the property, not with typing."""
    table, column = contract.shared_texts[text.table]
    operations = [Operation("d", text.table, (*text.key, id), {}) for id in compaction.deleted]
    if compaction.update is not None:
        row = {"data": compaction.update, "compacted": True}
        operations.append(Operation("i", text.table, (*text.key, compacted_id(compaction.update)), row))
    if compaction.value != stored.value:
        operations.append(Operation("u", table.name, text.key, {column.name: compaction.value}))
    expect = [Expectation("=", text.table, (*text.key, row.id), {}) for row in stored.updates]
    return Edit(tuple(operations), (Expectation("=", table.name, text.key, {column.name: stored.cell}), *expect))
