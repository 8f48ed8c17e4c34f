"""Follow tables and columns from one contract to a later one (SPEC C11, C14).

A name identifies a table or property only within one contract. Each upgrade matches the names once, by name and by
`x-sql.renamedFrom`, and records the result in its commit. Everything else follows these records.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from ...common.model import ContractChange, NameChanges
from ...common.sql_syntax import quoted
from ..contract_column import Column
from ..contract_errors import ContractErrors, join
from ..contract_table import Table
from ..tables.table_layout import NestedList, ObjectLayout, updates_table

Tables = Mapping[str, Table]
#: The former names of tables, or of the members of an object, by their name.
FormerNames = Mapping[str, tuple[str, ...]]
#: Prefix of something that is dropped, while something else gets its name.
_DROPPED = "_old."
_PARENT = "_parent."


def match_names(*versions: Tables) -> NameChanges:
    """Match the names of the first contract with those of the last one, for an upgrade.

    The project skips the contracts in between. Their renames count, but what they drop is kept if a later one has it
    again. A contract that returns to a former name also counts as a rename, so that a contract can be rolled back.
    """
    old = versions[0]
    new = versions[-1]
    matcher = _Matcher(old, new)
    for trail in _follow([_top_level_names(tables) for tables in versions]):
        matcher.match([_Version(versions[at], versions[at][name]) for at, name in trail])
    columns = {
        name: _differences(found, _stored_names(old[name]), _stored_names(new[matcher.tables[name]]))
        for name, found in matcher.columns.items()
    }
    return NameChanges(_differences(matcher.tables, old, new), {name: each for name, each in columns.items() if each})


def follow_changes(old: Tables, changes: Sequence[ContractChange], returning_to: str | None = None) -> NameChanges:
    """Combine the recorded changes that followed a contract.

    `returning_to` is the hash of the last contract. If it is given, a return to an earlier contract also brings back
    what was dropped since, so that a rollback can restore its values.
    """
    tables: dict[str, str | None] = {name: name for name in old}
    columns: dict[str, dict[str, str | None]] = {
        name: {each: each for each in _stored_names(old[name])} for name in old
    }
    earlier: dict[str | None, NameChanges] = {}
    for at, change in enumerate(changes):
        earlier[change.former] = NameChanges(tables, columns)
        columns = {
            name: {one: now and table and change.names.column(table, now) for one, now in columns[name].items()}
            for name, table in tables.items()
        }
        tables = {name: now and change.names.table(now) for name, now in tables.items()}
        reached = changes[at + 1].former if at + 1 < len(changes) else returning_to
        if returning_to is not None and (then := earlier.get(reached)) is not None:
            dropped = {name for name, now in tables.items() if now is None}
            tables = _revived(tables, then.tables)
            for name in old:
                if tables[name] == then.tables[name]:
                    columns[name] = (
                        then.columns[name] if name in dropped else _revived(columns[name], then.columns[name])
                    )
    return NameChanges(tables, columns)


def _revived(now: Mapping[str, str | None], then: Mapping[str, str | None]) -> dict[str, str | None]:
    taken = set(now.values())
    return {name: later or (None if then[name] in taken else then[name]) for name, later in now.items()}


def _stored_names(table: Table) -> list[str]:
    return [*table.columns, *(".".join(group.path) for group in table.root.groups[1:])]


def _differences(found: Mapping[str, str], old: Iterable[str], new: Iterable[str]) -> dict[str, str | None]:
    return {name: found.get(name) for name in (*old, *new) if found.get(name) != name}


class _Version(NamedTuple):
    """A table in one contract."""

    tables: Tables
    table: Table


class _Matcher:
    """Collects the later names of the tables and columns that are kept."""

    def __init__(self, old: Tables, new: Tables) -> None:
        self._old = old
        self._new = new
        self.tables: dict[str, str] = {}
        self.columns: dict[str, dict[str, str]] = {}

    def match(self, versions: Sequence[_Version]) -> None:
        old = versions[0].table
        new = versions[-1].table
        above = self.columns[old.parent] if old.parent else {}
        hidden = {name: name for name, each in old.columns.items() if not each.path and not name.startswith(_PARENT)}
        hidden |= {_PARENT + before: _PARENT + after for before, after in above.items()}
        names = {before: after for before, after in hidden.items() if before in old.columns and after in new.columns}
        self.tables[old.name] = new.name
        self.columns[old.name] = names
        lists = list(_match_members([(each.tables, each.table.root) for each in versions], names))
        for nested in lists:  # they need all names of this table
            self.match(nested)
        for column in old.properties:
            if column.shared_text and column.name in names and new.columns[names[column.name]].shared_text:
                before = _Version(self._old, self._old[updates_table(old.name, column.name)])
                self.match([before, _Version(self._new, self._new[updates_table(new.name, names[column.name])])])


def _match_members(groups: Sequence[tuple[Tables, ObjectLayout]], names: dict[str, str]) -> Iterator[list[_Version]]:
    """Add the columns and objects of a row to `names`, and yield the versions of its nested lists."""
    for trail in _follow([_member_names(group, tables) for tables, group in groups]):
        members = [(groups[at][0], groups[at][1].members[name]) for at, name in trail]
        match members[0][1], members[-1][1]:
            case NestedList(), NestedList():
                yield [_Version(tables, tables[each.table]) for tables, each in members if isinstance(each, NestedList)]
            case ObjectLayout() as one, ObjectLayout() as other:
                names[".".join(one.path)] = ".".join(other.path)
                objects = [(tables, each) for tables, each in members if isinstance(each, ObjectLayout)]
                yield from _match_members(objects, names)
            case Column() as one, Column() as other:
                names[one.name] = other.name


def _follow(versions: Sequence[FormerNames]) -> list[list[tuple[int, str]]]:
    """For each name of the first version that reaches the last one, the versions that have it, and its names there."""
    trails = {name: [(0, name)] for name in versions[0]}
    #: What an earlier version has and the previous one lacks.
    absent: FormerNames = {}
    for at, new in enumerate(versions[1:], 1):
        old = versions[at - 1]
        pairs = dict(_pairs(old, new))
        matched = set(pairs.values())
        pairs |= _pairs(absent, {name: former for name, former in new.items() if name not in matched})
        absent = {name: former for name, former in {**absent, **old}.items() if name not in pairs and name not in new}
        trails = {
            pairs.get(name, name): [*trail, (at, pairs[name])] if name in pairs else trail
            for name, trail in trails.items()
            if name in pairs or name in absent
        }
    return [trail for trail in trails.values() if trail[-1][0] == len(versions) - 1]


class Renames:
    """The tables and columns of an earlier contract under their later names.

    `tables` and `columns` have only what the later contract keeps; `columns` is by earlier table name. `earlier` has
    the kept tables by their later names and with these names inside, so that they can be compared with the later ones.
    `stored` is `columns` plus temporary names for dropped columns whose names are needed.
    """

    def __init__(self, old: Tables, new: Tables, names: NameChanges) -> None:
        self._old = old
        self.tables = {name: after for name in old if (after := names.table(name)) is not None}
        self.columns: dict[str, dict[str, str]] = {}
        self.stored: dict[str, dict[str, str]] = {}
        for name, after in self.tables.items():
            kept = {each: now for each in _stored_names(old[name]) if (now := names.column(name, each)) is not None}
            needed = {column.lower() for column in new[after].columns}  # SQLite ignores case
            self.columns[name] = kept
            self.stored[name] = {each: _DROPPED + each for each in old[name].columns if each.lower() in needed} | kept
        self.earlier = {after: self._renamed(old[name]) for name, after in self.tables.items()}

    def is_moved(self, table: str) -> bool:
        """Whether an earlier table or one of its columns gets another name."""
        return self.tables[table] != table or any(one != other for one, other in self.stored[table].items())

    def steps(self) -> Iterator[str]:
        """Statements that rename the stored tables and columns. They run after tables are dropped."""
        for one, other in _renaming_order(self.tables, self.tables):
            yield f"ALTER TABLE {quoted(one)} RENAME TO {quoted(other)}"
        for before, after in self.tables.items():
            for one, other in _renaming_order(self.stored[before], self._old[before].columns):
                yield f"ALTER TABLE {quoted(after)} RENAME COLUMN {quoted(one)} TO {quoted(other)}"

    def _renamed(self, table: Table) -> Table:
        names = self.stored[table.name]

        def renamed(columns: tuple[str, ...], mapping: Mapping[str, str] = names) -> tuple[str, ...]:
            return tuple(mapping.get(name, name) for name in columns)

        def path(old: tuple[str, ...]) -> tuple[str, ...]:
            name = ".".join(old)
            return tuple(names[name].split(".")) if name in self.columns[table.name] else old

        def column(old: Column) -> Column:
            return replace(old, name=names.get(old.name, old.name), path=path(old.path))

        def group(old: ObjectLayout) -> ObjectLayout:
            members = {name: member(each) for name, each in old.members.items()}
            return replace(old, path=path(old.path), members=members)

        def member(old: Column | ObjectLayout | NestedList) -> Column | ObjectLayout | NestedList:
            return group(old) if isinstance(old, ObjectLayout) else column(old) if isinstance(old, Column) else old

        columns = {each.name: each for each in map(column, table.columns.values())}
        return replace(
            table, name=self.tables.get(table.name, table.name), key=renamed(table.key), columns=columns,
            root=group(table.root), tree=None if table.tree is None else names.get(table.tree, table.tree),
            foreign_keys=tuple(
                link._replace(
                    columns=renamed(link.columns), table=self.tables.get(link.table, _DROPPED + link.table),
                    target=renamed(link.target, self.stored.get(link.table, {})),
                )
                for link in table.foreign_keys
            ),
            indexes=tuple(index._replace(columns=renamed(index.columns)) for index in table.indexes),
            lists=tuple(limit._replace(table=self.tables.get(limit.table, limit.table)) for limit in table.lists),
        )  # fmt: skip


def _renaming_order(names: Mapping[str, str], existing: Collection[str]) -> list[tuple[str, str]]:
    """The renames of existing names, by way of temporary ones if a new name is still in use."""
    moves = [(one, other) for one, other in names.items() if one != other and one in existing]
    in_use = {name.lower() for name in existing}  # SQLite ignores case
    if all(other.lower() not in in_use for _, other in moves):
        return moves
    return [*((one, f"_new.{other}") for one, other in moves), *((f"_new.{other}", other) for _, other in moves)]


def check_former_names(tables: Tables, errors: ContractErrors) -> None:
    """Report former names that are still in use or that two neighbours claim."""
    _check(_top_level_names(tables), "/properties", errors)
    for table in tables.values():
        for group in table.root.groups:
            _check(_member_names(group, tables), join(group.location, "properties"), errors)


def _check(names: FormerNames, location: str, errors: ContractErrors) -> None:
    claimed: dict[str, str] = {}
    for name, former in names.items():
        where = join(location, name, "x-sql", "renamedFrom")
        for each in former:
            if each in names:
                errors.add(
                    where,
                    f"{each!r} still exists; rename first, then reuse the name and remove `renamedFrom`",
                )
            elif claimed.setdefault(each, name) != name:
                errors.add(where, f"{claimed[each]!r} was renamed from {each!r} already")


def _top_level_names(tables: Tables) -> FormerNames:
    return {table.name: table.former_names for table in tables.values() if table.parent is None}


def _member_names(group: ObjectLayout, tables: Tables) -> FormerNames:
    return {
        name: tables[member.table].former_names if isinstance(member, NestedList) else member.former_names
        for name, member in group.members.items()
    }


def _pairs(old: FormerNames, new: FormerNames) -> Iterator[tuple[str, str]]:
    """Yield the names of what both contracts have, before and after."""
    yield from ((name, name) for name in old if name in new)
    unmatched = {name: former for name, former in old.items() if name not in new}
    for name, former in new.items():
        if name not in old:
            back = (each for each in unmatched if name in unmatched[each])
            before = next((each for each in former if each in unmatched), next(back, None))
            if before is not None:
                del unmatched[before]
                yield before, name
