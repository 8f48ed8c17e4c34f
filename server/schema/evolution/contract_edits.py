"""Edits of a contract document that reach beyond one table or column: renames, and the types of references.

The functions change the document in place. Parsing it afterwards finds what they cannot repair.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ..contract_errors import Schema

#: The options of a table that name its columns, directly or in the `columns` of their entries.
_COLUMN_OPTIONS = "key primary order tree unique index references constraintNames fulltext spatial".split()
_TYPE_KEYWORDS = ("type", "contentEncoding")


def rename_table(document: Schema, old: str, new: str) -> None:
    _rename_member(document, old, new)
    for part in document["properties"].values():
        for options in _options(part):
            for link in entries(options, "references"):
                if link["table"] == old:
                    link["table"] = new
        for options in _column_references(part):
            link = options["references"]
            if link == old:
                options["references"] = new
            elif isinstance(link, dict) and link["table"] == old:
                link["table"] = new


def rename_column(document: Schema, table: str, old: str, new: str) -> None:
    part = document["properties"][table]
    if old == "id" and not any("key" in options for options in _options(part)):
        part.setdefault("x-sql", {})["key"] = old
    _rename_member(part["items"], old, new)
    for options in _options(part):
        options |= {word: _renamed(options[word], old, new) for word in _COLUMN_OPTIONS if word in options}
    for other in document["properties"].values():
        links = [link for options in _options(other) for link in entries(options, "references")]
        for link in [*links, *(options["references"] for options in _column_references(other))]:
            if isinstance(link, dict) and link["table"] == table:
                link |= {word: _renamed(link[word], old, new) for word in ("target", "column") if word in link}


def release_name(group: Schema, name: str) -> None:
    """Remove a name from the former names of an object's members, so that a new member can have it."""
    for member in group["properties"].values():
        for options in _options(member):
            former = [each for each in entries(options, "renamedFrom") if each != name]
            set_option(options, "renamedFrom", former)


def align_reference_types(document: Schema) -> None:
    """Give referring columns the type of their targets."""
    parts = document["properties"]
    pairs = [
        (_columns(parts[link["table"]]).get(target), _columns(part).get(column))
        for part in parts.values()
        for link in entries(part.get("x-sql", {}), "references")
        for column, target in zip(entries(link, "columns"), entries(link, "target"), strict=False)
    ]
    # A target may itself refer to another column. The bound ends the search if two targets of a column disagree.
    for _ in parts:
        if not [column for target, column in pairs if _copy_type(target, column)]:
            break


def entries(options: Schema, word: str) -> list[Any]:
    """The value of an option that is one entry or a list of them."""
    value = options.get(word, [])
    return value if isinstance(value, list) else [value]


def set_option(options: Schema, word: str, value: Any) -> None:
    """Set an option, or remove it if the value is empty."""
    if value:
        options[word] = value
    else:
        options.pop(word, None)


def _rename_member(group: Schema, old: str, new: str) -> None:
    """Rename a table or a column in its place. Exports use the new name too."""
    release_name(group, new)
    options = group["properties"][old].setdefault("x-sql", {})
    options["renamedFrom"] = [*entries(options, "renamedFrom"), old]
    options.pop("name", None)
    group["properties"] = {new if name == old else name: member for name, member in group["properties"].items()}
    if "required" in group:
        group["required"] = _renamed(group["required"], old, new)


def _renamed(value: Any, old: str, new: str) -> Any:
    if isinstance(value, list):
        return [_renamed(each, old, new) for each in value]
    if isinstance(value, dict):
        return {**value, "columns": _renamed(value["columns"], old, new)}
    return new if value == old else value


def _options(part: Schema | bool) -> list[Schema]:
    """The options of a table can be on the list and on its items."""
    schemas = (part, part.get("items")) if isinstance(part, dict) else ()
    return [each["x-sql"] for each in schemas if isinstance(each, dict) and "x-sql" in each]


def _columns(part: Schema) -> Schema:
    columns: Schema = part.get("items", {}).get("properties", {})
    return columns


def _column_references(part: Schema) -> Iterator[Schema]:
    """The options of the columns that declare a reference themselves."""
    return (options for column in _columns(part).values() for options in _options(column) if "references" in options)


def _copy_type(source: Schema | None, column: Schema | None) -> bool:
    """Returns whether the column was stored in another way than the source."""
    if source is None or column is None or _storage(source) == _storage(column):
        return False
    for word in _TYPE_KEYWORDS:
        set_option(column, word, source.get(word))
    set_option(column.setdefault("x-sql", {}), "any", source.get("x-sql", {}).get("any"))
    return True


def _storage(column: Schema) -> tuple[Any, ...]:
    """Columns of several types are all stored as ANY."""
    return tuple(map(column.get, _TYPE_KEYWORDS)) if isinstance(column.get("type"), str) else ()
