"""Merging rows together with what belongs to them (SPEC H9, H10, H11)."""

from __future__ import annotations

from contextlib import suppress
from random import Random
from typing import Any

import apsw
import pytest

from sharelite.common.model import Change, NameChanges
from sharelite.schema.contract import Contract
from sharelite.schema.evolution.contract_upgrade import earlier_tables
from sharelite.sync.history.database_diff import StoredRows, changes_back_to
from sharelite.sync.history.row_merge import MergeResult, Prefer, merge_changes
from sharelite.sync.log.apply_changes import ChangeWriter
from tests.support.contract_files import database
from tests.support.lanes import seeds

TEXT = {"type": "string"}


def table(sql: dict[str, Any] | None = None, **properties: Any) -> dict[str, Any]:
    items = {"type": "object", "properties": {"id": TEXT, "name": TEXT, **properties}}
    return {"type": "array", "x-sql": sql or {}, "items": items}


def reference(target: str, on_delete: str) -> dict[str, Any]:
    return {**TEXT, "x-sql": {"references": target, "onDelete": on_delete}}


CONTRACT = Contract.parse(
    {
        "type": "object",
        "properties": {
            "route": table(
                days={"type": "integer", "default": 1},
                story={**TEXT, "x-sql": {"sharedText": "plain"}},
                stops=table(notes=table()),
            ),
            "guest": table(favorite=reference("route", "set null")),
            "bus": table(),
            "ticket": table(
                route=reference("route", "cascade"),
                guest=reference("guest", "cascade"),
                bus=reference("bus", "no action"),
            ),
            "folder": table({"tree": "parent"}, parent=TEXT),
        },
    }
)
BASE = """
INSERT INTO route(id) VALUES ('r'), ('q');
INSERT INTO "route.stops"("_parent.id", id) VALUES ('r', 's'), ('r', 't');
INSERT INTO "route.stops.notes"("_parent._parent.id", "_parent.id", id) VALUES ('r', 's', 'n'), ('r', 't', 'm');
INSERT INTO "route.story._updates"("_parent.id", id, data) VALUES ('r', 'u', x'0000');
INSERT INTO guest(id, favorite) VALUES ('g', 'r'), ('h', NULL);
INSERT INTO bus(id) VALUES ('b');
INSERT INTO ticket(id, route, guest, bus) VALUES ('k', 'r', 'g', 'b'), ('l', 'q', 'h', NULL);
INSERT INTO folder(id, parent) VALUES ('f', NULL), ('f1', 'f'), ('f2', 'f'), ('f11', 'f1');
"""
DELETE_ROUTE = "DELETE FROM route WHERE id='r'"
RENAME_ROUTE = "UPDATE route SET name='new' WHERE id='r'"
SIDES: list[Prefer] = ["ours", "theirs"]


def project(*statements: str) -> apsw.Connection:
    """The base after some statements. Those that violate a constraint have no effect."""
    connection = database(CONTRACT)
    connection.pragma("foreign_keys", True)
    for sql in (BASE, *statements):
        with suppress(apsw.ConstraintError):
            connection.execute(sql)
    return connection


def state(connection: apsw.Connection) -> dict[str, list[Any]]:
    return {name: sorted(connection.execute(f'SELECT * FROM "{name}"'), key=repr) for name in CONTRACT.tables}


def merge(ours: apsw.Connection, theirs: apsw.Connection, prefer: Prefer | None) -> MergeResult:
    changes = list(changes_back_to(project(), theirs, earlier_tables(CONTRACT, CONTRACT, NameChanges())))
    result = merge_changes(CONTRACT.tables, changes, StoredRows(ours), StoredRows(theirs), prefer)
    ours.pragma("foreign_keys", False)
    writer = ChangeWriter(ours)
    for change in result.changes:
        writer.write(change)
    return result


def merged(preferred: list[str], other: list[str], prefer: Prefer) -> apsw.Connection:
    ours, theirs = (preferred, other) if prefer == "ours" else (other, preferred)
    connection = project(*ours)
    merge(connection, project(*theirs), prefer)
    return connection


#: An edit, and a deletion that conflicts with it.
DISPUTES = {
    "row": (RENAME_ROUTE, DELETE_ROUTE),
    "item": ("""UPDATE "route.stops" SET name='new' WHERE id='s'""", DELETE_ROUTE),
    "item of an item": ("""UPDATE "route.stops.notes" SET name='new' WHERE id='n'""", DELETE_ROUTE),
    "new item": ("""INSERT INTO "route.stops"("_parent.id", id) VALUES ('r', 'v')""", DELETE_ROUTE),
    "new item of an item": (
        """INSERT INTO "route.stops.notes"("_parent._parent.id", "_parent.id", id) VALUES ('r', 's', 'o')""",
        DELETE_ROUTE,
    ),
    "typing": ("""INSERT INTO "route.story._updates"("_parent.id", id) VALUES ('r', 'v')""", DELETE_ROUTE),
    "cascade": ("UPDATE ticket SET name='new' WHERE id='k'", DELETE_ROUTE),
    "new cascade": ("INSERT INTO ticket(id, route) VALUES ('j', 'r')", DELETE_ROUTE),
    "moved there": ("UPDATE ticket SET route='r' WHERE id='l'", DELETE_ROUTE),
    "new reference": ("UPDATE guest SET favorite='r' WHERE id='h'", DELETE_ROUTE),
    "needs another row": (RENAME_ROUTE, f"{DELETE_ROUTE}; DELETE FROM bus"),
    "tree": ("UPDATE folder SET name='new' WHERE id='f1'", "DELETE FROM folder"),
    "new in a tree": ("INSERT INTO folder(id, parent) VALUES ('f3', 'f11')", "DELETE FROM folder"),
}


@pytest.mark.parametrize("prefer", SIDES)
@pytest.mark.parametrize("case", DISPUTES)
def test_a_kept_row_keeps_what_belongs_to_it(case: str, prefer: Prefer) -> None:  # H11
    edit, deletion = DISPUTES[case]
    assert state(merged([edit], [deletion], prefer)) == state(project(edit))


@pytest.mark.parametrize("prefer", SIDES)
@pytest.mark.parametrize("case", DISPUTES)
def test_a_preferred_deletion_removes_what_belongs_to_the_row(case: str, prefer: Prefer) -> None:  # H10
    edit, deletion = DISPUTES[case]
    assert state(merged([deletion], [edit], prefer)) == state(project(deletion))


@pytest.mark.parametrize("case", DISPUTES)
def test_an_edit_of_what_the_other_side_deleted_is_one_conflict(case: str) -> None:  # H10
    for ours, theirs in (DISPUTES[case], DISPUTES[case][::-1]):
        assert len(merge(project(ours), project(theirs), None).conflicts) == 1


@pytest.mark.parametrize("prefer", SIDES)
def test_a_row_that_also_belongs_to_a_deleted_row_stays_deleted(prefer: Prefer) -> None:  # H11
    guest = "DELETE FROM guest WHERE id='g'"
    assert state(merged([RENAME_ROUTE], [DELETE_ROUTE, guest], prefer)) == state(project(RENAME_ROUTE, guest))


@pytest.mark.parametrize("prefer", SIDES)
def test_the_lists_of_two_new_rows_with_the_same_key_are_not_mixed(prefer: Prefer) -> None:  # H11
    def route(name: str) -> list[str]:
        return [
            f"INSERT INTO route(id, name) VALUES ('x', '{name}')",
            f"""INSERT INTO "route.stops"("_parent.id", id) VALUES ('x', '{name}')""",
            f"""INSERT INTO "route.stops.notes"("_parent._parent.id", "_parent.id", id) VALUES ('x', '{name}', 'n')""",
        ]

    assert state(merged(route("one"), route("two"), prefer)) == state(project(*route("one")))


@pytest.mark.parametrize("edit", ["UPDATE route SET days=5", "DELETE FROM route"])
def test_storing_the_default_is_not_a_change(edit: str) -> None:  # H10
    for ours, theirs in (("UPDATE route SET days=1", edit), (edit, "UPDATE route SET days=1")):
        connection = project(ours)
        assert merge(connection, project(theirs), None).conflicts == []
        assert state(connection) == state(project(edit))


def test_a_singleton_that_both_sides_got_since_is_merged_by_property() -> None:  # H9
    size = {"type": ["integer", "null"], "default": 5}
    page = {"type": "object", "properties": {"title": TEXT, "size": size}}
    contract = Contract.parse({"type": "object", "properties": {"page": page}})
    ours = database(contract)
    theirs = database(contract)
    ours.execute("REPLACE INTO page VALUES (1, NULL, 7)")
    added = Change("i", "page", (1,), {"title": "theirs", "size": 5}, None)
    result = merge_changes(contract.tables, [added], StoredRows(ours), StoredRows(theirs), None)
    assert result == ([Change("u", "page", (1,), {"title": "theirs"}, {"title": None})], [])


def random_edit(random: Random) -> str:
    name = random.choice([name for name in CONTRACT.tables if not name.endswith("_updates")])
    some = f"""id IN (SELECT id FROM "{name}" ORDER BY id LIMIT 1 OFFSET {random.randrange(2)})"""
    return random.choice(
        [
            f"""UPDATE "{name}" SET name='{random.choice("xy")}' WHERE {some}""",
            f"""DELETE FROM "{name}" WHERE {some}""",
            random.choice(random.choice(list(DISPUTES.values()))),
        ]
    )


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(50, 150))
def test_a_random_merge_is_consistent_and_the_same_in_both_directions(seed: int) -> None:  # H9, H10, H11
    random = Random(seed)
    preferred, other = ([random_edit(random) for _ in range(random.randint(1, 5))] for _ in SIDES)
    one, two = (merged(preferred, other, prefer) for prefer in SIDES)
    assert state(one) == state(two)
    assert one.execute("PRAGMA foreign_key_check").fetchall() == []
    for name in CONTRACT.tables.keys() - {"route.story._updates"}:
        renamed = f'SELECT id, name FROM "{name}" WHERE name NOT NULL'
        assert set(project(*preferred).execute(renamed)) <= set(one.execute(renamed))
