"""Find the differences between two versions of a table, and the columns whose rows may have become invalid."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from ..canonical_json import canonical
from ..contract_column import Column
from ..contract_document import ANNOTATIONS
from ..contract_errors import Schema
from ..contract_table import Table
from ..tables.table_layout import CROSS_PROPERTY_KEYWORDS
from ..validation.json_schema import has_references


def altered_objects(old: Table, new: Table) -> Iterator[str]:
    """Describe objects that change between absent and present where a row stores nothing of them. That depends on what
    they require, and readers notice it if such an object has defaults."""
    was_sparse = {group.path: group.sparse for group in old.root.groups}
    for group in new.root.groups:
        changed = was_sparse.get(group.path, group.sparse) != group.sparse
        if changed and any(leaf.default is not None for leaf in group.leaves):
            now = "absent" if group.sparse else "present, with its defaults,"
            yield f"{new.name}: {'.'.join(group.path)} becomes {now} in rows that store nothing of it"


def columns_to_check(old: Table, new: Table) -> Collection[str] | None:
    """Return the columns whose existing values must be validated again. None: whole rows, because conditions between
    properties have changed.

    Any change except of annotations counts, even if it only relaxes a limit: checking costs less than being wrong.
    """
    before = {group.path: group for group in old.root.groups}
    for group in new.root.groups:
        earlier = before.get(group.path)
        if _differs({} if earlier is None else earlier.schema, group.schema, CROSS_PROPERTY_KEYWORDS):
            return None
        if earlier is not None and (earlier.sparse, earlier.needs_value) != (group.sparse, group.needs_value):
            return None
    found = [
        name for name, column in new.columns.items() if column.path and _is_stricter(old.columns.get(name), column)
    ]
    return found if new.tree is None or new.tree in (*found, old.tree) else [*found, new.tree]


def _is_stricter(old: Column | None, new: Column) -> bool:
    if old is None:
        return new.needs_value or new.initial is not None
    keywords = (old.schema.keys() | new.schema.keys()) - ANNOTATIONS
    return (new.needs_value and not old.needs_value) or _differs(old.schema, new.schema, keywords)


def _differs(old: Schema, new: Schema, keywords: Collection[str]) -> bool:
    """Whether these keywords have other values, or refer to schemas that may have changed. Compares canonical JSON,
    because 1 equals True in Python."""
    one, other = ({keyword: schema[keyword] for keyword in keywords if keyword in schema} for schema in (old, new))
    return has_references(other) or canonical(one) != canonical(other)
