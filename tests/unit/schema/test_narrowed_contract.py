"""The contract of a scope defines the visible tables and properties, and names nothing else."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from sharelite.common.errors import ContractInvalid, RoleNotUsable
from sharelite.common.model import ContractChange, GrantedRole, NameChanges
from sharelite.schema.contract import Contract
from sharelite.schema.contract_files import read
from sharelite.schema.contract_table import Table
from sharelite.schema.roles.narrowed_contract import narrow_changes, narrow_contract
from sharelite.schema.roles.scope import Scope, bind_scope
from sharelite.schema.tables.table_ddl import create_steps
from sharelite.schema.tables.table_layout import is_updates_table
from tests.support import contract_strategies
from tests.support.building_site import MARKER, SITE, TEXT, table

GOOD = sorted((Path(__file__).parents[2] / "contracts" / "good").glob("*.json"))
VECTOR = Path(__file__).parents[2] / "vectors" / "narrowed_contract.json"
MONEY = {"type": "object", "required": ["secret"], "properties": {"secret": TEXT, "unit": {**TEXT, "default": "m"}}}
LINK = {"type": "string", "x-sql": {"references": "secret_table", "onDelete": "set null", "unique": True}}
NODE = {
    "type": "object",
    "description": "has a secret",
    "examples": [{"id": "a", "secret": "b"}],
    "x-order": ["secret", "id"],
    "required": ["id", "secret"],
    "dependentRequired": {"name": ["secret"]},
    "if": {"required": ["secret"]},
    "then": {"required": ["name"]},
    "properties": {
        "id": TEXT,
        "name": {**TEXT, "x-sql": {"renamedFrom": "title", "fulltext": True}},
        "secret": {**TEXT, "x-sql": {"renamedFrom": "old_secret"}},
        "x": {"type": "number"},
        "secret_y": {"type": "number"},
        "link": {"$ref": "#/$defs/secret_link"},
        "price": {"anyOf": [{"$ref": "#/$defs/secret_money"}, {"type": "null"}]},
        "fee": {"$ref": "#/$defs/secret_money", "default": {"secret": "secret", "unit": "ft"}},
        "children": {"type": "array", "items": {"$ref": "#/$defs/secret_node"}},
        "next": {"type": "object", "properties": {"node": {"$ref": "#/$defs/secret_node"}}},
        "secret_list": table({}),
    },
}
VARIANTS = [
    {
        "type": "object",
        "required": ["id", "kind", name],
        "properties": {"id": TEXT, "kind": {"const": kind}, name: TEXT},
    }
    for kind, name in (("a", "secret"), ("b", "text"))
]
TANGLED: dict[str, Any] = {
    "type": "object",
    "required": ["node", "secret_table"],
    "$defs": {"secret_money": MONEY, "secret_link": LINK, "secret_node": NODE},
    "properties": {
        "node": {
            "type": "array",
            "maxItems": 9,
            "items": {"$ref": "#/$defs/secret_node"},
            "x-sql": {
                "fulltext": ["secret"],
                "spatial": ["x", "secret_y"],
                "unique": [["name", "secret"]],
                "index": [{"name": "secret_index", "columns": ["x"]}],
                "constraintNames": [{"name": "secret_key", "kind": "key", "columns": ["id"]}],
            },
        },
        "shape": {"type": "array", "items": {"oneOf": VARIANTS, "discriminator": {"propertyName": "kind"}}},
        "secret_table": table({}),
    },
    "x-sql": {"triggers": {"secret": 'CREATE TRIGGER "secret" AFTER INSERT ON node BEGIN DELETE FROM shape; END'}},
    "x-access": {"secret_role": {"*": {"read": True}}},
}
TANGLED_RULES = {
    "node": {"read": True, "hide": ["secret", "secret_y", "price.secret", "fee.secret", "secret_list"]},
    "shape": {"read": True, "hide": ["secret"]},
}


def scope_of(contract: Contract, rules: dict[str, Any]) -> Scope:
    return bind_scope(contract, GrantedRole("custom", rules=json.dumps(rules)), "eva")


def outline(each: Table, hidden: frozenset[str] = frozenset()) -> tuple[Any, ...]:
    columns = [
        (name, column.type, column.form, column.nullable, column.default, column.initial, column.shared_text)
        for name, column in each.columns.items()
        if name not in hidden
    ]
    return each.name, each.key, each.order, each.tree, each.singleton, each.former_names, columns


def parse_narrowed(scope: Scope) -> Contract:
    """Also checks that the narrowed contract has exactly the visible columns, and the SQL schema that it claims."""
    narrowed = narrow_contract(scope)
    parsed = Contract.parse(json.loads(narrowed.text))
    real = scope.contract.tables
    assert list(map(outline, parsed.tables.values())) == [outline(real[n], t.hidden) for n, t in scope.tables.items()]
    assert len(create_steps(parsed)) == len(narrowed.create_tables) + len(narrowed.create_others)
    assert set(narrowed.create_others) <= set(create_steps(parsed))
    for name, each in parsed.tables.items():
        assert set(each.foreign_keys) <= set(real[name].foreign_keys)
        assert len(each.foreign_keys) == narrowed.create_tables[list(parsed.tables).index(name)].count(" REFERENCES ")
    return parsed


@st.composite
def scopes(draw: st.DrawFn, contract: Contract) -> Scope:
    rules: dict[str, Any] = {}
    for name, each in contract.tables.items():
        if is_updates_table(name) or (each.parent is not None and not rules.get(each.parent, {}).get("read")):
            continue
        names = [column.name for column in each.properties if column.name not in (*each.key, each.order, each.tree)]
        hidden = draw(st.lists(st.sampled_from(names), unique=True, max_size=4)) if names else []
        rules[name] = {"read": True, "hide": hidden} if draw(st.integers(0, 5)) < 5 else {"read": False}
    try:
        return scope_of(contract, rules)
    except RoleNotUsable:
        assume(False)
        raise


@pytest.mark.parametrize("path", GOOD, ids=lambda path: path.name)
def test_the_narrowed_contract_has_exactly_the_visible_columns(path: Path) -> None:  # P33
    contract = read(path)

    @settings(max_examples=8, deadline=None)
    @given(scopes(contract))
    def check(scope: Scope) -> None:
        parse_narrowed(scope)

    check()


@pytest.mark.slow
@settings(max_examples=40, deadline=None)
@given(contract_strategies.documents(), st.data())
def test_the_narrowed_contract_accepts_the_visible_part_of_each_valid_row(document: Any, data: st.DataObject) -> None:
    try:
        contract = Contract.parse(document)
    except ContractInvalid:
        return
    scope = data.draw(scopes(contract))
    parsed = parse_narrowed(scope)
    real = contract.tables["t"]
    for _ in range(4 if scope.tables else 0):
        cells = {column.name: data.draw(contract_strategies.cells(column)) for column in real.properties}
        row = {name: cell for name, cell in cells.items() if cell is not None and not real.rules.check_cell(name, cell)}
        row["id"] = "a"
        if not real.rules.check(row, None):
            narrowed = parsed.tables["t"]
            assert narrowed.rules.check({name: row[name] for name in row if name in narrowed.columns}, None) == ()


@pytest.mark.parametrize(("document", "rules"), [(TANGLED, TANGLED_RULES), (SITE, SITE["x-access"]["contractor"])])
def test_the_narrowed_contract_names_nothing_hidden(document: Any, rules: Any) -> None:  # P32
    scope = scope_of(Contract.parse(document), rules)
    parse_narrowed(scope)
    assert MARKER not in repr(narrow_contract(scope))


def test_the_client_is_tested_with_the_current_narrowed_contract() -> None:  # P33
    narrowed = narrow_contract(scope_of(Contract.parse(TANGLED), TANGLED_RULES))
    columns = {name: list(each) for name, each in narrowed.columns.items()}
    assert json.loads(VECTOR.read_text()) == {"document": narrowed.document, "columns": columns}


def test_a_union_still_requires_the_visible_properties_of_its_variants() -> None:
    rules = parse_narrowed(scope_of(Contract.parse(TANGLED), TANGLED_RULES)).tables["shape"].rules
    assert rules.check({"id": "1", "kind": "a"}, None) == ()
    assert rules.check({"id": "1", "kind": "b"}, None) != ()


def test_a_selection_keeps_references_and_leaves_lengths_and_unique_sets_to_the_server() -> None:  # P27
    contract = Contract.parse(SITE)
    element = parse_narrowed(bind_scope(contract, GrantedRole("editor"), "eva", '{"layer": false}')).tables["element"]
    assert (element.lists, element.unique) == ((), ())
    assert element.foreign_keys == contract.tables["element"].foreign_keys


def test_changes_of_the_contract_name_only_what_is_visible_now() -> None:  # P32
    first = NameChanges(
        {"part": "element", "element": None, "secret_bill": "secret_invoice", "secret_dropped": None},
        {
            "part": {"floor": "level", "level": None, "secret_price": "secret_cost", "secret_cost": None},
            "secret_bill": {"secret_old": "text"},
        },
        ["secret_bill", "comment"],
        {"part": {"level": "S0", "secret_cost": "secret"}, "secret_bill": {"text": "secret"}},
    )
    second = NameChanges(columns={"element": {"level": "storey", "storey": None, "code": "secret_cost"}})
    scope = bind_scope(Contract.parse(SITE), GrantedRole("guest"), "gus")
    narrowed = narrow_changes(scope, [ContractChange(2, "a", first), ContractChange(5, "b", second)])
    assert [change.names for change in narrowed] == [
        NameChanges(
            {"part": "element", "element": None},
            {"part": {"floor": "level", "level": None}},
            ["comment"],
            {"part": {"level": "S0"}},
        ),
        NameChanges(columns={"element": {"level": "storey", "storey": None, "code": None}}),
    ]


def test_a_table_that_hides_a_property_keeps_its_other_labels() -> None:  # P33
    chinese = {"title": "节点", "description": "secret", "x-label": ["secret", "name"], "x-order": ["secret"]}
    items = {"type": "object", "properties": {"id": TEXT, "name": TEXT, "secret": TEXT}, "x-label": "secret"}
    nodes = {"type": "array", "x-i18n": {"zh": chinese}, "items": items | {"x-i18n": {"zh": chinese}}}
    contract = Contract.parse({"type": "object", "properties": {"node": nodes}})
    narrowed = narrow_contract(scope_of(contract, {"node": {"read": True, "hide": ["secret"]}}))
    assert "secret" not in narrowed.text
    assert narrowed.document["properties"]["node"]["items"]["x-i18n"] == {"zh": {"title": "节点", "x-label": ["name"]}}
