"""Renaming tables, objects, properties and nested lists with `x-sql.renamedFrom` (SPEC C1, C11, C13)."""

from __future__ import annotations

from typing import Any

import pytest

from sharelite.common.errors import ContractInvalid, Rejected
from sharelite.common.model import Edit, Expectation, Operation
from sharelite.schema.contract import Contract
from sharelite.schema.evolution.contract_upgrade import plan
from sharelite.schema.evolution.edit_translation import Translation
from sharelite.schema.evolution.renames import match_names
from sharelite.sync.log.schema_steps import run_steps
from tests.support.contract_files import database, insert, rows

TXT = {"type": "string"}
NUM = {"type": "number"}


def table(properties: dict[str, Any], **sql: Any) -> dict[str, Any]:
    return {"type": "array", "x-sql": sql, "items": {"type": "object", "properties": properties}}


def was(schema: dict[str, Any], *former: str) -> dict[str, Any]:
    return {**schema, "x-sql": {**schema.get("x-sql", {}), "renamedFrom": list(former)}}


def contract(**tables: Any) -> Contract:
    return Contract.parse({"type": "object", "properties": tables})


def text(**properties: Any) -> dict[str, Any]:
    return {"type": "object", "properties": properties}


ID = {"id": TXT}
BEFORE = contract(
    plan=table({**ID, "label": TXT}),
    todo=table(
        {
            **ID,
            "plan": {**TXT, "x-sql": {"references": "plan"}},
            "title": {**TXT, "default": "new"},
            "style": text(size=NUM, font=TXT),
            "steps": table({**ID, "what": TXT, "notes": table({**ID, "text": TXT})}),
        },
        index=[{"columns": ["title"], "name": "by_title"}, ["title", "plan"]],
    ),
)
NOTES = table({**ID, "body": was(TXT, "text")})
AFTER = contract(
    project=was(table({"key": was(TXT, "id"), "label": TXT}, key="key"), "plan"),
    task=was(
        table(
            {
                **ID,
                "project": was({**TXT, "x-sql": {"references": "project"}}, "plan"),
                "heading": was({**TXT, "default": "new"}, "name", "title"),
                "look": was(text(points=was(NUM, "size"), font=TXT), "style"),
                "parts": was(table({"name": was(TXT, "id"), "what": TXT, "notes": NOTES}, key="name"), "steps"),
            },
            index=[{"columns": ["heading"], "name": "by_title"}, ["heading", "project"]],
        ),
        "todo",
    ),
)  # fmt: skip


def filled() -> Any:
    connection = database(BEFORE)
    insert(connection, "plan", {"id": "p", "label": "P"})
    insert(connection, "todo", {"id": "t", "plan": "p", "title": "Milk", "style.size": 3.5, "style.font": "Inter"})
    insert(connection, "todo.steps", {"_parent.id": "t", "id": "s", "what": "buy"})
    insert(connection, "todo.steps.notes", {"_parent._parent.id": "t", "_parent.id": "s", "id": "n", "text": "soon"})
    return connection


SCHEMA = "SELECT type, name, tbl_name FROM sqlite_schema ORDER BY 1, 2"


def test_renamed_parts_keep_their_values_and_copy_no_rows() -> None:  # C11
    connection = filled()
    upgrade = plan(BEFORE, AFTER)
    assert (upgrade.reasons, upgrade.losses) == ([], ())
    assert not any(step.startswith(("INSERT", "DROP TABLE")) for step in upgrade.steps)
    run_steps(connection, upgrade.steps)
    (task,) = rows(connection, "task")
    assert task == {"id": "t", "project": "p", "heading": "Milk", "look.points": 3.5, "look.font": "Inter"}
    assert rows(connection, "project") == [{"key": "p", "label": "P"}]
    assert rows(connection, "task.parts.notes")[0] | {"_order": None} == {
        "_parent._parent.id": "t", "_parent.name": "s", "id": "n", "_order": None, "body": "soon",
    }  # fmt: skip
    assert connection.execute(SCHEMA).fetchall() == database(AFTER).execute(SCHEMA).fetchall()
    assert connection.execute("PRAGMA foreign_key_check").fetchall() == []


def test_returning_to_the_former_contract_returns_to_the_former_names() -> None:  # C11
    connection = filled()
    before = {name: rows(connection, name) for name in BEFORE.tables}
    run_steps(connection, plan(BEFORE, AFTER).steps)
    upgrade = plan(AFTER, BEFORE)
    assert (upgrade.reasons, upgrade.losses) == ([], ())
    run_steps(connection, upgrade.steps)
    assert {name: rows(connection, name) for name in BEFORE.tables} == before
    assert connection.execute(SCHEMA).fetchall() == database(BEFORE).execute(SCHEMA).fetchall()


def test_a_renamed_property_can_change_its_type_and_place() -> None:  # C11, C12
    old = contract(t=table({**ID, "a": TXT, "b": TXT}))
    new = contract(t=table({**ID, "b": TXT, "size": was(NUM, "a")}))
    connection = database(old)
    upgrade = plan(old, new)
    insert(connection, "t", {"id": "1", "a": "3.2", "b": "x"})
    insert(connection, "t", {"id": "2", "a": "high"})
    assert [row[1:] for row in connection.execute(upgrade.losses[0].query)] == [("high", "2")]
    run_steps(connection, upgrade.steps)
    assert rows(connection, "t") == [{"id": "1", "b": "x", "size": 3.2}, {"id": "2", "b": None, "size": None}]


def test_a_name_that_differs_only_in_case_is_a_new_name() -> None:  # C11
    old = contract(todo=table({**ID, "a": TXT}))
    new = contract(Todo=was(table({**ID, "A": was(TXT, "a")}), "todo"))
    connection = database(old)
    insert(connection, "todo", {"id": "1", "a": "x"})
    run_steps(connection, plan(old, new).steps)
    assert rows(connection, "Todo") == [{"id": "1", "A": "x"}]
    assert connection.execute(SCHEMA).fetchall() == database(new).execute(SCHEMA).fetchall()


ITEMS = "/properties/t/items/properties"
WRONG: dict[str, tuple[dict[str, Any], str, str]] = {
    "still exists": ({"a": TXT, "b": was(TXT, "a")}, f"{ITEMS}/b", "'a' still exists"),
    "claimed twice": ({"b": was(TXT, "a"), "c": was(TXT, "a")}, f"{ITEMS}/c", "'b' was renamed from 'a' already"),
    "no name": ({"b": {**TXT, "x-sql": {"renamedFrom": 1}}}, f"{ITEMS}/b", "must be a former name"),
    "in an object": ({"o": text(a=TXT, b=was(TXT, "a"))}, f"{ITEMS}/o/properties/b", "'a' still exists"),
    "of a list": ({"l": was(table(ID), "m"), "m": TXT}, f"{ITEMS}/l", "'m' still exists"),
}


@pytest.mark.parametrize("case", WRONG)
def test_an_unclear_former_name_is_an_error(case: str) -> None:  # C1
    properties, pointer, message = WRONG[case]
    with pytest.raises(ContractInvalid) as invalid:
        contract(t=table({**ID, **properties}))
    (error,) = invalid.value.errors
    assert error.pointer == f"{pointer}/x-sql/renamedFrom"
    assert message in error.message


def test_an_edit_for_the_former_contract_writes_the_renamed_properties() -> None:  # C13
    edit = Edit(
        (
            Operation("u", "todo", ("t",), {"title": "Tea", "style.size": 4.0}),
            Operation("i", "todo.steps", ("t", "s2"), {"what": "x"}),
        ),
        expect=(Expectation("=", "todo", ("t",), {"title": "Milk"}),),
    )
    translated = Translation(BEFORE, AFTER, match_names(BEFORE.tables, AFTER.tables))(edit)
    assert [(each.table, each.values) for each in translated.operations] == [
        ("task", {"heading": "Tea", "look.points": 4.0}),
        ("task.parts", {"what": "x"}),
    ]
    assert translated.expect[0].table == "task" and translated.expect[0].cells == {"heading": "Milk"}


def test_an_edit_for_the_former_type_is_converted() -> None:  # C13
    old = contract(t=table({**ID, "a": TXT}))
    new = contract(t=table({**ID, "size": was(NUM, "a")}))

    def translated(value: str) -> Any:
        return (
            Translation(old, new, match_names(old.tables, new.tables))(
                Edit((Operation("u", "t", ("1",), {"a": value}),))
            )
            .operations[0]
            .values
        )

    assert translated("3.2") == {"size": 3.2}
    with pytest.raises(Rejected, match="'high'"):
        translated("high")
