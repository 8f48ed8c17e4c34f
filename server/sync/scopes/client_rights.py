"""A client's rights on the wire: in `welcome`, in `rights`, and in the header Sharelite-Rights (docs/protocol.md)."""

from __future__ import annotations

from typing import Any

from msgspec import Struct

from ...common.model import BUILT_IN_ROLES
from ...schema.roles.row_filter import InRange, OneOf, RowFilter, Test
from ...schema.roles.scope import Scope, TableScope
from ..wire_format import encode_value

#: One clause must hold, and a clause holds if all its tests do.
WireCondition = list[list[dict[str, Any]]]


class WriteRule(Struct, frozen=True):
    """Where a client may write in a table. A row must meet all three conditions before and after a change.

    `read` and `write` come from the role, `selected` from the selection. `change`: the client may only update these
    columns; null: it may also insert and delete.
    """

    read: WireCondition
    selected: WireCondition
    write: WireCondition
    change: list[str] | None


class WriteLimit(Struct, frozen=True):
    """What other clients learn of a `WriteRule`: nothing that depends on the parameters or the selection.

    `owners`: the columns that must have the user's name.
    """

    change: list[str] | None
    owners: list[str]


class ClientRights(Struct, frozen=True, omit_defaults=True):
    """`rules`: by table, for the tables that the client may write; without it, the built-in role decides.

    `scope` is set if the client holds only a part of the project. It changes whenever that part is another one.
    `hides`: the role hides something, so the client can use only its store. `readable` is then set, and changes
    whenever the role reads another part, regardless of the selection.
    """

    user: str
    role: str
    rules: dict[str, WriteRule] | None = None
    scope: str | None = None
    hides: bool = False
    readable: str | None = None

    @staticmethod
    def of(user: str, role: str, scope: Scope | None) -> ClientRights:
        """`scope`: None for a built-in role without a selection."""
        if scope is None:
            return ClientRights(user, role)
        rules = {name: _rule(table) for name, table in scope.tables.items() if table.can_write}
        hides = not scope.reads_everything
        digest = None if scope.is_whole else scope.digest
        return ClientRights(user, role, rules, digest, hides, scope.role_digest if hides else None)

    def write_limits(self) -> dict[str, WriteLimit] | None:
        """By table, so that other clients can check a shared draft (SPEC E9). None for a built-in role."""
        if self.rules is None or self.role in BUILT_IN_ROLES:
            return None
        return {
            name: WriteLimit(rule.change, sorted(_owners(rule.read, self.user) | _owners(rule.write, self.user)))
            for name, rule in self.rules.items()
        }


def _owners(condition: WireCondition, user: str) -> set[str]:
    by_clause = [{test["column"] for test in clause if test.get("in") == [user]} for clause in condition]
    return set.intersection(*by_clause) if by_clause else set()


def _rule(table: TableScope) -> WriteRule:
    """Conditions of tables that a role writes name no hidden columns; `role_rules.py` checks that."""
    return WriteRule(
        _condition(table.readable, None),
        _condition(table.held, table.readable),
        _condition(table.writable, table.readable, table.follows_parent),
        None if table.changeable is None else sorted(table.changeable - table.hidden),
    )


def _condition(rows: RowFilter, wider: RowFilter | None, follows_parent: bool = False) -> WireCondition:
    """What a filter adds to a wider one."""
    if rows == wider:
        return [[]]
    outer = [[]] if rows.within is None else _condition(rows.within, wider)
    own = [[_test(test, rows.table, follows_parent) for test in clause] for clause in rows.clauses]
    return [[*first, *second] for first in outer for second in own]


def _test(test: Test, table: str, is_writable: bool) -> dict[str, Any]:
    if isinstance(test, OneOf):
        return {"column": test.column, "in": [encode_value(value) for value in sorted(test.values, key=repr)]}
    if isinstance(test, InRange):
        limits = {"min": encode_value(test.minimum), "max": encode_value(test.maximum)}
        return {"column": test.column, **limits, "null": test.or_null}
    target = table if test.rows is None else test.rows.table
    return {"columns": test.columns, "table": target, "target": test.target, "writable": is_writable}
