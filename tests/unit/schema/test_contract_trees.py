"""Trees become rows and rows the same trees. The client's tests use the same vectors (SPEC C3)."""

from __future__ import annotations

import base64
import json
from itertools import count
from typing import Any

import apsw
import pytest

from sharelite.common.errors import Rejected
from sharelite.common.model import Row
from sharelite.common.sql_syntax import quoted
from sharelite.schema.contract_table import Table
from sharelite.schema.tables.row_trees import first_orders, flatten, nested_object
from tests.support.contract_files import VECTORS, contract, database, everything, insert

TREES: list[dict[str, Any]] = json.loads((VECTORS / "contract_trees.json").read_text())
CHECKS: list[dict[str, Any]] = json.loads((VECTORS / "contract_checks.json").read_text())


def flat(case: dict[str, Any]) -> dict[str, list[Row]]:
    tables = contract(case["contract"]).tables
    return flatten(tables, case["table"], case["tree"], map("i{}".format, count()).__next__)


def on_the_wire(row: Row) -> dict[str, Any]:
    """Bytes in their wire format; booleans and equal numbers of different types are distinguished by their text."""
    return {
        name: {"$b": base64.b64encode(value).decode()} if isinstance(value, bytes) else value
        for name, value in row.items()
    }


@pytest.mark.parametrize("case", TREES, ids=lambda case: case["name"])
def test_a_tree_becomes_the_expected_rows(case: dict[str, Any]) -> None:  # C3, C4
    found = {name: [on_the_wire(row) for row in rows] for name, rows in flat(case).items()}
    assert found == case["rows"]


def stored_rows(connection: apsw.Connection, table: Table) -> list[Row]:
    """The stored rows, with their rowids where those are the keys."""
    columns = ", ".join(map(quoted, table.columns))
    found = connection.execute(f"SELECT {columns} FROM {quoted(table.name)} ORDER BY 1")
    return [dict(zip(table.columns, row, strict=True)) for row in found]


@pytest.mark.parametrize("case", TREES, ids=lambda case: case["name"])
def test_stored_rows_show_the_tree_with_its_defaults(case: dict[str, Any]) -> None:  # C3, C4
    created = contract(case["contract"])
    connection = database(created)
    for name, found in flat(case).items():
        if created.tables[name].singleton:
            connection.execute(f'DELETE FROM "{name}"').fetchall()
        for row in found:
            insert(connection, name, row)
    stored = {table.name: stored_rows(connection, table) for table in created.tables.values()}
    (top,) = stored[case["table"]]
    assert nested_object(created.tables, case["table"], top, stored) == case["shown"]


@pytest.mark.parametrize("case", CHECKS, ids=lambda case: case["name"])
def test_rows_have_the_expected_validation_errors(case: dict[str, Any]) -> None:  # M11, M14
    table = contract(case["contract"]).tables[case["table"]]
    assert sorted({str(error.pointer) for error in table.rules.check(case["row"], None)}) == case["pointers"]


def test_all_invalid_values_of_a_tree_are_reported_with_pointers() -> None:  # C3
    tree = {
        "country": "FR", "number": 1, "name": 3, "nothing": 1, "address": "x", "photo": "?",
        "children": [{"code": "a", "toys": [{"what": "x"}, 3, {"what": 5}]}, {"place": "a"}],
    }  # fmt: skip
    with pytest.raises(Rejected) as rejected:
        flatten(everything().tables, "person", tree, iter("abcdef").__next__)
    row = ["/name", "/nothing", "/address", "/photo"]
    items = ["/children/0/toys/1", "/children/0/toys/2/what"]
    assert [error.pointer for error in rejected.value.errors] == [*row, *items, "/children/1/code"]


def test_items_keep_their_id_or_get_a_new_one() -> None:  # C3
    tree = {"motto": None, "recent": [{"path": "a"}, {"_id": "mine", "path": "b"}]}
    found = flatten(everything().tables, "settings", tree, iter(["new"]).__next__)["settings.recent"]
    assert [(row["_id"], row["_order"]) for row in found] == [("new", "a0"), ("mine", "a1")]


def test_the_order_of_a_new_list_is_that_of_the_npm_package() -> None:  # C3
    orders = first_orders(4000)
    assert [orders[at] for at in (0, 1, 61, 62, 63, 3905, 3906)] == ["a0", "a1", "az", "b00", "b01", "bzz", "c000"]
    assert orders == sorted(orders)
