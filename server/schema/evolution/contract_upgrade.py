"""Plan the upgrade of a project from one contract to the next: the SQL statements, and the data that may be lost.

The statements run with foreign keys off, identically on every node and in every browser (sync/log/schema_steps.py).
Afterwards the caller must validate the rows of the tables in `to_check` against the new contract, including references.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from ...common.model import Change, NameChanges
from ...common.sql_syntax import quoted
from ..contract import Contract
from ..contract_table import Table
from ..tables.stored_triggers import trigger_changes
from ..tables.table_ddl import column_text, create_index, create_table, create_view, reference_text
from .renames import Renames, match_names
from .table_changes import altered_objects, columns_to_check
from .table_rebuild import can_rebuild, rebuild, upgraded_values
from .upgrade_losses import Loss, losses, lost_updates


@dataclass(frozen=True)
class Upgrade:
    """An upgrade plan, without steps if the tables stay the same. `changes` inserts the rows of new singleton tables.

    `to_check` maps tables to the columns whose rows must be validated again (None: all). `reasons` and `losses` are
    what the user must confirm; `losses` only if the project has such values.
    """

    steps: list[str] = field(default_factory=list)
    reasons: list[str] = field(default_factory=list)
    to_check: Mapping[str, Collection[str] | None] = field(default_factory=dict)
    changes: list[Change] = field(default_factory=list)
    losses: tuple[Loss, ...] = ()


def plan(old: Contract, new: Contract, names: NameChanges | None = None) -> Upgrade:
    """Plan the upgrade between two contracts. Without `names`, the new one directly follows the old one."""
    if names is None:
        if old.hash == new.hash:
            return Upgrade()
        names = match_names(old.tables, new.tables)
    renames = Renames(old.tables, new.tables, names)
    earlier = renames.earlier
    former = {after: before for before, after in renames.tables.items()}
    plans = [
        _TablePlan(old.tables[former[name]], earlier[name], table, renames.is_moved(former[name]))
        for name, table in new.tables.items()
        if name in earlier
    ]
    dropped = [table for name, table in old.tables.items() if name not in renames.tables]
    added = [table for name, table in new.tables.items() if name not in earlier]
    reasons = [reason for each in plans for reason in altered_objects(each.old, each.new)]
    to_check = {each.new.name: each.to_check for each in plans if each.to_check is None or each.to_check}
    created = [*added, *(each.new for each in plans if each.recreated)]
    changes = [Change("i", table.name, (1,), dict(table.stored_defaults), None) for table in created if table.singleton]
    steps = _steps(dropped, added, plans, renames)
    triggers, new_triggers = trigger_changes(old.triggers, new.triggers, bool(steps))
    steps = [*(f"DROP TRIGGER {quoted(name)}" for name in triggers), *steps, *new_triggers]
    kept = {each.stored.name: each.new for each in plans if not each.recreated}
    lost: list[Loss] = []
    for name, table in old.tables.items():
        if name in old.shared_texts:
            after = new.shared_texts[kept[name].name][1] if name in kept else None
            lost += lost_updates(table, old.shared_texts[name][1], after)
        else:
            lost += losses(table, kept.get(name), renames.columns.get(name, {}))
    return Upgrade(steps, reasons, to_check, changes, tuple(lost))


def summary(old: Contract, new: Contract, changes: NameChanges) -> Iterator[str]:
    """Describe, for people, which tables and properties are removed, renamed, converted and added."""
    renames = Renames(old.tables, new.tables, changes)
    for name, table in old.tables.items():
        if name in old.shared_texts:
            continue
        if name not in renames.tables:
            yield f"remove table {name}"
            continue
        after = new.tables[renames.tables[name]]
        names = renames.columns[name]
        if after.name != name:
            yield f"rename table {name} to {after.name}"
        for column in table.properties:
            if (now := after.columns.get(names.get(column.name, ""))) is None:
                yield f"remove {name}.{column.name}"
                continue
            if now.name != column.name:
                yield f"rename {name}.{column.name} to {now.name}"
            if not column.has_same_type(now):
                yield f"convert {after.name}.{now.name} from {column.type_name} to {now.type_name}"
        yield from (f"add {after.name}.{each.name}" for each in after.properties if each.name not in names.values())
    kept = {*renames.tables.values(), *new.shared_texts}
    yield from (f"add table {name}" for name in new.tables if name not in kept)


class EarlierTable(NamedTuple):
    """How to read the rows of an earlier table as an upgrade would convert them: its name and key columns, and SQL
    expressions for the present columns outside the key. `times`: new columns that get the current time; a row that
    still exists keeps its own."""

    name: str
    key: tuple[str, ...]
    values: Mapping[str, str]
    times: tuple[str, ...] = ()


def earlier_tables(old: Contract, new: Contract, changes: NameChanges) -> dict[str, EarlierTable | None]:
    """The tables of an earlier contract by their present names. None: its key has changed."""
    renames = Renames(old.tables, new.tables, changes)
    found: dict[str, EarlierTable | None] = {}
    for before, name in renames.tables.items():
        stored = old.tables[before]
        table = new.tables[name]
        names = {after: one for one, after in renames.columns[before].items()}
        is_same = renames.earlier[name].key == table.key and stored.singleton == table.singleton
        values = upgraded_values(stored, table, names)
        values = {column: value for column, value in values.items() if column not in table.key}
        times = tuple(each.name for each in table.properties if each.has_time_default and each.name not in names)
        found[name] = EarlierTable(before, stored.key, values, times) if is_same else None
    return found


class _TablePlan:
    """How one existing table is upgraded: unchanged, altered, rebuilt, or dropped and recreated. `stored` is the old
    table; `old` is the same after renaming it and its columns."""

    def __init__(self, stored: Table, old: Table, new: Table, is_moved: bool) -> None:
        self.stored = stored
        self.old = old
        self.new = new
        self.recreated = not can_rebuild(old, new)
        self.added = [column for name, column in new.columns.items() if name not in old.columns]
        self.removed = [name for name in old.columns if name not in new.columns]
        # SQLite can add a reference of a single new column without rebuilding the table.
        self._new_foreign_keys = [
            link for link in new.foreign_keys if len(link.columns) == 1 and link.columns[0] not in old.columns
        ]
        self.rebuilt = not self.recreated and self._must_rebuild()
        kept_indexes = [] if self.recreated or self.rebuilt else old.indexes
        self.dropped_indexes = [index for index in kept_indexes if index not in new.indexes]
        self.created_indexes = [index for index in new.indexes if index not in kept_indexes]
        self.to_check = () if self.recreated else columns_to_check(old, new)
        shape = self.recreated or self.rebuilt or bool(self.added or self.removed)
        self.recreates_view = shape or is_moved or create_view(stored) != create_view(new)

    def _must_rebuild(self) -> bool:
        old = self.old
        new = self.new
        kept = [link for link in new.foreign_keys if link not in self._new_foreign_keys]
        removed = set(old.foreign_keys) - set(kept)
        constrained = {name for link in old.foreign_keys for name in link.columns} | set(old.key)
        same = [(column, new.columns[name]) for name, column in old.columns.items() if name in new.columns]
        altered = [column.name for _, column in same] + [column.name for column in self.added]
        return bool(
            altered != list(new.columns)  # ADD COLUMN appends at the end
            or (old.key, old.autoincrement) != (new.key, new.autoincrement)
            or any(not (one.has_same_type(other) and one.has_same_default(other)) for one, other in same)
            or any(repr(one.initial) != repr(other.initial) for one, other in same)
            or any(column.has_time_default for column in self.added)
            or removed
            or set(kept) - set(old.foreign_keys)
            or constrained & set(self.removed)
        )

    def alter(self) -> list[str]:
        """Statements for the table itself. They run after old indexes are dropped and before new ones are created."""
        name = quoted(self.new.name)
        if self.recreated:
            return [f"DROP TABLE {name}", create_table(self.new)]
        if self.rebuilt:
            return rebuild(self.old, self.new)
        links = {link.columns[0]: link for link in self._new_foreign_keys}
        steps = [f"ALTER TABLE {name} DROP COLUMN {quoted(column)}" for column in self.removed]
        for column in self.added:
            refers = reference_text(links[column.name]) if column.name in links else ""
            steps.append(f"ALTER TABLE {name} ADD COLUMN {column_text(self.new, column)}{refers}")
        return steps


def _steps(dropped: list[Table], added: list[Table], plans: list[_TablePlan], renames: Renames) -> list[str]:
    """Drop before creating, so that names can be reused. Views are dropped first and created last. A table is dropped
    before the tables it refers to."""
    trigger_changes = [each for each in plans if each.recreates_view]
    indexes = [(table, index) for table in added for index in table.indexes]
    indexes += [(each.new, index) for each in plans for index in each.created_indexes]
    return [
        *(
            f"DROP VIEW {quoted(table.name + '_full')}"
            for table in [*dropped, *(each.stored for each in trigger_changes)]
        ),
        *(f"DROP INDEX {quoted(index.name)}" for each in plans for index in each.dropped_indexes),
        *(f"DROP TABLE {quoted(table.name)}" for table in reversed(dropped)),
        *renames.steps(),
        *(create_table(table) for table in added),
        *(step for each in plans for step in each.alter()),
        *(create_index(table, index) for table, index in indexes),
        *(create_view(table) for table in [*added, *(each.new for each in trigger_changes)]),
    ]
