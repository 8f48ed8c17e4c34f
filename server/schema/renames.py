"""Match the tables and columns of two contracts, including those renamed with `x-sql.renamedFrom` (SPEC C300)."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from ..sql_syntax import quoted
from .contract_column import Column
from .contract_errors import ContractErrors, join
from .contract_table import Table
from .table_layout import NestedList, ObjectLayout, updates_table

Tables = Mapping[str, Table]
#: The former names of tables, or of the members of an object, by their name.
FormerNames = Mapping[str, tuple[str, ...]]


class Renames:
    """What the tables and columns of an earlier contract are called in a later one.

    A contract that returns to a former name also counts as a rename, so that a contract can be rolled back. `columns`
    is by earlier table name. Neither mapping has what the later contract dropped. `earlier` has the earlier tables by
    their later names and with these names inside, so that they can be compared with the later ones.
    """

    def __init__(self, old: Tables, new: Tables) -> None:
        self._old = old
        self._new = new
        self.tables: dict[str, str] = {}
        self.columns: dict[str, dict[str, str]] = {}
        for before, after in _pairs(_top_level_names(old), _top_level_names(new)):
            self._match(old[before], new[after])
        moved = any(one != other for names in (self.tables, *self.columns.values()) for one, other in names.items())
        self.earlier = {table.name: table for table in map(self._renamed, old.values())} if moved else old

    def earlier_name(self, table: str) -> str:
        """The earlier name of a table."""
        return next((before for before, after in self.tables.items() if after == table), table)

    def steps(self) -> Iterator[str]:
        """Statements that rename the stored tables and columns."""
        for before, after in self.tables.items():
            between = f"_new.{after}" if before != after and before.lower() == after.lower() else after
            for one, other in ((before, between), (between, after)):  # SQLite ignores case
                if one != other:
                    yield f"ALTER TABLE {quoted(one)} RENAME TO {quoted(other)}"
            for one, other in self.columns[before].items():
                if one != other and one in self._old[before].columns:
                    yield f"ALTER TABLE {quoted(after)} RENAME COLUMN {quoted(one)} TO {quoted(other)}"

    def _match(self, old: Table, new: Table) -> None:
        above = self.columns[old.parent] if old.parent else {}
        names = {f"_parent.{before}": f"_parent.{after}" for before, after in above.items()}
        self.tables[old.name] = new.name
        self.columns[old.name] = names
        for one, other in list(self._match_members(old.root, new.root, names)):  # they need all names of this table
            self._match(self._old[one.table], self._new[other.table])
        for column in old.properties:
            if column.shared_text and column.name in names and new.columns[names[column.name]].shared_text:
                updates = self._old[updates_table(old.name, column.name)]
                self._match(updates, self._new[updates_table(new.name, names[column.name])])

    def _match_members(
        self, old: ObjectLayout, new: ObjectLayout, names: dict[str, str]
    ) -> Iterator[tuple[NestedList, NestedList]]:
        """Add the columns and objects of a row to `names`, and yield its nested lists."""
        for before, after in _pairs(_member_names(old, self._old), _member_names(new, self._new)):
            match old.members[before], new.members[after]:
                case NestedList() as one, NestedList() as other:
                    yield one, other
                case ObjectLayout() as one, ObjectLayout() as other:
                    names[".".join(one.path)] = ".".join(other.path)
                    yield from self._match_members(one, other, names)
                case Column() as one, Column() as other:
                    names[one.name] = other.name

    def _renamed(self, table: Table) -> Table:
        names = self.columns.get(table.name, {})

        def renamed(columns: tuple[str, ...], mapping: Mapping[str, str] = names) -> tuple[str, ...]:
            return tuple(mapping.get(name, name) for name in columns)

        def path(old: tuple[str, ...]) -> tuple[str, ...]:
            name = ".".join(old)
            return tuple(names[name].split(".")) if name in names else old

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
                    columns=renamed(link.columns), table=self.tables.get(link.table, link.table),
                    target=renamed(link.target, self.columns.get(link.table, {})),
                )
                for link in table.foreign_keys
            ),
            indexes=tuple(index._replace(columns=renamed(index.columns)) for index in table.indexes),
            lists=tuple(limit._replace(table=self.tables.get(limit.table, limit.table)) for limit in table.lists),
        )  # fmt: skip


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
                errors.add(where, f"{each!r} still exists; a renamed property or table replaces the former one")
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
