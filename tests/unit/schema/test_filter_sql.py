"""The SQL for a filter finds the rows that the matcher finds."""

from __future__ import annotations

import json
from contextlib import closing
from typing import Any

import apsw
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from sharelite.common.model import GrantedRole, Row, Value
from sharelite.schema.contract import Contract
from sharelite.schema.roles.filter_sql import FilterSql
from sharelite.schema.roles.row_filter import RowFilter, RowMatcher
from sharelite.schema.roles.scope import bind_scope
from sharelite.schema.tables.table_ddl import create_steps
from tests.support.building_site import SITE, reference, table

VALUES = {
    "size": {"type": "integer", "default": 1, "x-sql": {"index": True}},
    "mixed": {"type": ["string", "number"]},
}
CONTRACT = Contract.parse(
    {
        "properties": {
            "folder": table({"parent": reference("folder"), **VALUES}),
            "note": table({"folder": reference("folder"), **VALUES, "lines": table(VALUES)}),
        }
    }
)
IDS = ["a", "b", "c", "d", "e"]
CELLS: dict[str, list[Value]] = {"size": [None, 0, 1, 2], "mixed": [None, 1, 1.5, "1", "b", "é"]}
TERMS: dict[str, list[Any]] = {
    "id": ["a", ["a", "b", "c"], {"min": "b"}],
    "size": [1, [0, 2], {"min": 0.5}, {"max": 0}, []],
    "mixed": [1, "1", None, [None, "b"], {"min": 1}, {"max": "b"}, {"min": "c"}, {"min": 1.2, "max": 2}],
}


def conditions(link: str | None) -> st.SearchStrategy[Any]:
    term = st.sampled_from([{name: value} for name, values in TERMS.items() for value in values])
    linked = st.just({link: "$readable"} if link else {})
    clause = term | linked | st.builds(lambda one, other: one | other, term, term | linked)
    return st.lists(clause, min_size=1, max_size=3)


CONDITIONS = {"folder": conditions("parent"), "note": conditions("folder"), "note.lines": conditions(None)}


def rows_of(*links: str) -> st.SearchStrategy[list[Row]]:
    cells = {name: st.sampled_from(values) for name, values in CELLS.items()}
    cells |= {name: st.sampled_from(IDS if name == "_parent.id" else [*IDS, None, "missing"]) for name in links}
    return st.tuples(*(st.fixed_dictionaries({"id": st.just(id), **cells}) for id in IDS)).map(list)


def create_database(contract: Contract) -> apsw.Connection:
    connection = apsw.Connection(":memory:")
    for step in create_steps(contract):
        connection.execute(step)
    return connection


@pytest.mark.slow
@settings(max_examples=150, deadline=None)
@given(
    st.fixed_dictionaries({name: condition | st.just(True) for name, condition in CONDITIONS.items()}),
    st.fixed_dictionaries({}, optional=CONDITIONS),
    st.fixed_dictionaries(
        {"folder": rows_of("parent"), "note": rows_of("folder"), "note.lines": rows_of("_parent.id")}
    ),
)
def test_sql_and_the_matcher_find_the_same_rows(
    reads: Any, only: Any, tables: dict[str, list[Row]]
) -> None:  # P26, P27
    role = GrantedRole("custom", rules=json.dumps({name: {"read": read} for name, read in reads.items()}))
    scope = bind_scope(CONTRACT, role, "eva", json.dumps(only))
    matcher = RowMatcher(lambda name, _, values: next((row for row in tables[name] if (row["id"],) == values), None))
    filters: list[RowFilter] = [rows for each in scope.tables.values() for rows in (each.held, each.readable)]
    sql = FilterSql(CONTRACT.tables)
    queries = [f'SELECT id FROM "{rows.table}" WHERE {sql.condition(rows)} ORDER BY id' for rows in filters]
    with closing(create_database(CONTRACT)) as connection:
        for name, rows in tables.items():
            for row in rows:
                names = ",".join(map(json.dumps, row))
                connection.execute(f'INSERT INTO "{name}"({names}) VALUES(?,?,?,?)', tuple(row.values()))
        for statement, parameters in sql.statements:
            connection.execute(statement, parameters)
        for each, query in zip(filters, queries, strict=True):
            expected = [(row["id"],) for row in tables[each.table] if matcher.contains(each, row)]
            assert connection.execute(query).fetchall() == expected


def test_a_selection_with_an_index_scans_no_table_that_the_role_filters() -> None:
    contract = Contract.parse(SITE)
    role = GrantedRole("contractor", json.dumps({"layers": ["walls"], "roots": ["plans"]}))
    only = {"element": {"storey": "S1"}, "comment": {"element": "$readable"}}
    scope = bind_scope(contract, role, "eva", json.dumps(only))
    sql = FilterSql(contract.tables)
    for name in ("element", "element.checks", "comment", "folder"):
        sql.condition(scope.tables[name].held)
    plans: list[Any] = []
    with closing(create_database(contract)) as connection:
        for statement, parameters in sql.statements:
            plans += [step for *_, step in connection.execute(f"EXPLAIN QUERY PLAN {statement}", parameters)]
            connection.execute(statement, parameters)
    assert [step for step in plans if step.startswith("SCAN") and "_found" not in step] == []
    assert not any("element(layer)" in step for step in plans)
