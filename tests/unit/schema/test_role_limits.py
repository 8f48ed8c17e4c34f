"""What hostile rules, parameters and selections may cost. Requests bind scopes on the event loop (SPEC W25)."""

from __future__ import annotations

import json
import random
import time
from typing import Any

import pytest

from sharelite.access.roles import READER, read_claim
from sharelite.common.errors import BadRequest, ContractInvalid, RoleNotUsable
from sharelite.schema.contract import Contract
from sharelite.schema.roles.role_rules import MAX_TABLES
from sharelite.schema.roles.scope import bind_scope
from tests.support.building_site import TEXT, table


def test_unknown_names_are_not_compared_with_many_long_ones() -> None:
    rng = random.Random(1)
    names = ["".join(rng.choices("abc", k=60)) for _ in range(216)]
    contract = Contract.parse({"properties": {"wide": table(dict.fromkeys(names[:200], TEXT))}})
    started = time.thread_time()
    with pytest.raises(BadRequest, match="is not a property of wide"):
        bind_scope(contract, READER, None, json.dumps({"wide": dict.fromkeys(names[200:], 1)}))
    assert time.thread_time() - started < 0.2
    with pytest.raises(BadRequest, match="did you mean `wide`"):
        bind_scope(contract, READER, None, '{"wyde": true}')


@pytest.mark.parametrize(
    ("value", "parameter"),
    [(["$a"] * 30, list(map(str, range(1000)))), (["$a"] * 30, ["x"] * 999 + [1]), (["$a"] * 300, "x" * 8000)],
    ids=["repeated", "invalid", "long"],
)
def test_each_use_of_a_parameter_counts(value: Any, parameter: Any) -> None:
    contract = Contract.parse({"properties": {"t": table({})}, "x-access": {"r": {"t": {"read": {"id": value}}}}})
    with pytest.raises(RoleNotUsable, match="more than 20,000 values"):
        bind_scope(contract, read_claim({"role": "r", "a": parameter}), None)


@pytest.mark.slow
def test_roles_and_selections_need_a_limited_number_of_tables() -> None:
    document = {"properties": {f"t{number}": table({}) for number in range(MAX_TABLES + 1)}}
    contract = Contract.parse(document)
    with pytest.raises(BadRequest, match="at most 500 tables"):
        bind_scope(contract, READER, None, "{}")
    with pytest.raises(RoleNotUsable):
        bind_scope(contract, read_claim({"role": {"*": {"read": True}}}), None)
    with pytest.raises(ContractInvalid, match="at most 500 tables"):
        Contract.parse(document | {"x-access": {"r": {"*": {"read": True}}}})


def test_the_memory_of_a_contract_includes_its_roles() -> None:  # W11
    document = {"properties": {"t": table({})}}
    with_role = Contract.parse(document | {"x-access": {"r": {"*": {"read": True}}}})
    assert with_role.memory_bytes > Contract.parse(document).memory_bytes
