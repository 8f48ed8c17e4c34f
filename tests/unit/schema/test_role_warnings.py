"""Warnings about roles that are valid, but will reject edits or load slowly."""

from __future__ import annotations

from typing import Any

from sharelite.schema.contract import Contract
from sharelite.schema.roles.role_warnings import role_warnings
from tests.support.building_site import SITE, TEXT, table

UPDATES_TEXT = {"write": True, "change": ["text"], "hide": ["stamp"]}


def warnings(rule: dict[str, Any], note: dict[str, Any] | None = None, **triggers: str) -> list[str]:
    document = {
        "properties": {"note": note or table({"text": TEXT, "stamp": TEXT}), "audit": table({})},
        "x-sql": {"triggers": {name: f'CREATE TRIGGER "{name}" {body}' for name, body in triggers.items()}},
        "x-access": {"clerk": {"note": rule}},
    }
    return [f"{each.pointer}: {each.message}" for each in role_warnings(Contract.parse(document))]


def test_a_plain_role_has_no_warnings() -> None:
    assert warnings({"write": True}) == warnings(UPDATES_TEXT) == warnings({"read": {"id": "$user"}}) == []


def test_conditions_without_an_index_and_blocked_deletes_are_reported() -> None:
    found = {each.pointer: each.message for each in role_warnings(Contract.parse(SITE))}
    assert found["/x-access/contractor/element"] == (
        "the role cannot delete a row of element while it has a value in secret_cost, "
        "or a row of secret_invoice refers to it"
    )
    assert "reads all of comment" in found["/x-access/guest/comment/read/1/author"]
    assert not [pointer for pointer in found if "inspector" in str(pointer) or "/element/read" in str(pointer)]


def test_assets_without_an_index_are_reported_if_a_role_that_hides_something_sees_them() -> None:  # J24
    asset = TEXT | {"format": "asset"}
    indexed = asset | {"x-sql": {"index": True}}
    note = table({"photo": asset, "plan": indexed, "scans": {"type": "array", "items": asset}, "text": TEXT})
    photo, scans = warnings({"read": True}, note)
    assert photo.startswith("/properties/note/items/properties/photo: no index finds the assets in photo")
    assert "give each file a property or list item" in scans
    assert warnings({"read": True, "hide": ["photo", "scans"]}, note) == []


def test_triggers_that_write_what_the_role_cannot_are_reported() -> None:
    found = warnings(
        UPDATES_TEXT,
        stamps="AFTER UPDATE OF text ON note BEGIN UPDATE note SET stamp='now' WHERE id=NEW.id; END",
        audits="AFTER UPDATE ON note BEGIN INSERT INTO audit(id) VALUES(random()); END",
        unused="AFTER DELETE ON note BEGIN DELETE FROM audit; END",
    )
    assert sorted(each.partition(", which")[0] for each in found) == [
        "/x-access/clerk/note: the stored trigger audits writes audit",
        "/x-access/clerk/note: the stored trigger stamps writes note.stamp",
    ]


def test_a_hidden_initial_value_is_reported() -> None:
    note = table({"stamp": TEXT | {"x-sql": {"initial": {"now": "timestamp"}}}})
    note["items"]["required"].append("stamp")
    assert "stamp is hidden but has an initial value" in warnings({"write": True, "hide": ["stamp"]}, note)[0]


def test_a_condition_beside_a_hidden_property_is_reported() -> None:
    note = table({"text": TEXT, "stamp": TEXT})
    note["items"]["dependentRequired"] = {"text": ["stamp"]}
    assert warnings(UPDATES_TEXT, note) == [
        "/x-access/clerk/note: if `dependentRequired` of note depends on stamp, rejections can reveal it"
    ]


def test_misspelled_special_values_are_reported() -> None:
    for value, meant in (("$readible", "$readable"), ("readable", "$readable"), ("$userId", "$user")):
        [found] = warnings({"read": {"id": value}})
        assert found.startswith("/x-access/clerk/note/read/id: ") and found.endswith(f"did you mean `{meant}`?")
    assert warnings({"read": {"id": ["$users", "$readers", "user"]}}) == []


def test_a_misspelled_x_access_is_reported() -> None:
    document = {"properties": {"note": table({})}, "x-acess": {}, "x-assets": {}}
    assert [each.pointer for each in role_warnings(Contract.parse(document))] == ["/x-acess"]
