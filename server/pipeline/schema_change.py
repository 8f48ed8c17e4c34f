"""Tries a new contract on the existing rows of a project before the schema commit."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

import apsw
from msgspec import Struct

from ..common.errors import MAX_ERRORS, Rejected
from ..common.model import NameChanges, ValidationError
from ..common.sql_syntax import quoted
from ..schema.contract import Contract
from ..schema.contract_table import Table
from ..schema.tables.table_ddl import create_index
from ..schema.validation.validation_limits import UPGRADE_VALIDATION_SECONDS, limit_validation
from ..sql.sql_guard import PROJECT_MEMORY_BYTES, SqlGuard
from ..storage.project_databases import ProjectDatabases
from ..sync import wire_format
from ..sync.log.schema_steps import run_steps
from ..sync.mutations import row_sql
from ..sync.mutations.row_checks import TreeCheck, check_lengths, dangling_condition

#: Time limit for trying the steps.
UPGRADE_SECONDS = 300.0


class SchemaChange(Struct, frozen=True):
    """A new contract and the SQL steps that lead to it. `to_check`: the columns of each table whose rows must be
    validated again (None: all)."""

    contract: Contract
    document: dict[str, object]
    steps: tuple[str, ...]
    to_check: Mapping[str, Collection[str] | None]
    names: NameChanges = NameChanges()


def schema_change(
    contract: Contract,
    steps: Sequence[str],
    to_check: Mapping[str, Collection[str] | None],
    names: NameChanges | None = None,
) -> SchemaChange:
    return SchemaChange(contract, contract.document, tuple(steps), to_check, names or NameChanges())


def try_steps(databases: ProjectDatabases, change: SchemaChange) -> None:
    """Run the steps in a transaction that is rolled back. Raises Rejected if existing rows violate the contract, or
    if the steps need too much time, memory or temporary space."""
    connection = databases.dry_run()
    try:
        connection.execute("PRAGMA foreign_keys=OFF").fetchall()
        connection.execute("PRAGMA secure_delete=OFF").fetchall()  # a dropped table would be zeroed in memory
        connection.execute("BEGIN IMMEDIATE")
        # Changed pages stay in memory, so this also limits what applying the steps can write.
        with SqlGuard(connection, max_memory=PROJECT_MEMORY_BYTES).within(UPGRADE_SECONDS):
            unique = [step for step in change.steps if step.startswith("CREATE UNIQUE INDEX ")]
            run_steps(connection, [step for step in change.steps if step not in unique])
            errors = _duplicates(connection, change.contract, unique) or _invalid_rows(connection, change)
            if errors:
                first = errors[0]
                message = f"{first.table} {first.key}: {first.pointer}: {first.message}"
                raise Rejected("invalid", f"existing rows violate the new contract: {message}", tuple(errors))
            run_steps(connection, unique)
        connection.execute("ROLLBACK")
    except (apsw.SQLError, apsw.ConstraintError, apsw.AuthError) as problem:
        raise Rejected("invalid", f"the tables of the contract cannot be created: {problem}") from problem
    finally:
        connection.close()


def _duplicates(connection: apsw.Connection, contract: Contract, steps: Collection[str]) -> list[ValidationError]:
    """Find equal values that prevent the creation of unique indexes."""
    errors: list[ValidationError] = []
    for table in contract.tables.values():
        for index in table.indexes:
            if index.unique and create_index(table, index) in steps:
                columns = row_sql.column_list(index.columns)
                name = f"main.{quoted(table.name)}"
                not_null = " AND ".join(f"{quoted(column)} IS NOT NULL" for column in index.columns)
                equal = f"SELECT {columns} FROM {name} WHERE {not_null} GROUP BY {columns} HAVING count(*)>1"
                keys = row_sql.column_list(table.key)
                sql = f"SELECT {keys} FROM {name} WHERE ({columns}) IN ({equal}) LIMIT {MAX_ERRORS}"
                message = f"another row has the same {', '.join(index.columns)}, which must be unique"
                errors += _errors_of(connection, table, sql, message, index.columns[-1])
    return errors


@limit_validation(UPGRADE_VALIDATION_SECONDS)
def _invalid_rows(connection: apsw.Connection, change: SchemaChange) -> list[ValidationError]:
    """Validate the rows in `to_check`, and all references and list lengths. Raises Rejected for list lengths and
    trees."""
    errors: list[ValidationError] = []
    for name, changed in change.to_check.items():
        table = change.contract.tables[name]
        needed = None if changed is None else table.rules.columns_needed(changed)
        columns = tuple(table.types if needed is None else dict.fromkeys([*table.key, *needed]))
        for row in connection.execute(f"SELECT {row_sql.column_list(columns)} FROM main.{quoted(name)}"):
            values = dict(zip(columns, row, strict=True))
            key = [values[column] for column in table.key]
            errors += [
                ValidationError(error.message, name, wire_format.encode_key(tuple(key)), error.pointer)
                for error in table.rules.check(values, needed)
            ]
            if len(errors) >= MAX_ERRORS:
                break
        if table.tree is not None and (changed is None or table.tree in changed):
            keys = connection.execute(f"SELECT {quoted(table.key[0])} FROM main.{quoted(name)}")
            TreeCheck(connection, name, table.key[0], table.tree).check([key for (key,) in keys])
    for table in change.contract.tables.values():
        check_lengths(connection, table)
        for reference in table.references:
            dangling = dangling_condition(reference)
            sql = f"SELECT {row_sql.column_list(table.key)} FROM main.{quoted(table.name)} a WHERE {dangling}"
            message = f"refers to a row of {reference.table} that does not exist"
            errors += _errors_of(connection, table, f"{sql} LIMIT {MAX_ERRORS}", message, reference.columns[-1])
    return errors


def _errors_of(connection: apsw.Connection, table: Table, sql: str, message: str, column: str) -> list[ValidationError]:
    keys = connection.execute(sql).fetchall()
    pointer = table.columns[column].pointer
    return [ValidationError(message, table.name, wire_format.encode_key(key), pointer) for key in keys]
