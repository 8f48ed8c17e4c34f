"""Finds the roles that allow more in an older contract, for projects that could not be upgraded."""

from __future__ import annotations

from ..contract import Contract
from .conditions import NEVER, Clause, Condition
from .role_rules import Rule


def looser_roles(old: Contract, new: Contract) -> list[str]:
    """The roles of `old` that may read or write something that they cannot in `new`. In doubt, a role counts: for
    example, if a table that it reads was renamed."""
    return [
        name
        for name, role in old.roles.items()
        if name not in new.roles
        or any(
            _is_looser(table, rule, new.roles[name].rules.get(table), old, new) for table, rule in role.rules.items()
        )
    ]


def _is_looser(table: str, before: Rule, after: Rule | None, old: Contract, new: Contract) -> bool:
    if after is None or not _implies(before.read, after.read):
        return True
    visible = old.tables[table].columns.keys() - before.hidden
    may_be_renamed = visible - new.tables[table].columns.keys()
    if after.hidden & visible or (may_be_renamed and after.hidden - before.hidden):
        return True
    if before.write == NEVER or before.changeable == frozenset():
        return False
    if after.changeable is not None and (before.changeable is None or not before.changeable <= after.changeable):
        return True
    if before.write is None or after.write is None:
        return before.write is not after.write
    return not _implies(before.write, after.write)


def _implies(narrow: Condition, wide: Condition) -> bool:
    return all(any(_terms(other) <= _terms(clause) for other in wide) for clause in narrow)


def _terms(clause: Clause) -> set[tuple[str, str]]:
    return {(term.column.name, repr(term.value)) for term in clause}
