"""Reads and checks the roles in `x-access`. A rule that cannot work is an error with its place in the contract."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from graphlib import CycleError, TopologicalSorter
from typing import Any, NamedTuple

from ...common.names import RESERVED_ROLES, is_role_name
from ..contract_errors import ContractErrors, join
from ..contract_table import ROWID, Table
from ..tables.table_layout import is_updates_table
from .conditions import ALWAYS, NEVER, READABLE, Condition, ConditionReader, Term, term_parameters

MAX_ROLES = 100
#: Terms in all conditions of a role.
MAX_ROLE_TERMS = 1000
#: Tables in a chain of nested lists and `$readable`.
MAX_CHAIN = 16
#: Tables of a project with roles or selections. Requests bind a scope on the event loop, table by table.
MAX_TABLES = 500
TOO_MANY_TABLES = f"roles and selections work with at most {MAX_TABLES} tables, counting nested lists and shared texts"
#: Estimated memory of a rule, and of each column that it names.
RULE_BYTES = 500
NAME_BYTES = 64
RULE_KEYWORDS = ("read", "write", "hide", "change")


class Rule(NamedTuple):
    """What a role may do in one table. For a nested list, `read` holds in addition to that of the parent row.

    `write`: which of the readable rows it may write; None: those whose parent row it may write. `hidden`: columns.
    `changeable`: it may only update these columns; None: it may also insert and delete.
    """

    read: Condition
    write: Condition | None
    hidden: frozenset[str]
    changeable: frozenset[str] | None

    @property
    def memory_bytes(self) -> int:
        return RULE_BYTES + NAME_BYTES * (len(self.hidden) + len(self.changeable or ()))


class RoleOutline(NamedTuple):
    """Enough of a role to decide which actions it allows."""

    reads_everything: bool
    writes: bool


@dataclass(frozen=True, eq=False)
class RoleRules:
    """`rules`: those of the tables that the role sees, each after the tables that it depends on."""

    rules: Mapping[str, Rule]
    outline: RoleOutline

    @cached_property
    def parameters(self) -> frozenset[str]:
        """The names of the parameters that a grant of this role should have."""
        return frozenset(name for term in self.terms for name in term_parameters(term)) - {"user"}

    @property
    def terms(self) -> Iterator[Term]:
        return _terms(each for rule in self.rules.values() for each in (rule.read, rule.write or NEVER))


def read_roles(roles: Any, tables: Mapping[str, Table], errors: ContractErrors) -> dict[str, RoleRules]:
    """Read the value of `x-access`."""
    if not isinstance(roles, dict) or len(roles) > MAX_ROLES:
        errors.add("/x-access", f"must be an object with at most {MAX_ROLES} roles by name")
        return {}
    for name in roles:
        if name in RESERVED_ROLES:
            errors.add(join("/x-access", name), f"{', '.join(RESERVED_ROLES)} are reserved; choose another name")
        elif not is_role_name(name):
            errors.add(join("/x-access", name), "the name of a role must have 1 to 64 letters, digits, - and _")
    return {name: read_role(role, tables, join("/x-access", name), errors) for name, role in roles.items()}


def read_role(role: Any, tables: Mapping[str, Table], pointer: str, errors: ContractErrors) -> RoleRules:
    if len(tables) > MAX_TABLES:
        errors.add(pointer, TOO_MANY_TABLES)
        return RoleRules({}, RoleOutline(reads_everything=False, writes=False))
    if not isinstance(role, dict) or not all(isinstance(rule, dict) for rule in role.values()):
        errors.add(pointer, 'a role must be an object with a rule for each table, such as {"*": {"read": true}}')
        role = {}
    rules = _RoleReader(role, tables, pointer, errors).read()
    order = dependency_order({name: rule.read for name, rule in rules.items()}, tables, pointer, errors)
    _check_size([each for rule in rules.values() for each in (rule.read, rule.write or NEVER)], pointer, errors)
    is_whole = len(rules) == len(tables) and all(rule.read == ALWAYS and not rule.hidden for rule in rules.values())
    outline = RoleOutline(is_whole, any(rule.write for rule in rules.values()))
    return RoleRules({name: rules[name] for name in order}, outline)


class _RoleReader:
    """The paths of `hide` and `change` are kept with the name of their table, as in `wall.style.color`. Nested lists
    and shared texts have such names, so a path covers them like columns."""

    def __init__(self, role: Mapping[str, Any], tables: Mapping[str, Table], pointer: str, errors: ContractErrors):
        self._role = role
        self._tables = tables
        self._pointer = pointer
        self._errors = errors
        self._rules: dict[str, Rule] = {}
        #: With their pointers.
        self._hidden: dict[str, str] = {}
        #: By table; None for all paths.
        self._changeable: dict[str, set[str] | None] = {}

    def read(self) -> dict[str, Rule]:
        self._check_names()
        for table in self._tables.values():
            if (rule := self._rule(table)) is not None:
                self._rules[table.name] = rule
            elif self._role.get(table.name, {}).keys() - {"read"} or self._role.get(table.name, {}).get("read"):
                self._report_unreadable(table)
        for name, rule in self._rules.items():
            self._check_rule(self._tables[name], rule)
        return self._rules

    def _report_unreadable(self, table: Table) -> None:
        where = join(self._pointer, table.name)
        if self._errors.has_errors_below(where):  # an invalid `read` is the cause, and is reported already
            return
        advice = (
            "add `read`" if table.parent is None else f"it needs `read` for {table.parent}, without hiding this list"
        )
        self._errors.add(where, f"has no effect: the role cannot read this table; {advice}")

    def _check_names(self) -> None:
        names = {name for name in self._tables if not is_updates_table(name)}
        for name, rule in self._role.items():
            where = join(self._pointer, name)
            if name != "*" and name not in names:
                self._errors.add_unknown(where, name, names, "a table or a nested list")
            for keyword in rule.keys() - RULE_KEYWORDS:
                self._errors.add_unknown(join(where, keyword), keyword, RULE_KEYWORDS, "a part of a rule")
            if name == "*" and (rule.keys() & {"hide", "change"} or any(type(x) is not bool for x in rule.values())):
                self._errors.add(
                    where, "the rule for all other tables can only set `read` and `write` to true or false"
                )

    def _rule(self, table: Table) -> Rule | None:
        """None if the table is hidden."""
        if table.parent is not None and (table.parent not in self._rules or _covered(table.name, self._hidden)):
            return None
        source = table.name if table.name in self._role or table.parent is not None else "*"
        given = self._role.get(source, {})
        where = join(self._pointer, source)
        conditions = ConditionReader(table, table.foreign_keys, self._errors)
        write = conditions.read(given.get("write", False), join(where, "write"))
        if "read" in given:
            read = conditions.read(given["read"], join(where, "read"))
        else:
            read = write if table.parent is None else ALWAYS
        if not read:
            return None
        if table.singleton and read != ALWAYS:
            self._errors.add(join(where, "read"), "must be true or false, because a singleton always exists")
        self._hidden |= self._paths(table, given, "hide")
        hidden = frozenset(each.name for each in table.properties if _covered(_path(table, each.name), self._hidden))
        if "change" in given and not write:
            self._errors.add(join(where, "change"), "add `write`, which says in which rows these may be changed")
        paths = set(self._paths(table, given, "change")) if "change" in given else None
        follows_parent = table.parent is not None and "write" not in given
        if follows_parent:
            paths = self._inherited_paths(table)
        self._changeable[table.name] = paths if write or follows_parent else set()
        if paths is None:
            return Rule(read, None if follows_parent else write, hidden, None)
        changeable = frozenset(name for name in table.columns if _covered(_path(table, name), paths))
        return Rule(read, None if follows_parent else write, hidden, changeable)

    def _inherited_paths(self, table: Table) -> set[str] | None:
        assert table.parent is not None
        paths = self._changeable[table.parent]
        return None if paths is None or _covered(table.name, paths) else paths

    def _paths(self, table: Table, rule: Mapping[str, Any], keyword: str) -> dict[str, str]:
        where = join(self._pointer, table.name, keyword)
        names = rule.get(keyword, [])
        if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
            self._errors.add(where, "must be a list of properties")
            return {}
        known = set(self._known_paths(table)) if names else set()
        for index, name in enumerate(names):
            if name not in known:
                self._errors.add_unknown(join(where, index), name, known, f"a property of {table.name}")
        return {_path(table, name): join(where, index) for index, name in enumerate(names) if name in known}

    def _known_paths(self, table: Table) -> Iterator[str]:
        yield from (column.name for column in table.properties)
        yield from (".".join(group.path) for group in table.root.groups[1:])
        for nested in table.root.lists:
            name = ".".join(nested.path)
            yield name
            yield from (f"{name}.{inner}" for inner in self._known_paths(self._tables[nested.table]))

    def _check_rule(self, table: Table, rule: Rule) -> None:
        writes = self._changeable[table.name] != set() and rule.changeable != frozenset()
        terms = [term for clause in (*rule.read, *(rule.write or NEVER)) for term in clause]
        for term in terms:
            if term.reference is not None and term.reference.table not in self._rules:
                self._errors.add(term.pointer, f"never holds, because the role cannot read {term.reference.table}")
            elif writes and term.reference is not None:
                for name in self._rules[term.reference.table].hidden.intersection(term.reference.target):
                    why = f"{term.reference.table}.{name} is hidden, so a role that writes here cannot follow it"
                    self._errors.add(term.pointer, why)
        tested = {name for term in terms for name in (term.reference.columns if term.reference else [term.column.name])}
        for name in rule.hidden:
            where = next(self._hidden[path] for path in _prefixes(_path(table, name)) if path in self._hidden)
            if name in (*table.key, table.order, table.tree):
                self._errors.add(where, f"{name} cannot be hidden: it is the key, the order or the tree of the table")
            elif writes and name in tested:
                self._errors.add(where, f"{name} cannot be hidden from a role that writes here: a condition names it")
            elif writes and rule.changeable is None and _is_required(table, name):
                advice = "give it a default, or limit the role with `change`"
                self._errors.add(where, f"{name} is required, so the role could not add rows without it; {advice}")
        if table.key == (ROWID,) and len(rule.hidden) == len(table.properties):
            self._errors.add(join(self._pointer, table.name, "hide"), "hides every property; hide the table instead")
        for path in self._changeable[table.name] or ():
            if table.name in self._role and "change" in self._role[table.name] and _covered(path, self._hidden):
                self._errors.add(join(self._pointer, table.name, "change"), f"{path} is hidden from the role")


def _is_required(table: Table, name: str) -> bool:
    """Whether a new row needs a value. It does not if the whole of an optional object can be left out."""
    column = table.columns[name]
    return column.needs_value and column.initial is None and name not in table.in_optional_objects


def _path(table: Table, column: str) -> str:
    return f"{table.name}.{column}"


def _prefixes(path: str) -> Iterator[str]:
    while path:
        yield path
        path = path.rpartition(".")[0]


def _covered(path: str, paths: Mapping[str, str] | set[str]) -> bool:
    return bool(paths) and any(prefix in paths for prefix in _prefixes(path))


def dependency_order(
    conditions: Mapping[str, Condition], tables: Mapping[str, Table], pointer: str, errors: ContractErrors
) -> list[str]:
    """Order tables so that each comes after its parent and after the tables to which `$readable` refers."""
    needs: dict[str, set[str]] = {}
    for name, condition in conditions.items():
        links = {term.reference for term in _terms([condition]) if term.reference is not None}
        if sum(link.table == name for link in links) > 1:
            errors.add(join(pointer, name), f"{READABLE} can follow only one reference from a table to itself")
        others = {link.table for link in links} | {tables[name].parent}
        needs[name] = {other for other in conditions.keys() & others if other is not None and other != name}
    try:
        order = list(TopologicalSorter(needs).static_order())
    except CycleError as cycle:
        errors.add(pointer, f"{READABLE} leads in a circle through the tables {', '.join(cycle.args[1][1:])}")
        return []
    depths: dict[str, int] = {}
    for name in order:
        depths[name] = 1 + max([depths[needed] for needed in needs[name]], default=0)
    if max(depths.values(), default=0) > MAX_CHAIN:
        errors.add(pointer, f"{READABLE} and nested lists lead through more than {MAX_CHAIN} tables")
    return order


def _terms(conditions: Iterable[Condition]) -> Iterator[Term]:
    return (term for condition in conditions for clause in condition for term in clause)


def _check_size(conditions: Iterable[Condition], pointer: str, errors: ContractErrors) -> None:
    if (count := sum(1 for _ in _terms(conditions))) > MAX_ROLE_TERMS:
        errors.add(pointer, f"the conditions have {count:,} terms; the limit is {MAX_ROLE_TERMS:,}")
