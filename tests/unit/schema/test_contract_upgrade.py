"""Upgrades from one contract to the next, in real SQLite (SPEC C)."""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta
from typing import Any

import apsw
import pytest

from sharelite.common.model import Row
from sharelite.project.contract_change import lost_values
from sharelite.schema.contract import Contract
from sharelite.schema.evolution.contract_upgrade import Upgrade, plan
from sharelite.sync.log.schema_steps import rewrites_rows, run_steps
from tests.support.contract_files import database, everything, insert, one_table, rows

TXT = {"type": "string"}
INT = {"type": "integer"}
NUM = {"type": "number"}
PAIR = {"a": TXT, "b": TXT}
ABSENT = {"type": "object", "required": ["a"]}
SINGLE = {"type": "object", "properties": {"id": TXT}}
OTHER = one_table({})["properties"]["t"]
TAGS = {"tags": {"type": "array", "items": {"$ref": "#/$defs/tag"}}}
BELOW = {"below": {"type": "array", "items": {"$ref": "#/$defs/tag"}}}
ONE_OF = {"oneOf": [{"properties": {"a": {"$ref": "#/$defs/tag"}}}]}
NODE = {"type": "object", "properties": {**BELOW, "n": TXT}}


def upgrade(old: dict[str, Any], new: dict[str, Any], *before: Row) -> tuple[Upgrade, list[Row]]:
    """The upgrade plan, and the rows of `t` after its steps."""
    one = Contract.parse(old)
    other = Contract.parse(new)
    connection = database(one)
    for row in before:
        insert(connection, "t", row)
    planned = plan(one, other)
    run_steps(connection, planned.steps)
    return planned, rows(connection, "t_full", "id") if "t" in other.tables else []


def t(properties: dict[str, Any], **more: Any) -> dict[str, Any]:
    return one_table(properties, **more)


def changed(document: dict[str, Any], **parts: Any) -> dict[str, Any]:
    return {**document, "properties": {**document["properties"], **parts}}


def tagged(tag: dict[str, Any], **more: Any) -> dict[str, Any]:
    """`t` with a schema that is reachable only through references."""
    return {**t({**TAGS, "a": TXT}, **more), "$defs": {"tag": tag}}


ADDITIVE: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
    "a new property": (t({}), t({"a": TXT})),
    "a new property with a default": (t({}), t({"a": {**TXT, "default": "x"}})),
    "a new required property with a default": (t({}), t({"a": {**TXT, "default": "x"}}, required=["id", "a"])),
    "a new nested object": (t({}), t({"o": {"type": "object", "properties": {"a": TXT}}})),
    "a new object that may be absent": (t({}), t({"o": {**ABSENT, "properties": {"a": TXT}}})),
    "a new nested list": (t({}), t({"l": {"type": "array", "items": {"type": "object", "properties": {"a": TXT}}}})),
    "a new reference": (t({}), t({"a": {**TXT, "x-sql": {"references": "t", "onDelete": "set null"}}})),
    "a new table": (t({}), changed(t({}), u=OTHER)),
    "a new index": (t({"a": TXT}), t({"a": TXT}, sql={"index": ["a"]})),
    "an index less": (t({"a": TXT}, sql={"index": ["a"]}), t({"a": TXT})),
    "no longer unique": (t({"a": TXT}, sql={"unique": ["a"]}), t({"a": TXT})),
    "no longer a tree": (t({"a": TXT}, sql={"tree": "a"}), t({"a": {**TXT, "x-sql": {"references": "t"}}})),
    "no longer required": (t({"a": TXT}, required=["id", "a"]), t({"a": TXT})),
    "longer texts": (t({"a": {**TXT, "maxLength": 3}}), t({"a": {**TXT, "maxLength": 4}})),
    "a limit less": (t({"a": {**INT, "minimum": 0}}), t({"a": INT})),
    "more values": (t({"a": {**TXT, "enum": ["x"]}}), t({"a": {**TXT, "enum": ["y", "x"]}})),
    "may be null": (t({"a": TXT}), t({"a": {"type": ["string", "null"]}})),
    "a condition less": (t({"a": TXT, "b": TXT}, dependentRequired={"a": ["b"]}), t({"a": TXT, "b": TXT})),
    "annotations": (t({"a": TXT}), {**t({"a": {**TXT, "title": "A", "x-component": "text"}}), "title": "T"}),
    "annotations inside of a JSON value": (
        tagged(TXT),
        t({"tags": {"type": "array", "items": {**TXT, "description": "d"}}, "a": TXT}),
    ),
    "wider limits in a JSON value that contains itself": (
        tagged({**NODE, "maxProperties": 2}),
        tagged({**NODE, "maxProperties": 3, "description": "d"}),
    ),
    "one more property of a closed JSON value": (
        tagged({**NODE, "additionalProperties": False}),
        tagged({**NODE, "additionalProperties": False, "properties": {**BELOW, "n": TXT, "more": INT}}),
    ),
}


@pytest.mark.parametrize("case", ADDITIVE)
def test_adding_or_loosening_is_additive_and_copies_nothing(case: str) -> None:  # C8
    planned, after = upgrade(*ADDITIVE[case], {"id": "k"})
    assert (planned.reasons, planned.losses) == ([], ())
    assert not any(step.startswith(("INSERT", "DROP TABLE")) for step in planned.steps)
    assert [row["id"] for row in after] == ["k"]


@pytest.mark.parametrize("after", [("b", "a"), ("new", "a", "b"), ("a", "new", "b"), ("a", "b", "new")])
def test_columns_are_in_the_order_of_the_contract(after: tuple[str, ...]) -> None:  # C8
    properties = {name: TXT for name in after}
    planned, rows = upgrade(t({"a": TXT, "b": TXT}), {**t(properties), "title": "T"}, {"id": "k", "a": "1", "b": "2"})
    assert (planned.reasons, planned.losses) == ([], ())
    assert [*rows[0]] == ["id", *after] and (rows[0]["a"], rows[0]["b"]) == ("1", "2")


LOSING: dict[str, tuple[dict[str, Any], dict[str, Any], str]] = {
    "a table less": (changed(t({}), u=OTHER), t({}), "u: 1 row cannot be kept"),
    "a property less": (t({"a": TXT}), t({}), "t.a: 1 value cannot be kept"),
    "another type": (t({"a": TXT}), t({"a": INT}), "t.a: 1 value cannot be converted to integer"),
    "now a single row": (t({}), changed(t({}), t=SINGLE), "t: 1 row cannot be kept"),
}


@pytest.mark.parametrize("case", LOSING)
def test_only_values_that_exist_can_be_lost(case: str) -> None:  # C10
    old, new, reason = LOSING[case]
    planned = plan(Contract.parse(old), Contract.parse(new))
    connection = database(Contract.parse(old))
    assert lost_values(connection, planned.losses) == ([], [])
    for table in old["properties"]:
        insert(connection, table, {"id": "k"})
    if "a" in old["properties"]["t"]["items"]["properties"]:
        connection.execute("UPDATE t SET a='x'")
    reasons, (error,) = lost_values(connection, planned.losses)
    assert (reasons, error.key) == ([reason], ["k"])


COPYING: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
    "another default": (t({"a": {**INT, "default": 1}}), t({"a": {**INT, "default": 2}})),
    "another key": (t({"a": TXT}), t({"a": TXT}, sql={"key": ["id", "a"]})),
    "now a reference": (t({"a": TXT}), t({"a": {**TXT, "x-sql": {"references": "t"}}})),
    "no longer a reference": (t({"a": {**TXT, "x-sql": {"references": "t"}}}), t({"a": TXT})),
}


@pytest.mark.parametrize("case", COPYING)
def test_copied_rows_keep_their_values(case: str) -> None:  # C8, C10
    old, new = COPYING[case]
    planned, after = upgrade(old, new, {"id": "k", "a": 1})
    assert (planned.reasons, planned.losses) == ([], ())
    assert any(step.startswith("INSERT") for step in planned.steps)
    assert [(row["id"], str(row["a"])) for row in after] == [("k", "1")]


STRICTER: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
    "new, required, no default": (t({}), t({"a": TXT}, required=["id", "a"])),
    "now required": (t({"a": TXT}), t({"a": TXT}, required=["id", "a"])),
    "now unique": (t({"a": TXT}), t({"a": TXT}, sql={"unique": ["a"]})),
    "narrower limits": (t({"a": TXT}), t({"a": {**TXT, "maxLength": 4}})),
    "fewer values": (t({"a": {**TXT, "enum": ["x", "y"]}}), t({"a": {**TXT, "enum": ["x"]}})),
    "a condition more": (t(PAIR), t(PAIR, dependentRequired={"a": ["b"]})),
    "narrower limits behind a reference": (tagged(TXT), tagged({**TXT, "maxLength": 2})),
    "narrower limits in a JSON value that contains itself": (
        tagged(NODE),
        tagged({**NODE, "properties": {**BELOW, "n": {**TXT, "maxLength": 2}}}),
    ),
    "a property less of a closed JSON value": (
        tagged({**NODE, "additionalProperties": False}),
        tagged({**NODE, "additionalProperties": False, "properties": BELOW}),
    ),
    "narrower limits behind a reference that is one of several": (
        tagged({"minimum": 1}, **ONE_OF),
        tagged({"minimum": 2}, **ONE_OF),
    ),
    "a condition more behind a reference": (
        tagged({}, allOf=[{"$ref": "#/$defs/tag"}]),
        tagged({"required": ["a"]}, allOf=[{"$ref": "#/$defs/tag"}]),
    ),
    "nothing but null": (t({"a": {"type": ["string", "null"]}}), t({"a": {"type": ["string", "null"], "const": None}})),
    "true and false for 1 and 0": (tagged({"enum": [0, 1]}), tagged({"enum": [False, True]})),
    "a stricter exception": (tagged({"not": {"maxLength": 2}}), tagged({"not": {"maxLength": 3}})),
    "new and required in an object that may be there": (
        t({"o": {"type": "object", "properties": {"b": TXT}}}),
        t({"o": {**ABSENT, "properties": PAIR}}),
    ),
    "an object that is now required": (
        t({"o": {**ABSENT, "properties": PAIR}}),
        t({"o": {**ABSENT, "properties": PAIR}}, required=["id", "o"]),
    ),
}


@pytest.mark.parametrize("case", STRICTER)
def test_existing_rows_are_checked_if_they_may_be_invalid(case: str) -> None:  # C9, C10
    old, new = map(Contract.parse, STRICTER[case])
    planned = plan(old, new)
    assert "t" in planned.to_check or any(step.startswith("CREATE UNIQUE INDEX") for step in planned.steps)


def test_rows_keep_their_values_when_a_default_changes() -> None:  # C8, C10
    old = t({"a": {**INT, "default": 1}, "b": {**INT, "default": 1}, "c": INT})
    new = t({"a": {**INT, "default": 2}, "b": INT, "c": {**INT, "default": 5}})
    before: list[Row] = [{"id": "k"}, {"id": "l", "a": 2, "b": 3, "c": 5}]
    _, after = upgrade(old, new, *before)
    assert after == [{"id": "k", "a": 1, "b": 1, "c": 5}, {"id": "l", "a": 2, "b": 3, "c": 5}]


BOOL = {"type": "boolean"}
EITHER = {"type": ["string", "number"]}
LIST = {"type": "array"}
CONVERTED: list[tuple[dict[str, Any], dict[str, Any], dict[Any, Any]]] = [
    (TXT, NUM, {"0": 0.0, "3.2": 3.2, "-6.4": -6.4, "3.20": 3.2, "1e3": 1000.0, " 5 ": 5.0}),
    (TXT, NUM, {"high": None, "": None, "3 m": None, "3,2": None, "0x10": None, "1e999": None, "-1e999": None}),
    (TXT, INT, {"12": 12, "3.0": 3, "1e3": 1000, "9007199254740993": 9007199254740993, "12x": None, "2.5": None}),
    (TXT, INT, {"9223372036854775808": None}),
    (TXT, BOOL, {"true": 1, "false": 0, "1": 1, "0": 0, "yes": None}),
    (INT, NUM, {3: 3.0, 2**53 + 1: None}),
    (INT, BOOL, {0: 0, 1: 1, 2: None}),
    (INT, TXT, {7: "7", 2**60: str(2**60)}),
    (NUM, INT, {2.0: 2, 2.5: None, 1e300: None}),
    (NUM, BOOL, {1.0: 1, 0.5: None}),
    (NUM, TXT, {3.0: "3", 0.1 + 0.2: "0.30000000000000004", -2.5: "-2.5"}),
    (BOOL, TXT, {0: "false", 1: "true"}),
    (BOOL, INT, {0: 0, 1: 1}),
    (BOOL, NUM, {0: 0.0, 1: 1.0}),
    (EITHER, TXT, {"007": "007", 7.0: "7", 2.5: "2.5"}),
    (EITHER, NUM, {"7": 7.0, "x": None, 2.5: 2.5}),
    (TXT, INT, {"01099": None, "+4930": None, "0": 0}),
    (TXT, LIST, {"a": '["a"]', 'say "é"\n': '["say \\"é\\"\\n"]', "[]": '["[]"]'}),
    (NUM, LIST, {3.0: "[3]", 2.5: "[2.5]", 1e300: None}),
    (BOOL, LIST, {0: "[false]", 1: "[true]"}),
    (EITHER, LIST, {"a": '["a"]', 7.0: "[7]"}),
    (TXT, {"type": ["array", "string"]}, {"a": '"a"'}),
    (TXT, {}, {"a": '"a"'}),
    (TXT, {"type": "object"}, {"a": None}),
    (LIST, TXT, {'["a"]': "a", "[3]": "3", "[true]": "true", '["a","b"]': None, '[["a"]]': None, '[{"a":1}]': None}),
    (LIST, NUM, {"[3]": 3.0, '["3.5"]': 3.5, '["a"]': None}),
    (LIST, BOOL, {"[true]": 1, "[false]": 0, "[2]": None}),
    ({}, INT, {"7": 7, '"7"': 7, '{"a":7}': None}),
]


@pytest.mark.parametrize(("old", "new", "values"), CONVERTED)
def test_values_are_converted_where_nothing_is_lost(
    old: dict[str, Any], new: dict[str, Any], values: dict[Any, Any]
) -> None:  # C12
    before: list[Row] = [{"id": str(number), "a": value} for number, value in enumerate(values)]
    planned, after = upgrade(t({"a": old}), t({"a": new}), *before)
    assert [repr(row["a"]) for row in after] == [repr(value) for value in values.values()]
    (loss,) = planned.losses
    connection = database(Contract.parse(t({"a": old})))
    for row in before:
        insert(connection, "t", row)
    lost = [value for _, value, _ in connection.execute(loss.query)]
    assert lost == [value for value, now in values.items() if now is None]


def test_a_new_singleton_gets_its_row() -> None:  # C3, C8
    single = {"type": "object", "properties": {"a": {**TXT, "default": "x"}}}
    planned = plan(Contract.parse(t({})), Contract.parse(changed(t({}), s=single)))
    assert [(change.op, change.table, change.key) for change in planned.changes] == [("i", "s", (1,))]


def test_a_rewritten_parent_keeps_its_nested_rows() -> None:  # C8
    nested = {"type": "array", "items": {"type": "object", "properties": {"x": NUM}}}
    old = t({"a": TXT, "l": nested})
    new = t({"a": INT, "l": nested})
    one = Contract.parse(old)
    other = Contract.parse(new)
    connection = database(one)
    insert(connection, "t", {"id": "k", "a": "1"})
    insert(connection, "t.l", {"_parent.id": "k", "_id": "i", "x": 1.5})
    for step in plan(one, other).steps:
        connection.execute(step).fetchall()
    assert rows(connection, "t.l") == [{"_parent.id": "k", "_id": "i", "_order": None, "x": 1.5}]
    assert connection.execute("PRAGMA foreign_key_check").fetchall() == []
    assert connection.execute('PRAGMA foreign_key_list("t.l")').fetchall()[0][2] == "t"


def test_a_new_time_default_gives_existing_rows_the_time_of_the_upgrade() -> None:  # C8
    made = {"made": {**TXT, "x-sql": {"initial": {"now": "timestamp"}}}}
    for more in ({}, {"a": INT}):  # A table that is rebuilt for another reason.
        planned, after = upgrade(t({"a": TXT}), t({"a": TXT, **made, **more}), {"id": "k"})
        assert [loss.why for loss in planned.losses] == (["cannot be converted to integer"] if more else [])
        (row,) = after
        assert abs(datetime.now(UTC) - datetime.fromisoformat(f"{row['made']!s}Z")) < timedelta(hours=1)
        assert any(f"'{row['made']!s}'" in step for step in planned.steps), "all nodes store the same time"
    assert plan(Contract.parse(t({})), Contract.parse(t(made, required=["id", "made"]))).to_check == {"t": ["made"]}


def test_a_generated_key_is_not_reused_after_an_upgrade() -> None:  # C8
    def counted(**sql: Any) -> Contract:
        rows = {"type": "object", "properties": {"id": INT, "a": {**TXT, "x-sql": sql}}}
        table = {"type": "array", "x-sql": {"autoincrement": True}, "items": rows}
        return Contract.parse({"type": "object", "properties": {"it's": table}})

    connection = database(counted())
    for number in (1, 2, 3):
        insert(connection, "it's", {"id": number})
    connection.execute('DELETE FROM "it\'s" WHERE id = 3').fetchall()
    run_steps(connection, plan(counted(), counted(initial="x")).steps)
    insert(connection, "it's", {"a": "new"})
    assert [row["id"] for row in rows(connection, "it's")] == [1, 2, 4]


VALUE = {"v": INT}
NAMED = {"index": [{"columns": ["v"], "name": "by_v"}]}
TABLE = one_table(VALUE)["properties"]["t"]
MOVED: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
    "a table in other letters": (t({}), {"type": "object", "properties": {"T": OTHER}}),
    "an index of a table before": (
        changed(t(VALUE), u={**TABLE, "x-sql": NAMED}),
        changed(t(VALUE, sql=NAMED), u=TABLE),
    ),
    "an index of a table behind": (
        changed(t(VALUE, sql=NAMED), u=TABLE),
        changed(t(VALUE), u={**TABLE, "x-sql": NAMED}),
    ),
    "an index of a table that goes": (changed(t(VALUE), u={**TABLE, "x-sql": NAMED}), t(VALUE, sql=NAMED)),
    "an index of a rebuilt table": (
        changed(t(VALUE), u={**TABLE, "x-sql": NAMED}),
        changed(t(VALUE, sql=NAMED), u=one_table({"v": TXT})["properties"]["t"]),
    ),
}


@pytest.mark.parametrize("case", MOVED)
def test_a_name_can_be_taken_over(case: str) -> None:  # C8
    one, other = map(Contract.parse, MOVED[case])
    connection = database(one)
    run_steps(connection, plan(one, other).steps)
    names = "SELECT type, name, tbl_name FROM sqlite_schema ORDER BY 1, 2"
    assert connection.execute(names).fetchall() == database(other).execute(names).fetchall()


def test_all_tables_can_be_dropped_and_added_again() -> None:  # C8
    nothing = Contract.parse(t({}))
    whole = everything()
    connection = database(whole)
    for one, other in ((whole, nothing), (nothing, whole)):
        run_steps(connection, plan(one, other).steps)
    fresh = database(whole).execute("SELECT name, sql FROM sqlite_schema ORDER BY name").fetchall()
    assert connection.execute("SELECT name, sql FROM sqlite_schema ORDER BY name").fetchall() == fresh


FORBIDDEN = """\
PRAGMA foreign_keys=ON
UPDATE "settings" SET "_id"=1
DROP TABLE "_ShareLite"
CREATE INDEX "i" ON "_sharelite"("id")
INSERT INTO "_sharelite"("id") SELECT 7
DROP VIEW "settings_full"; COMMIT
CREATE TEMP TRIGGER "t" AFTER INSERT ON "settings" BEGIN SELECT 1; END
CREATE TEMP TABLE "t"("a" TEXT) STRICT
ATTACH 'x' AS "y"
CREATE TABLE "t" AS SELECT random()
INSERT INTO "settings"("_id") SELECT 7 WHERE datetime('now') > ''
CREATE VIRTUAL TABLE "t" USING fts5("a")
SAVEPOINT "x"
""".splitlines()


@pytest.mark.parametrize("sql", FORBIDDEN, ids=lambda sql: sql[:40])
def test_other_statements_are_not_run(sql: str) -> None:
    connection = database(everything())
    connection.execute('CREATE TABLE "_sharelite"("id")')
    with pytest.raises((apsw.AuthError, apsw.SQLError), match="not authorized|prohibited"):
        run_steps(connection, [sql])


def test_an_empty_list_becomes_a_missing_value() -> None:  # C12
    planned, after = upgrade(t({"a": LIST}), t({"a": TXT}), {"id": "k", "a": "[]"})
    connection = database(Contract.parse(t({"a": LIST})))
    insert(connection, "t", {"id": "k", "a": "[]"})
    assert (after, lost_values(connection, planned.losses)) == ([{"id": "k", "a": None}], ([], []))


def test_the_same_contract_needs_no_step() -> None:  # C8
    again = Contract.parse(json.loads(json.dumps(everything().document)))
    assert plan(everything(), again) == Upgrade()


def test_the_row_digest_is_computed_again_only_if_steps_change_cells() -> None:
    harmless = ['ALTER TABLE "x" ADD COLUMN "b ADD COLUMN c" TEXT', 'CREATE VIEW "v" AS SELECT "a" FROM "x"']
    assert not rewrites_rows(harmless)
    assert rewrites_rows([*harmless, 'ALTER TABLE "x" DROP COLUMN "b ADD COLUMN c"'])
