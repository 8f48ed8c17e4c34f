"""Finds rules in `x-access` that are valid, but look misspelled, will reject edits or load slowly."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import closing
from difflib import get_close_matches

import apsw
from apsw.ext import query_info

from ...common.model import ValidationError
from ...common.sql_syntax import quoted
from ..contract import Contract
from ..contract_errors import join
from ..contract_table import Table
from ..tables.table_ddl import create_steps
from ..tables.table_layout import CROSS_PROPERTY_KEYWORDS
from .conditions import READABLE, Term, term_parameters
from .role_rules import Rule

WRITES = (apsw.SQLITE_INSERT, apsw.SQLITE_UPDATE, apsw.SQLITE_DELETE)


def role_warnings(contract: Contract) -> list[ValidationError]:
    """The warnings for all roles of a contract, each with the pointer of its rule."""
    warnings = list(_misspelled_keyword(contract))
    with closing(apsw.Connection(":memory:")) as tables:
        for step in create_steps(contract) if contract.triggers and contract.roles else ():
            tables.execute(step)
        for name, role in contract.roles.items():
            warnings += [each for term in role.terms for each in _misspelled_values(term)]
            if not role.outline.reads_everything:
                warnings += _assets_without_index(contract, role.rules)
            warnings += _RoleReview(contract, name, role.rules, tables).warnings()
    return list(dict.fromkeys(warnings))


class _RoleReview:
    """`tables`: an empty database of the contract, if it has stored triggers."""

    def __init__(self, contract: Contract, role: str, rules: Mapping[str, Rule], tables: apsw.Connection) -> None:
        self._contract = contract
        self._role = role
        self._rules = rules
        self._tables = tables

    def warnings(self) -> Iterator[ValidationError]:
        written = self._contract.document["x-access"][self._role]
        for name, rule in self._rules.items():
            table = self._contract.tables[name]
            yield from self._missing_indexes(table, rule)
            if not self._can_write(name):
                continue
            messages = [*self._triggers(table, rule), *_conditions_on_hidden(table, rule)]
            if rule.changeable is None and not table.singleton:
                messages += [*_initial_values(table, rule), *self._blocked_deletes(table, rule)]
            where = join("/x-access", self._role, *([name] if name in written else []))
            yield from (ValidationError(message, pointer=where) for message in messages)

    def _can_write(self, name: str) -> bool:
        rule = self._rules.get(name)
        if rule is None or rule.changeable == frozenset():
            return False
        return bool(rule.write) if rule.write is not None else self._can_write(self._contract.tables[name].parent or "")

    def _missing_indexes(self, table: Table, rule: Rule) -> Iterator[ValidationError]:
        """The items of a nested list are found through their parent row."""
        indexed = {table.key[0], *(index.columns[0] for index in table.indexes)}
        for clause in rule.read if table.parent is None else ():
            names = [term.column.name for term in clause]
            if names and indexed.isdisjoint(names):
                advice = f'if the table is large, add "x-sql": {{"index": true}} to {" or ".join(names)}'
                message = f"no index finds these rows, so each load reads all of {table.name}; {advice}"
                yield ValidationError(message, pointer=clause[0].pointer)

    def _blocked_deletes(self, table: Table, rule: Rule) -> Iterator[str]:
        obstacles = [f"it has a value in {name}" for name in sorted(rule.hidden)]
        for other in self._contract.tables.values():
            links = [link for link in other.foreign_keys if link.table == table.name]
            if links and not self._can_write(other.name):
                obstacles.append(f"a row of {other.name} {'belongs' if other.parent == table.name else 'refers'} to it")
        if obstacles:
            yield f"the role cannot delete a row of {table.name} while {', or '.join(obstacles)}"

    def _triggers(self, table: Table, rule: Rule) -> Iterator[str]:
        """SQLite reports what the triggers of a statement write while it compiles the statement."""
        if not self._contract.triggers:
            return
        name = quoted(table.name)
        columns = (table.columns.keys() if rule.changeable is None else rule.changeable) - rule.hidden - {*table.key}
        statements = [f"UPDATE {name} SET {', '.join(f'{quoted(each)}=NULL' for each in columns)}"] if columns else []
        if rule.changeable is None and not table.singleton:
            statements += [f"INSERT INTO {name} DEFAULT VALUES", f"DELETE FROM {name}"]
        for statement in statements:
            try:
                actions = query_info(self._tables, statement, actions=True).actions or []
            except apsw.SQLError as problem:
                yield f"cannot check what the stored triggers of {table.name} write: {problem}"
                continue
            for action in actions:
                if action.trigger_or_view is None or action.action not in WRITES:
                    continue
                column = action.column_name if action.action == apsw.SQLITE_UPDATE else None
                if not self._can_change(action.table_name or "", column):
                    target = ".".join(filter(None, (action.table_name, column)))
                    effect = "which the role cannot change; edits that fire it are rejected"
                    yield f"the stored trigger {action.trigger_or_view} writes {target}, {effect}"

    def _can_change(self, table: str, column: str | None) -> bool:
        """`column`: None for inserts and deletes."""
        if not self._can_write(table):
            return False
        rule = self._rules[table]
        return column not in rule.hidden and (rule.changeable is None or column in rule.changeable)


def _misspelled_keyword(contract: Contract) -> Iterator[ValidationError]:
    """Any keyword that begins with `x-` is valid, so a typo would silently leave the contract without roles."""
    for keyword in contract.document if "x-access" not in contract.document else ():
        if get_close_matches(keyword.lower(), ["x-access"], cutoff=0.8):
            yield ValidationError(f"`{keyword}` is ignored; did you mean `x-access`?", pointer=join("", keyword))


def _misspelled_values(term: Term) -> Iterator[ValidationError]:
    """A misspelled `$readable` or `$user` is a valid parameter or text, which matches no row."""
    for name in sorted(term_parameters(term) - {"user"}):
        is_user = name.lower().replace("_", "") in ("user", "userid")
        if is_user or get_close_matches(name.lower(), ["readable"], cutoff=0.85):
            meant = "$user" if is_user else READABLE
            message = f"`${name}` is a parameter that each grant must set; did you mean `{meant}`?"
            yield ValidationError(message, pointer=term.pointer)
    if term.value == "readable":
        yield ValidationError(f"this matches the text 'readable'; did you mean `{READABLE}`?", pointer=term.pointer)


def _assets_without_index(contract: Contract, rules: Mapping[str, Rule]) -> Iterator[ValidationError]:
    """A role that hides something gets an asset only after a search for a row that refers to it."""
    for name, rule in rules.items():
        table = contract.tables[name]
        for column in () if table.singleton else contract.asset_columns.get(name, ()):
            if column.name not in rule.hidden and not table.can_look_up(column):
                index = '"x-sql": {"index": true}'
                is_json = column.form == "json"
                advice = f"give each file a property or list item with {index}" if is_json else f"add {index}"
                effect = f"so a role that hides something reads all of {name} to get a file"
                message = f"no index finds the assets in {column.name}, {effect}; if the table is large, {advice}"
                yield ValidationError(message, pointer=column.location)


def _initial_values(table: Table, rule: Rule) -> Iterator[str]:
    for name in sorted(rule.hidden & (table.rules.with_initial_value | table.stored_defaults.keys())):
        effect = f"so new rows of {table.name} that get it are rejected"
        yield f"{name} is hidden but has an initial value, {effect}; use a `default` on a property that cannot be null"


def _conditions_on_hidden(table: Table, rule: Rule) -> Iterator[str]:
    for group in table.root.groups:
        hidden = [leaf.name for leaf in group.leaves if leaf.name in rule.hidden]
        if hidden and (keywords := sorted(group.schema.keys() & CROSS_PROPERTY_KEYWORDS)):
            yield f"if `{keywords[0]}` of {table.name} depends on {' or '.join(hidden)}, rejections can reveal it"
