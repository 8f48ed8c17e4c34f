"""Rows and tables of random contracts against oracles: jsonschema for validity, a new project for upgrades."""

from __future__ import annotations

import base64
import json
from typing import Any

import apsw
import jsonschema
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from sharelite.common.model import Row
from sharelite.schema.contract import Contract
from sharelite.schema.evolution.contract_upgrade import Upgrade, plan
from sharelite.schema.tables.table_ddl import create_steps
from sharelite.sync.log.schema_steps import run_steps
from tests.support.contract_files import database, insert, rows
from tests.support.contract_strategies import documents, rows_of

pytestmark = pytest.mark.slow

Case = tuple[Contract, Row]
Upgraded = tuple[Contract, Contract, list[Row]]


def expected_tree(schema: dict[str, Any], row: Row, prefix: str, required: bool) -> Any:
    """The tree of a row, by a second, independent implementation of the design. `...`: absent."""
    if schema.get("type") == "object" and "properties" in schema and "additionalProperties" not in schema:
        return _object(schema, row, prefix, required)
    cell = row.get(prefix)
    types = [schema["type"]] if isinstance(schema.get("type"), str) else schema.get("type", [])
    if cell is None:
        return schema["default"] if "default" in schema else None if required and _holds_null(schema) else ...
    if "boolean" in types:
        return {0: False, 1: True}.get(cell, cell)  # type: ignore[arg-type]
    if isinstance(cell, bytes):
        return base64.b64encode(cell).decode()
    scalar = set(types) <= {"string", "integer", "number", "null"} and "type" in schema
    return cell if scalar else json.loads(str(cell))


def _object(schema: dict[str, Any], row: Row, prefix: str, required: bool) -> Any:
    inside = [name for name in row if name.startswith(f"{prefix}." if prefix else "")]
    if not required and _demanding(schema) and all(row[name] is None for name in inside):
        return ...
    required_names = schema.get("required", [])
    tree = {
        name: expected_tree(inner, row, f"{prefix}.{name}" if prefix else name, name in required_names)
        for name, inner in schema["properties"].items()
    }
    return {name: value for name, value in tree.items() if value is not ...}


def _demanding(schema: dict[str, Any]) -> bool:
    """Whether an empty object would be invalid even with its defaults."""
    return any(_demands(schema["properties"][name]) for name in schema.get("required", []))


def _demands(schema: dict[str, Any]) -> bool:
    if schema.get("type") == "object" and "properties" in schema and "additionalProperties" not in schema:
        return _demanding(schema)
    return "default" not in schema and not _holds_null(schema)


def _holds_null(schema: dict[str, Any]) -> bool:
    """Whether NULL reads as null if the property is required. The empty schema is that of Python's `Any`."""
    return not schema or "null" in schema.get("type", [])


@st.composite
def validation_cases(draw: st.DrawFn) -> Case:
    contract = Contract.parse(draw(documents()))
    return contract, draw(rows_of(contract.tables["t"]))


def required_any_in_an_optional_object() -> Case:
    inner = {"type": "object", "properties": {"b": {}}, "required": ["b"]}
    items = {"type": "object", "properties": {"id": {"type": "string"}, "a": inner}, "required": ["id"]}
    return Contract.parse({"type": "object", "properties": {"t": {"type": "array", "items": items}}}), {"id": "k"}


@given(validation_cases())
@example(required_any_in_an_optional_object())
def test_a_row_is_valid_iff_json_schema_accepts_its_tree(case: Case) -> None:  # C4, M11
    contract, row = case
    table = contract.tables["t"]
    schema = contract.document["properties"]["t"]["items"]
    tree = expected_tree(schema, row, "", True)
    assert table.rules.to_object(row) == tree
    accepted = jsonschema.Draft202012Validator(schema).is_valid(tree)
    assert (table.rules.check(row, None) == ()) is accepted


@given(validation_cases(), st.data())
def test_checking_changed_columns_finds_the_same_errors_as_checking_the_row(
    case: Case, data: st.DataObject
) -> None:  # M11
    contract, row = case
    table = contract.tables["t"]
    after = row | data.draw(rows_of(table))
    changed = {name for name in row if row[name] != after[name] and name != "id"}
    after["id"] = row["id"]
    if table.rules.check(row, None):
        return
    needed = table.rules.columns_needed(changed)
    seen = after if needed is None else {"id": after["id"], **{name: after[name] for name in needed}}
    whole = {(error.pointer, error.message) for error in table.rules.check(after, None)}
    assert {(error.pointer, error.message) for error in table.rules.check(seen, changed)} == whole


@given(validation_cases())
def test_a_view_returns_the_same_values_as_the_tree(case: Case) -> None:  # C4
    contract, row = case
    table = contract.tables["t"]
    connection = database(contract)
    insert(connection, "t", row)
    (seen,) = rows(connection, "t_full")
    present = {name: value for name, value in seen.items() if value is not None}
    assert table.rules.to_object(present) == table.rules.to_object(row)
    values = [column for column in table.properties if column.default is not None]
    inside = {column.name for column in values if _at(table.rules.to_object(row), column.path) is not ...}
    assert inside <= present.keys()


def _at(tree: Any, path: tuple[str, ...]) -> Any:
    for step in path:
        tree = tree.get(step, ...) if isinstance(tree, dict) else ...
    return tree


def schema_of(connection: apsw.Connection) -> dict[str, Any]:
    """Tables with their columns, keys and references, indexes and views."""
    names = [name for (name,) in connection.execute("SELECT name FROM sqlite_schema WHERE type='table'")]
    columns = {name: connection.execute(f'PRAGMA table_info("{name}")').fetchall() for name in names}
    links = {name: connection.execute(f'PRAGMA foreign_key_list("{name}")').fetchall() for name in names}
    others = connection.execute("SELECT name, tbl_name, sql FROM sqlite_schema WHERE type<>'table' AND sql NOT NULL")
    return {"columns": columns, "links": links, "others": sorted(others)}


@st.composite
def upgraded(draw: st.DrawFn) -> Upgraded:
    old = Contract.parse(draw(documents()))
    new = Contract.parse(draw(documents()))
    found = draw(st.lists(rows_of(old.tables["t"]), max_size=3, unique_by=lambda row: row["id"]))
    return old, new, found


@given(upgraded())
def test_an_upgrade_leads_to_the_tables_of_a_new_project(case: Upgraded) -> None:  # C8
    old, new, before = case
    connection = database(old)
    for row in before:
        insert(connection, "t", row)
    seen = {row["id"]: row for row in rows(connection, "t_full")}
    run_steps(connection, plan(old, new).steps)
    assert schema_of(connection) == schema_of(database(new))
    keep_their_values(old, new, seen, {row["id"]: row for row in rows(connection, "t_full")})


def keep_their_values(old: Contract, new: Contract, before: dict[Any, Row], after: dict[Any, Row]) -> None:
    """Unchanged properties keep their values, except in objects that become or cease to be optional."""
    one = old.tables["t"]
    other = new.tables["t"]
    steady = {group.path: group.sparse for group in one.root.groups}
    moved = [group.path for group in other.root.groups if steady.get(group.path, group.sparse) != group.sparse]
    assert before.keys() == after.keys()
    for name, column in one.columns.items():
        now = other.columns.get(name)
        same = now is not None and (now.type, now.form) == (column.type, column.form)
        if same and not any(column.path[: len(path)] == path for path in moved):
            for key, row in before.items():
                assert row[name] is None or after[key][name] == row[name]


def renamed(schema: dict[str, Any]) -> dict[str, Any]:
    """The same object with other names at all levels, without conditions, which would name the old ones."""
    properties = {}
    for name, inner in schema["properties"].items():
        nested = "properties" in inner and inner.get("type") == "object" and "additionalProperties" not in inner
        now = renamed(inner) if nested else inner
        properties[name if name == "id" else f"{name} now"] = (
            now if name == "id" else {**now, "x-sql": {"renamedFrom": name}}
        )
    required = [name if name == "id" else f"{name} now" for name in schema.get("required", [])]
    return {"type": "object", "properties": properties, "required": required}


@given(validation_cases())
def test_renamed_properties_keep_their_values(case: Case) -> None:  # C8, C11
    old, row = case
    connection = database(old)
    insert(connection, "t", row)
    items = renamed(old.document["properties"]["t"]["items"])
    new = Contract.parse({"type": "object", "properties": {"t": {"type": "array", "items": items}}})
    upgrade = plan(old, new)
    run_steps(connection, upgrade.steps)
    assert schema_of(connection) == schema_of(database(new))
    assert not any(step.startswith(("INSERT", "DROP TABLE")) for step in upgrade.steps)
    (after,) = rows(connection, "t")
    assert {name.replace(" now", ""): value for name, value in after.items()} == row


@given(documents(), documents())
def test_new_properties_rewrite_nothing(one: dict[str, Any], other: dict[str, Any]) -> None:  # C8
    merged = json.loads(json.dumps(one))
    extra = other["properties"]["t"]["items"]["properties"]
    for name, schema in extra.items():
        merged["properties"]["t"]["items"]["properties"].setdefault(f"new {name}", schema)
    old = Contract.parse(one)
    new = Contract.parse(merged)
    upgrade = plan(old, new)
    assert not any(step.startswith(("INSERT", "DROP TABLE")) for step in upgrade.steps)
    assert upgrade.losses == ()


@given(documents())
def test_an_unchanged_contract_needs_no_upgrade_steps(document: dict[str, Any]) -> None:
    contract = Contract.parse(document)
    assert plan(contract, Contract.parse(json.loads(json.dumps(document)))) == Upgrade()
    run_steps(apsw.Connection(":memory:"), create_steps(contract))
