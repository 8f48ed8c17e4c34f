"""A scope: the part of a project that one store holds. It is what a user's role may read, narrowed by a selection."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any, NamedTuple

from ...common.errors import BadRequest, ContractInvalid, RoleNotUsable
from ...common.model import BUILT_IN_ROLES, GrantedRole
from ..canonical_json import InvalidValue, parse
from ..contract import Contract
from ..contract_errors import ContractErrors, join
from ..contract_table import ForeignKey, Table
from ..tables.table_layout import is_updates_table
from .conditions import (
    ALWAYS,
    NEVER,
    Condition,
    ConditionReader,
    Parameters,
    compare,
    parameter_name,
    parameter_problem,
    term_parameters,
)
from .role_rules import MAX_TABLES, TOO_MANY_TABLES, Rule, dependency_order, read_role
from .row_filter import RefersTo, RowFilter, Test

MAX_SELECTION_BYTES = 8 * 1024
#: Values in all conditions of a scope. A parameter counts each time that a condition uses it.
MAX_VALUES = 20_000
#: A text counts as one more value for each time that it has this many characters.
VALUE_CHARACTERS = 100
#: Estimated memory of a live session for each value and each table of its scope.
VALUE_BYTES = 400
TABLE_BYTES = 4000


class TableScope(NamedTuple):
    """What a scope has of one table.

    `readable`: the rows that the role may read. `held`: those of them that are selected. `writable`: the readable rows
    that the role may write, selected or not. `hidden`, `changeable`: see `Rule`.
    """

    readable: RowFilter
    held: RowFilter
    writable: RowFilter
    hidden: frozenset[str]
    changeable: frozenset[str] | None
    #: Whether the role may write a row because it may write the parent row.
    follows_parent: bool

    @property
    def can_write(self) -> bool:
        return not self.writable.is_empty and self.changeable != frozenset()


@dataclass(frozen=True, eq=False)
class Scope:
    """`tables`: the visible ones, in the order of the contract. It holds for this contract only."""

    contract: Contract
    tables: Mapping[str, TableScope]
    #: Whether the role hides nothing. The selection may still leave rows out.
    reads_everything: bool
    #: As counted for `MAX_VALUES`.
    value_count: int

    @property
    def memory_bytes(self) -> int:
        """An estimate of the memory that a live session needs for this scope."""
        return VALUE_BYTES * self.value_count + TABLE_BYTES * len(self.tables)

    @cached_property
    def is_whole(self) -> bool:
        """Whether the scope is the whole project."""
        return self.reads_everything and all(table.held.is_everything for table in self.tables.values())

    @property
    def can_write_assets(self) -> bool:
        """Whether the role may write a property whose `format` is `asset`."""
        return any(
            column.name not in table.hidden and (table.changeable is None or column.name in table.changeable)
            for name, table in self.tables.items()
            if table.can_write
            for column in self.contract.asset_columns.get(name, ())
        )

    @cached_property
    def digest(self) -> str:
        """Equal for scopes that hold the same tables, columns and rows."""
        return _digest([(table.held, table.hidden) for table in self.tables.values()])

    @cached_property
    def role_digest(self) -> str:
        """Like `digest`, without the selection: equal for users with the same read rules."""
        return _digest([(table.readable, table.hidden) for table in self.tables.values()])


def bind_scope(contract: Contract, role: GrantedRole, user: str | None, only: str | None = None) -> Scope:
    """The scope of a user with any role, and with a selection as JSON. An anonymous user (None) never writes.

    Raises RoleNotUsable, and BadRequest for an invalid selection. Neither names anything that is hidden.
    """
    if role.is_built_in:
        rule = Rule(ALWAYS, NEVER if role.name == "reader" else ALWAYS, frozenset(), None)
        rules: Mapping[str, Rule] = dict.fromkeys(contract.tables, rule)
        reads_everything = True
    else:
        found = contract.rules_of(role)
        rules = found.rules
        reads_everything = found.outline.reads_everything
    own = {} if user is None else {"user": user}
    binder = _Binder(contract.tables)
    parameters = json.loads(role.parameters) | own
    readable: dict[str, RowFilter] = {}
    for name, rule in rules.items():
        readable[name] = binder.follow_parent(name, readable).narrowed(binder.clauses(rule.read, parameters, readable))
    held = readable
    if only is not None:
        held = {}
        for name, condition in _read_selection(only, contract.tables, rules).items():
            held[name] = binder.follow_parent(name, held, readable).narrowed(binder.clauses(condition, own, held))
    writable: dict[str, RowFilter] = {}
    for name in (name for name in contract.tables if name in rules):
        write = rules[name].write
        if user is None:
            writable[name] = RowFilter(name, ())
        elif write is None:
            writable[name] = binder.follow_parent(name, writable, readable)
        else:
            writable[name] = readable[name].narrowed(binder.clauses(write, parameters, readable))
    tables = {
        name: TableScope(
            readable[name], held[name], rows, rules[name].hidden, rules[name].changeable, rules[name].write is None
        )
        for name, rows in writable.items()
    }
    return Scope(contract, tables, reads_everything, binder.value_count)


def is_visible_reference(table: str, link: ForeignKey, visible: Mapping[str, Rule | TableScope]) -> bool:
    """Whether a role sees all columns at both ends of a reference. Following another one would reveal their values."""
    ends = ((table, link.columns), (link.table, link.target))
    return all(name in visible and visible[name].hidden.isdisjoint(columns) for name, columns in ends)


def check_granted_role(contract: Contract, role: GrantedRole) -> None:
    """Raise BadRequest if a role that is not built in cannot work, or if a parameter is missing or has the wrong
    type. The caller must have read access to the whole contract."""
    errors = ContractErrors(suggestions=1)
    rules = contract.roles.get(role.name)
    if role.rules is not None:
        rules = read_role(json.loads(role.rules), contract.tables, "/role", errors)
    if rules is None:
        raise BadRequest(f"role: expected one of {', '.join([*BUILT_IN_ROLES, *contract.roles])}, got {role.name!r}")
    given = json.loads(role.parameters)
    for name in sorted(given.keys() - rules.parameters):
        errors.add_unknown(join("/parameters", name), name, rules.parameters, f"a parameter of the role {role.name}")
    for name in sorted(rules.parameters - given.keys()):
        errors.add(
            join("/parameters", name), f"the role {role.name} needs this parameter; an empty list grants no rows"
        )
    for name in sorted(rules.parameters & given.keys()):
        problems = [parameter_problem(term, given[name]) for term in rules.terms if name in term_parameters(term)]
        if problems[0] is not None and all(problems):
            errors.add(join("/parameters", name), problems[0])
    _raise_as_bad_request(errors)


def _raise_as_bad_request(errors: ContractErrors) -> None:
    try:
        errors.raise_if_any()
    except ContractInvalid as invalid:
        first = invalid.errors[0]
        raise BadRequest(f"{first.pointer}: {first.message}", invalid.errors) from None


class _Binder:
    """Turns conditions into filters."""

    def __init__(self, tables: Mapping[str, Table]) -> None:
        self._tables = tables
        self.value_count = 0

    def follow_parent(
        self, name: str, filters: Mapping[str, RowFilter], wider: Mapping[str, RowFilter] | None = None
    ) -> RowFilter:
        """The rows of a table that are in `wider`, and whose parent row is in `filters` if they have one."""
        rows = RowFilter(name, ((),)) if wider is None else wider[name]
        table = self._tables[name]
        if table.parent is None:
            return rows
        parents = filters[table.parent]
        if parents.is_everything or (wider is not None and parents == wider[table.parent]):
            return rows
        link = table.foreign_keys[0]
        return rows.narrowed([[RefersTo(link.columns, link.target, parents)]])

    def clauses(
        self, condition: Condition, parameters: Parameters, filters: Mapping[str, RowFilter]
    ) -> list[list[Test]]:
        """While `filters` lacks the condition's own table, `$readable` on that table makes a subtree."""
        clauses: list[list[Test]] = []
        for clause in condition:
            clauses.append([])
            for term in clause:
                link = term.reference
                self._count(term.value, parameters if link is None else None)
                test: Test
                if link is None:
                    test = compare(term.column, term.value, parameters)
                else:
                    test = RefersTo(link.columns, link.target, filters.get(link.table))
                clauses[-1].append(test)
        return clauses

    def _count(self, value: Any, parameters: Parameters | None) -> None:
        """Count the values of a term before they are converted, because repeated and invalid ones take time too. With
        `parameters` of None, texts are constants."""
        for item in value.values() if isinstance(value, dict) else value if isinstance(value, list) else [value]:
            if parameters is not None and (name := parameter_name(item)) is not None:
                self._count(parameters.get(name) or None, None)
                continue
            self.value_count += 1 + (len(item) // VALUE_CHARACTERS if isinstance(item, str) else 0)
            if self.value_count > MAX_VALUES:
                raise RoleNotUsable(f"its conditions have more than {MAX_VALUES:,} values; use shorter parameters")


def _read_selection(only: str, tables: Mapping[str, Table], rules: Mapping[str, Rule]) -> dict[str, Condition]:
    """The condition of each visible table, after those of the tables that it depends on. Raises BadRequest."""
    if len(only.encode("utf-8", "replace")) > MAX_SELECTION_BYTES:
        raise BadRequest(f"only: has more than {MAX_SELECTION_BYTES:,} bytes; select by a property that groups rows")
    try:
        selection = parse(only)
    except InvalidValue as problem:
        raise BadRequest(f"only: {problem}") from None
    if not isinstance(selection, dict):
        raise BadRequest('only: must be an object with a condition for each table, such as {"wall": {"storey": "S1"}}')
    if len(tables) > MAX_TABLES:
        raise BadRequest(f"only: {TOO_MANY_TABLES}")
    errors = ContractErrors(suggestions=1)
    conditions = dict.fromkeys(rules, ALWAYS)
    names = [name for name in rules if not is_updates_table(name)]
    for name, condition in selection.items():
        where = join("/only", name)
        if name not in names:
            errors.add_unknown(where, name, names, "a table or a nested list")
        elif tables[name].singleton:
            errors.add(where, "a singleton is always loaded")
        else:
            links = [link for link in tables[name].foreign_keys if is_visible_reference(name, link, rules)]
            conditions[name] = ConditionReader(tables[name], links, errors, rules[name].hidden).read(condition, where)
    order = dependency_order(conditions, tables, "/only", errors)
    _raise_as_bad_request(errors)
    return {name: conditions[name] for name in order}


def _digest(tables: list[tuple[RowFilter, frozenset[str]]]) -> str:
    parts: list[Any] = [(rows.digest, sorted(hidden)) for rows, hidden in tables]
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:32]
