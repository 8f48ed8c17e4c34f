"""Which roles allow more under an older contract."""

from __future__ import annotations

from typing import Any

import pytest

from sharelite.schema.contract import Contract
from sharelite.schema.roles.looser_roles import looser_roles
from tests.support.building_site import SITE

READ = {"read": True}
WRITE = {"write": True}


def site(**roles: Any) -> Contract:
    return Contract.parse(SITE | {"x-access": roles})


@pytest.mark.parametrize(
    ("loose", "tight"),
    [
        ({"element": READ, "layer": READ}, {"element": READ}),
        ({"element": READ}, {"element": {"read": {"storey": "S1"}}}),
        ({"element": {"read": [{"storey": "S1"}, {"code": "a"}]}}, {"element": {"read": {"code": "a", "layer": "b"}}}),
        ({"element": READ}, {"element": READ | {"hide": ["secret_cost"]}}),
        ({"element": READ}, {"element": READ | {"hide": ["checks"]}}),
        ({"element": WRITE}, {"element": READ}),
        ({"element": WRITE}, {"element": READ | {"write": {"code": "$user"}}}),
        ({"element": WRITE}, {"element": WRITE | {"change": ["status"]}}),
        ({"element": WRITE | {"change": ["status", "checks"]}}, {"element": WRITE | {"change": ["status"]}}),
    ],
)
def test_a_role_is_looser_only_if_the_new_rules_take_something_away(loose: Any, tight: Any) -> None:
    assert looser_roles(site(changed=loose, same=loose), site(changed=tight, same=loose)) == ["changed"]
    assert looser_roles(site(changed=tight), site(changed=loose)) == []


def test_a_role_that_was_removed_is_looser() -> None:
    assert looser_roles(site(guest={"layer": READ}), site()) == ["guest"]
