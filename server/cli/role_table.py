"""Describes roles for people: in lists of members and links, and as a table of what a role sees and writes."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any

from ..common.names import CUSTOM_ROLE
from ..schema.contract import Contract
from ..schema.contract_table import Table
from ..schema.roles.conditions import ALWAYS, NEVER, Condition, Term
from ..schema.roles.role_rules import RoleRules, Rule
from ..schema.tables.table_layout import is_updates_table

COLUMNS = ("Table", "Reads", "Hidden", "Writes", "May change")
NOTHING = "-"
WITH_PARENT = "with their row"


def role_summary(rules: RoleRules) -> str:
    """Such as `reads a part, writes; parameters: layers`."""
    reads = "reads everything" if rules.outline.reads_everything else "reads a part" if rules.rules else "reads nothing"
    parameters = f"; parameters: {', '.join(sorted(rules.parameters))}" if rules.parameters else ""
    return f"{reads}, {'writes' if rules.outline.writes else 'does not write'}{parameters}"


def role_rows(contract: Contract, rules: RoleRules) -> Iterator[tuple[str, ...]]:
    """A row of `COLUMNS` for each table and nested list."""
    for name, table in contract.tables.items():
        if is_updates_table(name):
            continue
        rule = rules.rules.get(name)
        if rule is None:
            yield name, NOTHING, "the whole table", NOTHING, NOTHING
            continue
        reads = _rows(rule.read)
        if table.parent is not None:
            reads = WITH_PARENT if rule.read == ALWAYS else f"{WITH_PARENT}, if {reads}"
        yield name, reads, ", ".join(sorted(rule.hidden)) or NOTHING, *_writes(table, rule, rules)


def _writes(table: Table, rule: Rule, rules: RoleRules) -> tuple[str, str]:
    if rule.write == NEVER or (rule.write is None and rule.changeable == frozenset()):
        return NOTHING, NOTHING
    rows = WITH_PARENT if rule.write is None else "what it reads" if rule.write == ALWAYS else _rows(rule.write)
    if rule.changeable is None:
        return rows, "all visible properties" if table.singleton else "all visible properties; insert, delete"
    lists = [
        ".".join(nested.path)
        for nested in table.root.lists
        if (inner := rules.rules.get(nested.table)) is not None and inner.write is None and inner.changeable is None
    ]
    return rows, ", ".join(sorted([*rule.changeable - rule.hidden, *lists])) or NOTHING


def _rows(condition: Condition) -> str:
    if condition == ALWAYS:
        return "all rows"
    clauses = [" and ".join(map(_term, clause)) for clause in condition]
    return " or ".join(f"({each})" if len(clauses) > 1 and " and " in each else each for each in clauses)


def _term(term: Term) -> str:
    name = term.column.name
    value = term.value
    if term.reference is not None:
        return f"{name} is readable"
    if isinstance(value, dict):
        limits = (("min", ">="), ("max", "<="))
        return " and ".join(f"{name} {sign} {_value(value[side])}" for side, sign in limits if side in value)
    if isinstance(value, list):
        return f"{name} in [{', '.join(map(_value, value))}]"
    return f"{name} = {_value(value)}"


def _value(value: Any) -> str:
    if isinstance(value, str) and value.startswith("$"):
        return _json(value[1:]) if value.startswith("$$") else value
    return _json(value)


def _json(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def granted_text(grant: Mapping[str, Any]) -> str:
    """The role of a member or a link, with its parameters: `contractor layers=["L3"]`."""
    name = grant["role"] if isinstance(grant["role"], str) else CUSTOM_ROLE
    return " ".join([name, *(f"{key}={_json(value)}" for key, value in grant["parameters"].items())])
