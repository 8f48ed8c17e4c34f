"""Storing and validating rows: accepted values, stored values, and the paths of validation errors (SPEC C)."""

from __future__ import annotations

from typing import Any

import pytest

from sharelite.common.errors import Rejected
from sharelite.common.model import Row
from sharelite.schema.contract import Contract
from sharelite.schema.contract_table import Table
from tests.support.contract_files import contract, everything, one_table

KEY = ("FR", 1)


def person() -> Table:
    return everything().tables["person"]


STORED: list[tuple[str, Any, Any]] = [
    ("name", "é", "é"),
    ("age", 3.0, 3),
    ("age", 2**63 - 1, 2**63 - 1),
    ("height", 2, 2.0),
    ("height", -0.0, 0.0),
    ("height", 1.75, None),
    ("height", 10**20, 1e20),
    ("active", True, None),
    ("active", 1, None),
    ("active", False, 0),
    ("mark", True, 1),
    ("mark", "none", None),
    ("size", 3, 3),
    ("size", 3.0, 3.0),
    ("size", "3", "3"),
    ("photo", b"\0\xff", b"\0\xff"),
    ("meta", '{"b":1.0,\n "a":"\\u00e9"}', '{"a":"é","b":1}'),
    ("meta", "null", None),
    ("anything", " [1e2] ", "[100]"),
    ("anything", "[1152921504606846976]", "[1152921504606847000]"),
    ("anything", "[1152921504606847000]", "[1152921504606847000]"),
    ("age", None, None),
    ("name", "a\0b", "a\0b"),
]


@pytest.mark.parametrize(("column", "value", "stored"), STORED)
def test_a_value_is_stored_in_canonical_form(column: str, value: Any, stored: Any) -> None:  # C3, C4
    (found,) = person().rules.store(KEY, {column: value}).values()
    assert (found, type(found)) == (stored, type(stored))
    assert str(found) == str(stored)  # distinguishes 0.0 from -0.0


REJECTED: list[tuple[str, Any, str]] = [
    ("name", 3, "must be a string, not 3"),
    ("name", "\ud800", "surrogate"),
    ("age", "3", "must be an integer"),
    ("age", True, "must be an integer, not true"),
    ("age", 2**63, "at most 64 bits"),
    ("age", 10**5000, "at most 64 bits"),
    ("age", 1.5, "must be an integer, not 1.5"),
    ("height", float("nan"), "finite"),
    ("height", float("inf"), "finite"),
    ("height", 10**400, "finite"),
    ("height", True, "must be a number"),
    ("active", 2, "must be true or false"),
    ("active", "yes", "must be true or false"),
    ("mark", 3, "must be boolean or string"),
    ("size", True, "must be number or string"),
    ("photo", "AAAA", "must be bytes"),
    ("meta", {"a": 1}, "must be JSON text"),
    ("meta", "{", "not a JSON text"),
    ("meta", '{"a":NaN}', "not a JSON text"),
    ("meta", '{"a":9007199254740993}', "lose digits"),
    ("meta", "[" * 70 + "]" * 70, "nested deeper"),
    ("meta", "[" * 100_000, "not a JSON text"),
    ("nothing", 1, "has no column"),
    ("__proto__", 1, "has no column"),
    ("number", 2, "cannot change the key"),
    ("number", None, "a key cannot be null"),
]


@pytest.mark.parametrize(("column", "value", "why"), REJECTED, ids=range(len(REJECTED)))
def test_a_value_of_another_type_is_rejected_with_its_pointer(
    column: str, value: Any, why: str
) -> None:  # M11, M14, C3
    with pytest.raises(Rejected) as rejected:
        person().rules.store(KEY, {"country": "FR", "name": "x", column: value})
    (error,) = rejected.value.errors
    assert rejected.value.code == "invalid" and why in error.message
    assert (error.table, error.key, error.pointer) == ("person", ["FR", 1], f"/{column}")
    assert len(str(rejected.value)) < 500


def test_all_values_that_cannot_be_stored_are_reported() -> None:  # M14
    with pytest.raises(Rejected) as rejected:
        person().rules.store(KEY, {"age": "x", "address.street": 1, "name": "fine", "height": None})
    assert [error.pointer for error in rejected.value.errors] == ["/age", "/address/street"]


WRONG_KEYS = [(), ("FR",), ("FR", 1, 2), ("FR", None), ("FR", "1"), ("F\0", 1), ("FR", 1.5), (b"FR", 1)]


@pytest.mark.parametrize("key", WRONG_KEYS)
def test_a_key_needs_the_right_number_and_types_of_values(key: tuple[Any, ...]) -> None:  # M11
    with pytest.raises(Rejected) as rejected:
        person().rules.store_key(key)
    assert rejected.value.code == "invalid"


def test_a_key_is_stored_like_its_columns() -> None:  # M11
    assert person().rules.store_key(["FR", 1.0]) == ("FR", 1)
    assert everything().tables["settings"].rules.store_key([1]) == (1,)


def test_a_missing_property_is_reported_with_its_pointer() -> None:  # M14
    errors = person().rules.check({"country": "FR", "number": 1, "name": "x", "address.city": "Rome"}, None)
    assert [error.pointer for error in errors] == ["/address/street"]
    errors = person().rules.check({"country": "FR", "number": 1, "name": "x", "kind": "b"}, None)
    assert [error.pointer for error in errors] == ["/age"]
    errors = person().rules.check({"country": "FR", "number": 1, "address.street": "s", "address.geo.lat": 1.0}, None)
    assert [error.pointer for error in errors] == ["/name", "/address/geo/lon"]


def test_an_error_inside_a_json_value_has_a_pointer() -> None:  # M14
    row: Row = {"country": "FR", "number": 1, "name": "x", "meta": '{"a/b":[]}'}
    assert [error.pointer for error in person().rules.check(row, None)] == ["/meta/a~1b"]


def test_an_error_quotes_the_original_pattern() -> None:  # M14
    (error,) = person().rules.check({"country": "fr", "number": 1, "name": "x"}, None)
    assert error.message == "does not match the pattern ^[A-Z]{2}$"


def test_rows_written_by_sql_are_validated_like_other_rows() -> None:  # M11
    row: Row = {"country": "FR", "number": 1, "name": "x"}
    assert person().rules.check(row | {"height": 1.75, "active": 1}, None) == ()
    assert [error.pointer for error in person().rules.check(row | {"active": 2}, None)] == ["/active"]
    for name in ("meta", "anything", "notes"):
        assert [error.pointer for error in person().rules.check(row | {name: "{"}, None)] == [f"/{name}"]
    assert [error.message for error in person().rules.check(row | {"name": "x" * 100_000}, None)][0].endswith("...")


def test_keys_written_by_sql_are_validated() -> None:  # C3, M11
    assert [error.pointer for error in everything().tables["settings"].rules.check({"_id": 2}, None)] == ["/_id"]
    row: Row = {"country": "FR", "number": 1, "name": "x"}
    assert [error.pointer for error in person().rules.check(row | {"number": 0}, None)] == ["/number"]
    child: Row = {"_parent.country": "F\0", "_parent.number": 1, "code": "a\0"}
    errors = everything().tables["person.children"].rules.check(child, None)
    assert [error.pointer for error in errors] == ["/_parent.country", "/code"]


def test_one_changed_property_of_many_needs_that_column_only() -> None:  # M11
    table = contract("contracts/annotation.schema.json").tables["annotation"]
    changed = frozenset({"text.font.size"})
    assert table.rules.columns_needed(changed) == changed
    assert table.rules.check({"id": "a", "text.font.size": 15.5}, changed) == ()
    assert [error.pointer for error in table.rules.check({"text.font.size": 1.0}, changed)] == ["/text/font/size"]
    assert [error.pointer for error in table.rules.check({"name": None}, {"name"})] == ["/name"]


def test_a_property_under_a_condition_needs_the_whole_row() -> None:  # M11
    assert person().rules.columns_needed({"age"}) is None
    assert everything().tables["person.children"].rules.columns_needed({"age"}) == {"age"}
    counted = {"type": "object", "properties": {"a": {"type": "string"}}, "minProperties": 0}
    table = Contract.parse(one_table({"o": counted}))
    assert table.tables["t"].rules.columns_needed({"o.a"}) is None


def test_patterns_match_the_same_texts_as_in_a_browser() -> None:  # C5
    pattern = "^\\d\\w.\\s\\u{e9}$"
    table = Contract.parse(one_table({"a": {"type": "string", "pattern": pattern}})).tables["t"]
    good = ["1a\t\ufeffé", "0_x\u2028é"]
    bad = ["٣ax é", "1éx é", "1a\u2028 é", "1ax é\n", "1ax\u200bé"]
    assert [table.rules.check_cell("a", text) for text in good] == [(), ()]
    assert all(table.rules.check_cell("a", text) for text in bad)
