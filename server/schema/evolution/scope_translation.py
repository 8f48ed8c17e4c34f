"""Translates an edit that was made in a scope under an earlier contract, together with its selection (SPEC C13, P32).

The result must not reveal what the role hides, or what it was called before.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, NoReturn

import msgspec
from msgspec.structs import replace

from ...common.errors import Rejected, RoleNotUsable
from ...common.model import Edit, Expectation, GrantedRole, Operation, ValidationError
from ..canonical_json import InvalidValue, parse
from ..contract_errors import join
from ..roles.role_rules import Rule
from ..roles.unknown_names import unknown_column, unknown_table
from .edit_translation import Translation


def translate_in_scope(
    translation: Translation, edit: Edit, role: GrantedRole | None, only: str | None
) -> tuple[Edit, str | None]:
    """`role`: None if the user may read everything. Raises Rejected."""
    try:
        rules = None if role is None else translation.new.rules_of(role)
    except RoleNotUsable as problem:
        raise Rejected("forbidden", str(problem)) from None
    if role is None or rules is None or rules.outline.reads_everything:
        return translation(edit), only and _selection(only, _FormerNames(translation))
    names = _VisibleNames(translation, role, rules.rules)
    for expectation in edit.expect:
        names.check(expectation, expectation.cells)
    for operation in edit.operations:
        names.check(operation, operation.values)
    edit = translation(edit)
    operations = tuple([_without_hidden(each, rules.rules[each.table].hidden) for each in edit.operations])
    return replace(edit, operations=operations), only and _selection(only, names)


def _without_hidden(operation: Operation, hidden: frozenset[str]) -> Operation:
    """The translation of an insert adds initial values and former defaults, also those of hidden properties."""
    if hidden.isdisjoint(operation.values):
        return operation
    return replace(operation, values={name: value for name, value in operation.values.items() if name not in hidden})


class _FormerNames:
    """What the names of the earlier contract are now; None if they are gone."""

    def __init__(self, translation: Translation) -> None:
        self._old = translation.old.tables
        self._renames = translation.renames

    def table(self, name: str) -> str | None:
        return self._renames.tables.get(name)

    def column(self, table: str, name: str) -> str | None:
        return self._renames.columns.get(table, {}).get(name)


class _VisibleNames(_FormerNames):
    """Treats the names that a role hides as gone."""

    def __init__(self, translation: Translation, role: GrantedRole, rules: Mapping[str, Rule]) -> None:
        super().__init__(translation)
        self._rules = rules
        self._former_rules: Mapping[str, Rule] = {}
        with suppress(RoleNotUsable):  # then it has seen nothing of the earlier contract
            self._former_rules = translation.old.rules_of(role).rules

    def table(self, name: str) -> str | None:
        now = super().table(name)
        return now if now in self._rules else None

    def column(self, table: str, name: str) -> str | None:
        owner = self.table(table)
        now = super().column(table, name)
        return None if owner is None or now in self._rules[owner].hidden else now

    def check(self, source: Operation | Expectation, columns: Iterable[str]) -> None:
        """Raise Rejected unless each name is visible now, or was visible until it was dropped."""
        table = source.table
        former = self._former_rules.get(table)
        if self.table(table) is None and (former is None or super().table(table) is not None):
            raise unknown_table(table)
        for name in columns:
            was_visible = former is not None and name not in former.hidden
            is_visible = was_visible if super().column(table, name) is None else self.column(table, name) is not None
            if name not in self._old[table].columns or not is_visible:
                raise unknown_column(table, source.key, name)


def _selection(only: str, names: _FormerNames) -> str:
    """Rename the tables and properties. The dry run reports a selection that is malformed."""
    try:
        selection = parse(only)
        return msgspec.json.encode(_renamed(selection, names)).decode() if isinstance(selection, dict) else only
    except (InvalidValue, RecursionError):  # the push was decoded on a shorter stack
        raise Rejected("invalid", "only: is nested too deeply") from None


def _renamed(selection: dict[str, Any], names: _FormerNames) -> dict[str, Any]:
    def clause(table: str, terms: Any) -> Any:
        if not isinstance(terms, dict):
            return terms
        return {names.column(table, name) or _gone(table, name): value for name, value in terms.items()}

    renamed = {}
    for table, condition in selection.items():
        if (now := names.table(table)) is not None:  # a table that is gone has no rows to select
            is_list = isinstance(condition, list)
            renamed[now] = [clause(table, each) for each in condition] if is_list else clause(table, condition)
    return renamed


def _gone(table: str, name: str) -> NoReturn:
    why = f"the selection names {name}, which is no longer a property of {table}"
    error = ValidationError(why, pointer=join("/only", table, name))
    raise Rejected("contract_changed", f"the contract has changed: {why}", (error,))
