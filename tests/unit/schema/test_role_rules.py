"""The roles of a contract: which rules are accepted, and which rows they name."""

from __future__ import annotations

import json
from typing import Any

import pytest

from sharelite.access.roles import read_claim
from sharelite.common.errors import BadRequest, ContractInvalid, RoleNotUsable
from sharelite.common.model import Row, Value
from sharelite.schema.contract import Contract
from sharelite.schema.roles.row_filter import RowMatcher
from sharelite.schema.roles.scope import Scope, bind_scope
from sharelite.sync.scopes.client_rights import ClientRights
from tests.support.building_site import MARKER, ROWS, SITE, reference, table

CONTRACT = Contract.parse(SITE)
CONTRACTOR = {"role": "contractor", "layers": ["walls"], "roots": ["plans"]}
STORED = [(name, dict(zip(CONTRACT.tables[name].key, key, strict=True)) | row) for _, name, key, row in ROWS]


def scope_of(claim: Any, only: Any = None, user: str | None = "eva") -> Scope:
    return bind_scope(CONTRACT, read_claim(claim), user, None if only is None else json.dumps(only))


def keys(scope: Scope, name: str, which: str = "held", stored: list[tuple[str, Row]] = STORED) -> list[Value]:
    def find(wanted: str, columns: tuple[str, ...], values: tuple[Value, ...]) -> Row | None:
        return next((row for each, row in stored if each == wanted and tuple(map(row.get, columns)) == values), None)

    matcher = RowMatcher(find)
    rows = getattr(scope.tables[name], which)
    return [row["id"] for each, row in stored if each == name and matcher.contains(rows, row)]


def test_a_role_reads_rows_by_value_default_parameter_and_reference() -> None:  # P26
    guest = scope_of("guest")
    assert keys(guest, "layer") == ["walls", "pipes"]
    assert keys(guest, "element") == ["wall", "roof", "pipe"]
    assert keys(guest, "element.checks") == ["level"]
    assert keys(guest, "comment") == ["open"]
    assert keys(scope_of("guest", user="ada"), "comment") == ["open", "secret-remark"]
    assert keys(scope_of(CONTRACTOR), "element") == ["wall", "roof"]
    assert keys(scope_of(CONTRACTOR), "folder") == ["plans", "details"]
    assert "secret_invoice" not in guest.tables and guest.tables["element"].hidden == {"secret_cost"}


@pytest.mark.parametrize("layers", [None, 7, {"x": 1}, [["walls"]], "$user", [], {"min": None}])
def test_a_parameter_that_is_missing_or_does_not_fit_matches_nothing(layers: Any) -> None:  # P26
    claim = {"role": "contractor"} | ({} if layers is None else {"layers": layers})
    assert keys(scope_of(claim, user="walls"), "element") == []


@pytest.mark.parametrize("layers", [None, [None]])
def test_a_null_parameter_does_not_match_the_rows_without_a_value(layers: Any) -> None:  # P26
    scope = scope_of({"role": "contractor", "layers": layers})
    assert keys(scope, "element", stored=[("element", {"id": "loose"})]) == []


@pytest.mark.slow
def test_a_subtree_can_be_deep_and_a_cycle_is_not_in_it() -> None:
    chain: list[tuple[str, Row]] = [("folder", {"id": "plans"})]
    chain += [("folder", {"id": f"f{depth}", "parent": f"f{depth - 1}" if depth else "plans"}) for depth in range(1500)]
    cycle: list[tuple[str, Row]] = [("folder", {"id": "a", "parent": "b"}), ("folder", {"id": "b", "parent": "a"})]
    assert len(keys(scope_of(CONTRACTOR), "folder", stored=[*cycle, *reversed(chain)])) == len(chain)


@pytest.mark.parametrize(
    ("only", "expected"),
    [
        ({"storey": "S1"}, ["wall"]),
        ({"storey": ["S2", "S3"]}, ["roof"]),
        ({"position.x": {"min": 0, "max": 2}, "position.y": {"max": 1}}, ["wall"]),
        ({"storey": {"min": "S1", "max": "S1"}}, ["wall"]),
        ([{"id": "roof"}, {"id": "pipe"}], ["roof"]),
        ({"code": None}, ["wall", "roof"]),
        (False, []),
    ],
)
def test_a_selection_narrows_what_the_role_reads(only: Any, expected: list[str]) -> None:  # P27
    scope = scope_of(CONTRACTOR, {"element": only})
    assert keys(scope, "element") == expected
    assert keys(scope, "element.checks") == (["level"] if "wall" in expected else [])
    assert scope.role_digest == scope_of(CONTRACTOR).role_digest and scope.digest != scope_of(CONTRACTOR).digest


def test_a_selection_can_be_a_subtree_of_the_subtree_of_a_role() -> None:  # P27
    assert keys(scope_of(CONTRACTOR, {"folder": [{"id": "details"}, {"parent": "$readable"}]}), "folder") == ["details"]


@pytest.mark.parametrize("only", [{"secret_invoice": True}, {"element": {"secret_cost": "secret 7"}}])
def test_a_selection_cannot_tell_hidden_names_from_unknown_ones(only: Any) -> None:  # P27
    messages = []
    for selection in (only, json.loads(json.dumps(only).replace(MARKER, "sekret"))):
        with pytest.raises(BadRequest) as raised:
            scope_of("guest", selection)
        messages.append(str(raised.value))
    assert messages[0].replace(MARKER, "sekret") == messages[1]


def test_nested_lists_and_shared_texts_follow_what_may_be_changed_in_their_row() -> None:  # P26
    inspector = scope_of("inspector")
    assert inspector.is_whole
    assert [name for name, each in inspector.tables.items() if each.can_write] == ["element", "element.checks"]
    assert inspector.tables["element"].changeable == frozenset({"status"})
    assert keys(scope_of(CONTRACTOR), "element.checks", "writable") == ["level"]
    assert not scope_of("guest").tables["element.checks"].can_write


def test_an_anonymous_user_is_no_author_and_never_writes() -> None:
    assert not any(each.can_write for each in scope_of("guest", user=None).tables.values())


def test_the_rights_on_the_wire_name_nothing_that_is_hidden() -> None:
    rights = ClientRights.of("eva", "contractor", scope_of(CONTRACTOR, {"element": {"storey": "S1"}}))
    assert rights.hides and rights.rules is not None and MARKER not in repr(rights)
    assert rights.rules["element"].read == [[{"column": "layer", "in": ["walls"]}]]
    assert rights.rules["element"].selected == [[{"column": "storey", "in": ["S1", None]}]]


@pytest.mark.parametrize("claim", ["manager", {"role": {"element": {"read": True, "hide": ["secret_price"]}}}])
def test_an_unknown_role_and_rules_with_an_unknown_name_deny_access(claim: Any) -> None:  # P28
    with pytest.raises(RoleNotUsable) as raised:
        scope_of(claim)
    assert MARKER not in str(raised.value)


@pytest.mark.parametrize(
    ("role", "pointer", "message"),
    [
        ({"elements": {"read": True}}, "/elements", "did you mean `element`"),
        ({"element": {"raed": True}}, "/element/raed", "did you mean `read`"),
        ({"*": {"read": {"id": "a"}}}, "/*", "true or false"),
        ({"element": {"read": {"storey": 1}}}, "/element/read/storey", "must be a string"),
        ({"element": {"read": {"storey": "$a b"}}}, "/element/read/storey", "write $$"),
        ({"element": {"read": {"position.x": {"from": 1}}}}, "/element/read/position.x", '"min", "max"'),
        ({"element": {"read": {"notes": "a"}}}, "/element/read/notes", "shared texts"),
        ({"element": {"read": {"storey": "$readable"}}}, "/element/read/storey", "exactly one reference"),
        ({"element": {"read": {"layer": "$readable"}}}, "/element/read/layer", "cannot read layer"),
        ({"element": {"read": True, "hide": ["id"]}}, "/element/hide/0", "the key"),
        ({"element": {"read": True, "hide": ["price"]}}, "/element/hide/0", "not a property"),
        ({"element": {"write": {"storey": "S1"}, "hide": ["storey"]}}, "/element/hide/0", "a condition names it"),
        ({"element": {"read": True, "change": ["status"]}}, "/element/change", "add `write`"),
        ({"element": {"write": True, "hide": ["code"], "change": ["code"]}}, "/element/change", "is hidden"),
        ({"element.checks": {"read": True}}, "/element.checks", "has no effect"),
        ({"settings": {"read": {"title": "a"}}}, "/settings/read", "singleton"),
        ({"a": {"read": {"b": "$readable"}}, "b": {"read": {"a": "$readable"}}}, "", "in a circle"),
        ({"c": {"write": True, "hide": ["price"]}}, "/c/hide/0", "is required"),
    ],
)
def test_a_rule_that_cannot_work_is_rejected_with_its_place(role: Any, pointer: str, message: str) -> None:  # P29
    priced = table({"price": {"type": "number"}})
    priced["items"]["required"].append("price")
    more = {"a": table({"b": reference("b")}), "b": table({"a": reference("a")}), "c": priced}
    with pytest.raises(ContractInvalid) as raised:
        Contract.parse({"properties": SITE["properties"] | more, "x-access": {"r": role}})
    assert any(error.pointer == f"/x-access/r{pointer}" and message in error.message for error in raised.value.errors)


def test_the_names_of_built_in_roles_are_reserved() -> None:  # P29
    with pytest.raises(ContractInvalid, match="/x-access/editor: .* reserved"):
        Contract.parse(SITE | {"x-access": {"editor": {}}})


def test_a_typo_in_a_condition_is_reported_once() -> None:  # P29
    with pytest.raises(ContractInvalid) as raised:
        Contract.parse({"properties": SITE["properties"], "x-access": {"r": {"element": {"read": {"layr": "a"}}}}})
    assert [each.pointer for each in raised.value.errors] == ["/x-access/r/element/read/layr"]


@pytest.mark.parametrize("type", ["integer", "number"])
@pytest.mark.parametrize("rule", ["$user", ["$user"], {"min": "$user", "max": "$user"}])
def test_a_numeric_property_matches_the_user_with_exactly_that_id(type: str, rule: Any) -> None:  # P26
    note = {"type": "object", "required": ["id"], "properties": {"id": {"type": "string"}, "author": {"type": type}}}
    contract = Contract.parse({"type": "object", "properties": {"note": {"type": "array", "items": note}}})
    role = read_claim({"role": {"note": {"read": {"author": rule}}}})
    stored: list[tuple[str, Row]] = [("note", {"id": "own", "author": 42}), ("note", {"id": "other", "author": 43})]
    for user in ("42", "042", "+42", "42.0", "4_2", "ada", "9" * 19, None):
        assert keys(bind_scope(contract, role, user, None), "note", stored=stored) == (["own"] if user == "42" else [])
