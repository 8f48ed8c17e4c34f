"""Translates CREATE, ALTER and DROP statements into changes of a project's contract (SPEC Q13).

Only inferred contracts can be changed this way, not handwritten ones. The statement runs on an empty database with the
same tables, and the new contract is read from the result. Like all SQL from clients it runs in a query process:
compiling a statement or a trigger can take any time and memory, even without rows.
"""

from __future__ import annotations

import copy
import json
import re
from contextlib import closing
from typing import Any, NamedTuple

import apsw

from ...common.errors import ContractInvalid, FileRejected, Rejected
from ...common.imported_schema import affinity
from ...common.sql_syntax import BLANK, first_word, is_blank, quoted, unquoted
from ...processes.request_threads import offload
from ...schema.contract import Contract
from ...schema.contract_column import Column
from ...schema.contract_inference import infer
from ...schema.evolution import contract_edits
from ...schema.evolution.contract_edits import entries, set_option
from ...schema.tables.initial_values import initial_value
from ...schema.tables.stored_triggers import trigger_definition
from ...schema.tables.table_ddl import create_index, create_steps, create_table
from ...schema.tables.table_options import DECLARED
from ...sql import statement_kind
from ...sql.statement_runner import StatementRunner
from ...storage.files import LIMITS
from ...storage.foreign.file_survey import survey
from ...storage.foreign.foreign_database import Clock
from ...sync.log.schema_steps import run_steps
from ...sync.stored_tables import read_tables
from .queries import QueryRunner
from .query_process import Source

Document = dict[str, Any]
TIMEOUT_SECONDS = 5.0
SCHEMA = "SELECT type, name, tbl_name, sql FROM main.sqlite_schema WHERE name NOT GLOB 'sqlite_*' AND sql IS NOT NULL"
TABLES_WITH_TRIGGERS = "SELECT DISTINCT tbl_name FROM main.sqlite_schema WHERE type='trigger'"
COLUMNS = "SELECT name, \"notnull\", dflt_value FROM pragma_table_xinfo(?, 'main') ORDER BY cid"
DECLARED_TYPES = "SELECT name, type FROM pragma_table_xinfo(?, 'main')"
INDEX_COLUMNS = "SELECT cid, name, \"desc\", coll FROM pragma_index_xinfo(?, 'main') WHERE key=1 ORDER BY seqno"
UNIQUE_CONSTRAINTS = "SELECT name FROM pragma_index_list(?, 'main') WHERE origin='u' ORDER BY seq DESC"
INDEX_FLAGS = "SELECT \"unique\", partial FROM pragma_index_list(?, 'main') WHERE name=?"
#: SQL features that a contract cannot express, and the alternative. Unquoted, these keywords are never names.
UNSUPPORTED = {
    "CHECK": "CHECK; use JSON Schema (minimum, maxLength, enum, pattern ...) in a contract file",
    "COLLATE": "collations; use COLLATE in your queries",
    "AS": "generated columns; compute the value in your queries",
}
_DENIED_ACTIONS = {
    apsw.SQLITE_ATTACH, apsw.SQLITE_DETACH, apsw.SQLITE_PRAGMA, apsw.SQLITE_CREATE_TEMP_TABLE,
    apsw.SQLITE_CREATE_TEMP_INDEX, apsw.SQLITE_CREATE_TEMP_TRIGGER, apsw.SQLITE_CREATE_TEMP_VIEW,
    apsw.SQLITE_CREATE_VTABLE, apsw.SQLITE_CREATE_VIEW, apsw.SQLITE_DROP_VIEW, apsw.SQLITE_ANALYZE,
    apsw.SQLITE_TRANSACTION, apsw.SQLITE_SAVEPOINT,
}  # fmt: skip
_NAME = re.compile(r"""[^\W\d][\w$]*|"(?:[^"]|"")+"|`(?:[^`]|``)+`|\[[^\]]+\]""")
_CONSTRAINT = re.compile(
    rf"""CONSTRAINT \s+ (?P<name>{_NAME.pattern}) \s+ (?P<kind>UNIQUE|PRIMARY|FOREIGN) (?:\s+KEY)? \s*
        \( (?P<columns> \s* (?:{_NAME.pattern}) (?:\s*,\s*(?:{_NAME.pattern}))* ) \s* \)""",
    re.IGNORECASE | re.VERBOSE,
)
_CONSTRAINT_KINDS = {"UNIQUE": "unique", "PRIMARY": "key", "FOREIGN": "references"}
#: Sharelite's own statement: what follows is the rest of a CREATE TABLE statement.
_REBUILD = re.compile(
    rf"{BLANK.pattern}ALTER\s+TABLE\s+(?:main\.)?(?P<table>{_NAME.pattern})\s+REBUILD\s*(?=\()",
    re.IGNORECASE | re.DOTALL,
)
#: The options of a table that its SQL definition determines. REBUILD keeps all others.
_DEFINED_OPTIONS = ("key", "primary", "autoincrement", "unique", "references", "constraintNames", "options")


class CatalogItem(NamedTuple):
    """A row of sqlite_schema."""

    kind: str
    name: str
    table: str
    sql: str


async def derive_contract(queries: QueryRunner, project: str, contract: Contract, sql: str) -> Contract:
    """Run `apply_ddl` in a query process. Raises like it, and like `QueryRunner.run`."""
    source = Source(project, scratch=True)
    document = await queries.run(source, "", 2 * TIMEOUT_SECONDS, None, _derive_document, contract.document, sql)
    return contract if document == contract.document else await offload(Contract.parse, document)


async def check_triggers(queries: QueryRunner, project: str, contract: Contract) -> None:
    """Reject stored triggers that do anything forbidden to client SQL. Raises Rejected, and like `QueryRunner.run`."""
    if contract.triggers:
        source = Source(project, scratch=True)
        await queries.run(source, "", 2 * TIMEOUT_SECONDS, None, _compile_triggers, contract.document)


def _derive_document(document: Document, sql: str) -> Document:
    return apply_ddl(Contract.parse(document), sql).document


def _compile_triggers(document: Document) -> None:
    """Triggers run with every mutation, so they are checked once, here: SQLite compiles a statement together with the
    triggers that it would fire."""
    try:
        scratch = _scratch(Contract.parse(document))
    except (apsw.SQLError, apsw.AuthError) as problem:
        raise Rejected("invalid", f"the tables of the contract cannot be created: {problem}") from None
    scratch.config(apsw.SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0)  # as in the dry run
    scratch.config(apsw.SQLITE_DBCONFIG_DQS_DML, 0)
    with closing(StatementRunner(scratch)) as statements:
        triggered: list[Any] = scratch.execute(TABLES_WITH_TRIGGERS).fetchall()
        tables = read_tables(scratch)
        for (table,) in triggered:
            if table not in tables:
                raise Rejected("invalid", f"a trigger refers to {table}, which is not a table")
            name = quoted(table)
            columns = (*tables[table].key, *tables[table].columns)
            sets = ", ".join(f"{quoted(column)}={quoted(column)}" for column in columns)
            for text in (f"INSERT INTO {name} DEFAULT VALUES", f"UPDATE {name} SET {sets}", f"DELETE FROM {name}"):
                statements.describe(text)


def apply_ddl(contract: Contract, sql: str) -> Contract:
    """Return the contract after a statement that changes tables; the same object if nothing changes. Blocks.

    Raises Rejected: `failed` with SQLite's message, `invalid` if a contract cannot express the change,
    `contract_explicit` if the contract is handwritten and must be changed in its file.
    """
    statement_kind.check_text(sql)
    scratch = _scratch(contract)
    try:
        before = _items(scratch)
        columns = {item.name: _columns(scratch, item.name) for item in before.values() if item.kind == "table"}
        editor = _ContractEditor(contract, scratch, before, columns, sql)
        if rebuild := _REBUILD.match(sql):
            document = editor.rebuild(unquoted(rebuild["table"]), sql[rebuild.end() :])
        else:
            _run(scratch, sql)
            document = editor.document()
    finally:
        scratch.close()
    if document == contract.document:
        return contract
    if not contract.inferred:
        raise Rejected("contract_explicit", _advise_edits(contract.document, document))
    try:
        return Contract.parse(document)
    except ContractInvalid as invalid:
        raise Rejected("invalid", f"the result is not a valid contract: {invalid}", invalid.errors) from None


def is_rebuild(sql: str) -> bool:
    return _REBUILD.match(sql) is not None


def _scratch(contract: Contract) -> apsw.Connection:
    scratch = apsw.Connection(":memory:")
    for limit, value in LIMITS.items():
        scratch.limit(limit, value)
    scratch.config(apsw.SQLITE_DBCONFIG_DEFENSIVE, 1)
    scratch.config(apsw.SQLITE_DBCONFIG_DQS_DDL, 0)
    # The project's own tables are all STRICT, and a STRICT table takes no column of a type such as VARCHAR(10).
    ordinary = {create_table(table) for table in contract.tables.values() if "STRICT" not in table.options}
    run_steps(scratch, [step.removesuffix(" STRICT") if step in ordinary else step for step in create_steps(contract)])
    return scratch


def _run(scratch: apsw.Connection, sql: str) -> None:
    def only_statement(cursor: apsw.Cursor, first: str, bindings: object) -> bool:
        if not is_blank(sql[len(first) :]):
            raise Rejected(
                "failed", "You can only execute one statement at a time: there is text after the first semicolon"
            )
        return True

    clock = Clock(TIMEOUT_SECONDS)
    scratch.authorizer = _authorize_create if first_word(sql) == "CREATE" else _authorize
    scratch.set_progress_handler(clock.passed, 10_000)
    cursor = scratch.cursor()
    cursor.exec_trace = only_statement
    try:
        cursor.execute(sql, can_cache=False).fetchall()
    except apsw.AuthError:
        message = (
            "only tables, indexes and triggers can be created, altered or dropped, not views, temporary tables or "
        )
        raise Rejected("forbidden", message + f"virtual tables: {sql[:200]}") from None
    except apsw.NoMemError:
        raise
    except apsw.Error as problem:
        more = "; add it without, then CREATE UNIQUE INDEX" if "add a UNIQUE column" in str(problem) else ""
        raise Rejected("failed", f"{problem}{more}: {sql[:200]}") from None
    finally:
        scratch.authorizer = None
        scratch.set_progress_handler(None)


def _authorize(action: int, one: str | None, two: str | None, database: str | None, source: str | None) -> int:
    """Allow `quick_check`, which SQLite runs itself for ALTER TABLE."""
    if action == apsw.SQLITE_PRAGMA and one == "quick_check":
        return apsw.SQLITE_OK
    return apsw.SQLITE_DENY if action in _DENIED_ACTIONS else apsw.SQLITE_OK


def _authorize_create(action: int, one: str | None, two: str | None, database: str | None, source: str | None) -> int:
    """Reject CREATE TABLE AS SELECT before it produces rows, which would all be held in memory."""
    if action == apsw.SQLITE_SELECT:
        raise Rejected(
            "invalid", "CREATE TABLE ... AS SELECT is not supported; create the table, then use INSERT ... SELECT"
        )
    return _authorize(action, one, two, database, source)


def _items(scratch: apsw.Connection) -> dict[tuple[str, str], CatalogItem]:
    rows: list[Any] = scratch.execute(SCHEMA).fetchall()
    return {(kind, name): CatalogItem(kind, name, table, sql) for kind, name, table, sql in rows}


def _columns(scratch: apsw.Connection, table: str) -> list[str]:
    rows: list[Any] = scratch.execute(COLUMNS, (table,)).fetchall()
    return [row[0] for row in rows]


class _ContractEditor:
    """Applies the effect of a statement to a contract document."""

    def __init__(
        self,
        contract: Contract,
        scratch: apsw.Connection,
        before: dict[tuple[str, str], CatalogItem],
        columns: dict[str, list[str]],
        sql: str,
    ) -> None:
        self._contract = contract
        self._scratch = scratch
        self._before = before
        self._columns = columns
        self._sql = sql
        self._new: Document = copy.deepcopy(contract.document)
        self._parts: Document = self._new["properties"]

    def document(self) -> Document:
        altered = first_word(self._sql) == "ALTER"
        if altered:
            _check_keywords(self._sql)
        after = _items(self._scratch)
        dropped = [item for name, item in self._before.items() if name not in after]
        created = [item for name, item in after.items() if name not in self._before]
        old_tables = [item.name for item in dropped if item.kind == "table"]
        new_tables = [item.name for item in created if item.kind == "table"]
        if old_tables and new_tables:
            self._part(old_tables[0])
            contract_edits.rename_table(self._new, old_tables[0], new_tables[0])
            self._read_triggers()
            return self._new
        for item in dropped:
            if item.kind == "table":
                self._part(item.name)
                del self._parts[item.name]
            elif item.kind == "trigger":
                del self._new["x-sql"]["triggers"][item.name]
            elif item.kind == "index" and ("table", item.table) in after:
                self._drop_index(item)
        for item in created:
            if item.kind == "table":
                contract_edits.release_name(self._new, item.name)
                self._parts[item.name] = self._define_table(item.name)
            elif item.kind == "trigger":
                triggers = self._new.setdefault("x-sql", {}).setdefault("triggers", {})
                triggers[item.name] = trigger_definition(item.name, item.sql)
            elif item.kind == "index":
                self._create_index(item)
        for name, columns in self._columns.items():
            if ("table", name) in after:
                self._alter(name, columns, _columns(self._scratch, name))
        if altered and self._new == self._contract.document:
            raise Rejected(
                "invalid",
                "ALTER TABLE can add, drop and rename columns and rename tables; for other changes, use "
                "ALTER TABLE name REBUILD (definitions as in CREATE TABLE)",
            )
        return self._new

    def rebuild(self, name: str, definition: str) -> Document:
        """Replace the definition of a table. It keeps its rows, indexes and triggers, and the references to it."""
        table = next((each for each in self._contract.tables.values() if each.name.lower() == name.lower()), None)
        if table is None:
            raise Rejected("failed", f"no such table: {name}")
        part = self._part(table.name)
        options = part.setdefault("x-sql", {})
        self._scratch.execute(f"DROP TABLE {quoted(table.name)}")
        _run(self._scratch, f"CREATE TABLE {quoted(table.name)}{definition}")
        declared: list[Any] = self._scratch.execute(DECLARED_TYPES, (table.name,)).fetchall()
        types = dict(declared)
        unique_indexes = [index for index in table.indexes if index.unique and not index.name.startswith("_")]
        for index in unique_indexes:  # a reference may need it
            if set(index.columns) <= types.keys():
                self._scratch.execute(create_index(table, index))
        defined = self._define_table(table.name)
        if options.get("primary") and options["primary"] == defined["x-sql"]["key"]:
            # The import has found values in this primary key that cannot identify a row.
            defined["x-sql"] |= {"key": options["key"], "primary": options["primary"]}
            defined["x-sql"]["unique"] = [options["primary"], *defined["x-sql"].get("unique", [])]
            rows: list[Any] = self._scratch.execute(COLUMNS, (table.name,)).fetchall()
            defined["items"]["required"] = [column for column, not_null, _ in rows if not_null]
        columns = defined["items"]["properties"]
        key = entries(defined["x-sql"], "key")
        for column, schema in columns.items():
            if column in table.columns:
                is_same_role = (column in key) == (column in table.key)
                old = part["items"]["properties"][column]
                columns[column] = _redefined(table.columns[column], old, schema, types[column], is_same_role)
        for column in columns.keys() - table.columns.keys():
            contract_edits.release_name(defined["items"], column)
        indexes = [entry for entry in entries(options, "unique") if isinstance(entry, dict)]
        for word in _DEFINED_OPTIONS:
            set_option(options, word, defined["x-sql"].get(word))
        set_option(options, "unique", [*self._unique_constraints(table.name, options), *indexes])
        part["items"]["properties"] = columns
        set_option(part["items"], "required", defined["items"].get("required"))
        contract_edits.align_reference_types(self._new)
        return self._new

    def _unique_constraints(self, table: str, options: Document) -> list[list[str]]:
        """The columns of each UNIQUE in the definition of a table, and of a primary key that is not its key."""
        names: list[Any] = self._scratch.execute(UNIQUE_CONSTRAINTS, (table,)).fetchall()
        groups = [[row[1] for row in self._scratch.execute(INDEX_COLUMNS, name)] for name in names]
        return [options["primary"], *groups] if "primary" in options else groups

    def _read_triggers(self) -> None:
        """SQLite has replaced a renamed table or column in the triggers that use it."""
        for item in _items(self._scratch).values():
            if item.kind == "trigger" and item != self._before["trigger", item.name]:
                self._new["x-sql"]["triggers"][item.name] = trigger_definition(item.name, item.sql)

    def _drop_index(self, item: CatalogItem) -> None:
        sql = self._part(item.table).setdefault("x-sql", {})
        for keyword in ("unique", "index"):
            remaining = [
                each for each in sql.get(keyword, []) if not (isinstance(each, dict) and each["name"] == item.name)
            ]
            if len(remaining) < len(sql.get(keyword, [])):
                sql[keyword] = remaining
                if not remaining:
                    del sql[keyword]
                return
        raise Rejected(
            "invalid",
            f"the index {item.name} belongs to a UNIQUE constraint or a reference and cannot be dropped alone",
        )

    def _define_table(self, table: str) -> Document:
        """The contract of the table that the statement defines."""
        _check_keywords(self._sql)
        part = self._infer_table(table)
        required = part["items"].get("required", [])
        columns: list[Any] = self._scratch.execute(COLUMNS, (table,)).fetchall()
        for name, not_null, default in columns:
            self._add_constraints(part, required, name, bool(not_null), default)
        if required:
            part["items"] = {"type": "object", "required": required, "properties": part["items"]["properties"]}
        set_option(part["x-sql"], "constraintNames", _constraint_names(self._sql, [row[0] for row in columns]))
        return part

    def _add_constraints(
        self, part: Document, required: list[str], name: str, not_null: bool, default: str | None
    ) -> None:
        """Add what inference from values cannot know: NOT NULL and the default."""
        column = part["items"]["properties"].get(name)
        if column is None:
            raise Rejected("invalid", f"{name!r} is not a valid column name: it must not contain a dot or begin with _")
        if not_null and name not in required:
            required.append(name)
        if default is not None and (value := initial_value(default, column)) is not None:
            column["x-sql"] = {**column.get("x-sql", {}), "initial": value}

    def _alter(self, table: str, before: list[str], after: list[str]) -> None:
        dropped = set(before) - set(after)
        added = [name for name in after if name not in before]
        if not dropped and not added:
            return
        part = self._part(table)
        items = part["items"]
        for name in dropped:
            if name not in items["properties"]:
                raise Rejected("invalid", f"{name} is part of an object in {table}; change it in the contract")
            if added:
                contract_edits.rename_column(self._new, table, name, added[0])
                self._read_triggers()
                return
            del items["properties"][name]
            items["required"] = [each for each in items.get("required", []) if each != name]
        columns: list[Any] = self._scratch.execute(COLUMNS, (table,)).fetchall()
        for name, not_null, default in columns:
            if name in added:
                self._add_column(table, part, name, not_null, default)
        if not items.get("required", [""]):
            del items["required"]

    def _add_column(self, table: str, part: Document, name: str, not_null: int, default: str | None) -> None:
        found = self._infer_table(table)
        items = part["items"]
        contract_edits.release_name(items, name)
        items["properties"] |= {name: found["items"]["properties"].get(name)}
        required = items.setdefault("required", [])
        self._add_constraints(part, required, name, bool(not_null), default)
        links = [link for link in found["x-sql"].get("references", []) if link["columns"] == [name]]
        if links:
            sql = part.setdefault("x-sql", {})
            sql["references"] = [*entries(sql, "references"), *links]

    def _create_index(self, item: CatalogItem) -> None:
        rows: list[Any] = self._scratch.execute(INDEX_COLUMNS, (item.name,)).fetchall()
        ((unique, partial),) = self._scratch.execute(INDEX_FLAGS, (item.table, item.name)).fetchall()
        if partial or any(cid < 0 or desc or coll != "BINARY" for cid, _, desc, coll in rows):
            raise Rejected("invalid", "indexes must be over whole columns in ascending order, without a WHERE clause")
        columns = [name for _, name, _, _ in rows]
        sql = self._part(item.table).setdefault("x-sql", {})
        keyword = "unique" if unique else "index"
        sql[keyword] = [*entries(sql, keyword), {"columns": columns, "name": item.name}]

    def _part(self, table: str) -> Document:
        part = self._parts.get(table)
        if not isinstance(part, dict) or "items" not in part or "$ref" in part["items"]:
            raise Rejected("invalid", f"{table} cannot be changed with SQL; change it in the contract")
        return part

    def _infer_table(self, table: str) -> Document:
        """The contract of a table, as an import of a file with these tables would infer it."""
        try:
            found = infer(survey(self._scratch, Clock(TIMEOUT_SECONDS)))
        except FileRejected as rejected:
            raise Rejected("invalid", str(rejected)) from None
        part: Document | None = found.contract.document["properties"].get(table)
        if part is None:
            raise Rejected(
                "invalid",
                f"{table!r} is not a valid table name: it must not contain a dot, begin with _ or end with _full",
            )
        for omitted in found.skipped:
            if omitted.kind == "action" and omitted.name.startswith(f"{table} ("):
                raise Rejected("invalid", f"REFERENCES of {omitted.name}: {omitted.reason}")
            if omitted.kind == "reference" and omitted.name.startswith(f"{table} ("):
                raise Rejected(
                    "invalid",
                    f"REFERENCES of {omitted.name}: {omitted.reason}; create the referenced table first, with the "
                    "referenced columns as its primary key or UNIQUE",
                )
        return copy.deepcopy(part)  # callers change it, and other projects share the parsed contract


def _constraint_names(sql: str, columns: list[str]) -> list[Document]:
    """The names in `CONSTRAINT name UNIQUE (...)` and the like. SQLite has them only in the text of the statement."""
    spelling = {column.lower(): column for column in columns}
    names = []
    for found in _CONSTRAINT.finditer(sql):
        group = [unquoted(each).lower() for each in _NAME.findall(found["columns"])]
        if set(group) <= spelling.keys():
            kind = _CONSTRAINT_KINDS[found["kind"].upper()]
            names.append({"name": unquoted(found["name"]), "kind": kind, "columns": [spelling[each] for each in group]})
    return names


def _redefined(column: Column, old: Document, new: Document, declared: str, is_same_role: bool) -> Document:
    """The schema of a column that stays in a rebuilt table, with what SQL cannot say about it.

    It keeps its type unless its affinity changes, or it joins or leaves the key: an import infers types from the
    values, which the new definition does not know.
    """
    stored = "" if column.type == "ANY" else column.type
    options = dict(old.get("x-sql", {}))
    defined = new.get("x-sql", {})
    for word in ("initial", "declared", "unique", "references", "onDelete", "onUpdate"):
        options.pop(word, None)
    if is_same_role and affinity(declared) == affinity(stored if column.declared is None else column.declared):
        schema = dict(old)
        if declared != stored and DECLARED.fullmatch(declared):
            options["declared"] = declared
        if "initial" in defined:
            options["initial"] = defined["initial"]
    else:
        schema = {word: value for word, value in old.items() if word not in ("type", "contentEncoding")} | new
        options.pop("any", None)
        options |= defined
    set_option(schema, "x-sql", options)
    return schema


def _check_keywords(sql: str) -> None:
    """Raises Rejected if the statement uses a SQLite feature that a contract cannot express."""
    words = statement_kind.words(sql)
    for keyword, feature in UNSUPPORTED.items():
        if keyword in words:
            raise Rejected("invalid", f"contracts do not support {feature}")


def _advise_edits(old: Document, new: Document) -> str:
    """Describe how to change a handwritten contract instead."""
    edits = []
    for name in {**old["properties"], **new["properties"]}:
        if old["properties"].get(name) != new["properties"].get(name):
            part = new["properties"].get(name)
            edit = "remove it" if part is None else json.dumps(part, ensure_ascii=False)[:600]
            edits.append(f"/properties/{name}: {edit}")
    if old.get("x-sql") != new.get("x-sql"):
        edits.append(f"/x-sql: {json.dumps(new.get('x-sql'), ensure_ascii=False)[:600]}")
    return (
        "the contract of this project is handwritten and cannot be changed with SQL; "
        f"edit and push it: {'; '.join(edits)}"
    )
