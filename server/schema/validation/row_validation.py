"""Convert client values to stored values, and validate stored rows against the contract.

A row is valid if every cell is valid, nothing required is missing, and all conditions between properties hold. An
update that affects no such condition costs only as much as the cells it changes, however wide the table is.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any

from ...common.errors import Rejected
from ...common.model import Key, Row, ValidationError, Value
from ..canonical_json import InvalidValue
from ..contract_column import Column, describe_value
from ..contract_errors import Schema, join
from ..tables.row_trees import row_to_object
from ..tables.table_layout import CROSS_PROPERTY_KEYWORDS, ObjectLayout
from .json_schema import SchemaValidator

Test = Callable[[Value], bool]


class RowRules:
    """Stores and validates the rows of one table."""

    def __init__(
        self, table: str, key: tuple[str, ...], columns: Mapping[str, Column], root: ObjectLayout, document: Schema
    ) -> None:
        self._table = table
        self._key = key
        self._columns = columns
        self._root = root
        self._document = document
        self._converters = {name: _converter(column) for name, column in columns.items() if name not in key}
        checked = [column for column in columns.values() if column.path or column.schema]
        self._validators = {column.name: SchemaValidator(column.schema, document) for column in checked}
        tests = {name: _cell_test(column, self._validators.get(name)) for name, column in columns.items()}
        tests |= {name: _key_test(tests[name]) for name in key}
        self._conditions = [
            _ObjectConditions(group, document) for group in root.groups if group.schema.keys() & CROSS_PROPERTY_KEYWORDS
        ]
        self._required_columns = [found for found in _required_columns(root, None) if not self._accepts_null(found[0])]
        self._tests = {name: _or_null(test) for name, test in tests.items()}
        #: Columns that can be validated without the rest of the row.
        self._independent = {name: test for name, test in self._tests.items() if self._is_independent(name)}
        for name, leaves in self._required_columns:
            if leaves is None and name in self._independent:
                self._independent[name] = tests[name]

    def _accepts_null(self, name: str) -> bool:
        return self._columns[name].nullable and self._validators[name].is_valid(None)

    @cached_property
    def with_initial_value(self) -> frozenset[str]:
        """Required columns that have an initial value (`x-sql.initial`)."""
        always = [name for name, leaves in self._required_columns if leaves is None]
        return frozenset(name for name in always if self._columns[name].initial is not None)

    def store_key(self, key: Sequence[Any]) -> Key:
        """Convert the values of a key to stored values. Raises Rejected `invalid`."""
        if len(key) != len(self._key):
            text = (
                f"the key of {self._table} must have {len(self._key)} values ({', '.join(self._key)}), not {len(key)}"
            )
            raise self._rejected((ValidationError(text, self._table, _short_key(key)),))
        stored = []
        errors = []
        for name, value in zip(self._key, key, strict=True):
            try:
                stored.append(_key_value(self._columns[name], value))
            except InvalidValue as problem:
                errors.append(ValidationError(str(problem), self._table, _short_key(key), self._columns[name].pointer))
        if errors:
            raise self._rejected(tuple(errors))
        return tuple(stored)

    def store(self, key: Key, values: Mapping[str, Any]) -> Row:
        """Convert the values of some columns to stored values; a default becomes NULL. Checks only their types.

        Key columns in `values` must equal `key` and are left out. Raises Rejected `invalid` with all errors.
        """
        row: Row = {}
        try:
            for name, value in values.items():
                row[name] = self._converters[name](value)
        except (KeyError, InvalidValue):
            return self._store_slowly(key, values)
        return row

    def _store_slowly(self, key: Key, values: Mapping[str, Any]) -> Row:
        """Slow path after a failure: convert again and collect every error. Also handles key columns."""
        row: Row = {}
        errors = []
        for name, value in values.items():
            try:
                if name in self._converters:
                    row[name] = self._converters[name](value)
                elif name not in self._key:
                    raise InvalidValue(f"{self._table} has no column {name!r}")
                elif _key_value(self._columns[name], value) != key[self._key.index(name)]:
                    raise InvalidValue("an update cannot change the key; delete the row and insert it with the new key")
            except InvalidValue as problem:
                pointer = self._columns[name].pointer if name in self._columns else "/" + name.replace(".", "/")
                errors.append(ValidationError(str(problem), self._table, _short_key(key), pointer))
        if errors:
            raise self._rejected(tuple(errors))
        return row

    def _rejected(self, errors: tuple[ValidationError, ...]) -> Rejected:
        first = errors[0]
        where = f"{first.pointer}: " if first.pointer else ""
        return Rejected("invalid", f"{self._table} {first.key}: {where}{first.message}", errors)

    def columns_needed(self, changed: Collection[str]) -> Collection[str] | None:
        """The columns that `check` reads if these changed. None: all columns."""
        return changed if all(map(self._independent.__contains__, changed)) else None

    def check(self, row: Row, changed: Collection[str] | None) -> tuple[ValidationError, ...]:
        """Validate a stored row, including its key columns. `changed` lists the changed columns (None: all)."""
        if changed is None:
            return self._check_row(row)
        independent = self._independent
        get = row.get
        for name in changed:
            test = independent.get(name)
            if test is None:
                return self._check_row(row)
            if not test(get(name)):
                return self._check_columns(row, changed)
        return ()

    def check_cell(self, name: str, value: Value) -> tuple[ValidationError, ...]:
        """Validate the stored value of one column, ignoring the rest of the row."""
        return tuple(self._cell_errors(name, value, False))

    def _check_row(self, row: Row) -> tuple[ValidationError, ...]:
        tests = self._tests
        for name, value in row.items():
            if value is not None and not tests[name](value):
                return tuple(self._row_errors(row))
        for name, leaves in self._required_columns:
            if row.get(name) is None and (leaves is None or any(row.get(leaf) is not None for leaf in leaves)):
                return tuple(self._row_errors(row))
        if self._conditions:
            tree = self.to_object(row)
            if not all(conditions.is_valid(tree) for conditions in self._conditions):
                return tuple(self._row_errors(row))
        return ()

    def _check_columns(self, row: Row, changed: Collection[str]) -> tuple[ValidationError, ...]:
        if self.columns_needed(changed) is None:
            return self._check_row(row)
        return tuple(error for name in changed for error in self._cell_errors(name, row.get(name), None))

    def _row_errors(self, row: Row) -> Iterator[ValidationError]:
        has_invalid_cell = False
        for name in self._columns:
            leaves = next((leaves for needed, leaves in self._required_columns if needed == name), ())
            present = leaves is None or any(row.get(leaf) is not None for leaf in leaves)
            for error in self._cell_errors(name, row.get(name), present):
                has_invalid_cell = has_invalid_cell or row.get(name) is not None
                yield error
        if not has_invalid_cell:  # conditions between properties assume valid cells
            tree = self.to_object(row)
            for conditions in self._conditions:
                yield from conditions.errors(tree)

    def _cell_errors(self, name: str, value: Value, needed: bool | None) -> Iterator[ValidationError]:
        column = self._columns[name]
        if value is None:
            if needed or (needed is None and not self._independent[name](None)):
                yield ValidationError(
                    f"{column.path[-1] if column.path else name!r} is required", pointer=column.pointer
                )
            return
        if self._tests[name](value):
            return
        try:
            json_value = column.to_tree(_key_value(column, value) if name in self._key else value)
        except InvalidValue as problem:
            yield ValidationError(str(problem), pointer=column.pointer)
            return
        yield from self._validators[name].errors(json_value, column.pointer)

    def _is_independent(self, name: str) -> bool:
        """Whether no condition between properties and no optional object depends on this column."""
        path = self._columns[name].path
        above = [group for group in self._root.groups if path[: len(group.path)] == group.path]
        return not path or not any(group.sparse or group.schema.keys() & CROSS_PROPERTY_KEYWORDS for group in above)

    def to_object(self, row: Row) -> dict[str, Any]:
        """Convert a row to the JSON object that the contract describes, with defaults and without nested lists."""
        return row_to_object(self._root, row) or {}


class _ObjectConditions:
    """Conditions between the properties of one object."""

    def __init__(self, group: ObjectLayout, document: Schema) -> None:
        self._path = group.path
        self._validator = SchemaValidator(
            {name: group.schema[name] for name in group.schema if name in CROSS_PROPERTY_KEYWORDS}, document
        )

    def _find_object(self, tree: Any) -> Any:
        for step in self._path:
            tree = tree.get(step) if tree is not None else None
        return tree

    def is_valid(self, tree: Any) -> bool:
        found = self._find_object(tree)
        return found is None or self._validator.is_valid(found)

    def errors(self, tree: Any) -> Iterator[ValidationError]:
        found = self._find_object(tree)
        if found is not None:
            yield from self._validator.errors(found, join("", *self._path))


def _required_columns(
    group: ObjectLayout, leaves: tuple[str, ...] | None
) -> Iterator[tuple[str, tuple[str, ...] | None]]:
    """Yield the columns that must not be NULL: always (None), or only if one of the given sibling columns is not
    NULL."""
    if group.sparse:
        leaves = tuple(leaf.name for leaf in group.leaves)
    for member in group.members.values():
        if isinstance(member, ObjectLayout):
            yield from _required_columns(member, leaves)
        elif isinstance(member, Column) and member.required and member.default is None:
            yield member.name, leaves


def _converter(column: Column) -> Callable[[Any], Value]:
    """`Column.to_stored`, but with the default value stored as NULL."""
    default = column.default
    kind = type(column.default)
    stored = column.to_stored

    def convert(value: Any) -> Value:
        cell = stored(value)
        return None if cell == default and type(cell) is kind else cell

    return convert


def _cell_test(column: Column, validator: SchemaValidator | None) -> Test:
    """Return a test for a single cell. It rejects NULL."""
    if validator is None:
        return lambda value: value is not None
    is_valid = validator.is_valid
    if column.form == "plain" and column.type != "ANY":
        return lambda value: value is not None and is_valid(value)

    def test(value: Value) -> bool:
        try:
            return value is not None and is_valid(column.to_tree(value))
        except InvalidValue:
            return False

    return test


def _key_test(test: Test) -> Test:
    return lambda value: test(value) and not (isinstance(value, str) and "\0" in value)


def _or_null(test: Test) -> Test:
    return lambda value: value is None or test(value)


def _key_value(column: Column, value: Any) -> Value:
    if value is None:
        raise InvalidValue("a key cannot be null")
    stored = column.to_stored(value)
    if isinstance(stored, str) and "\0" in stored:
        raise InvalidValue("a key cannot contain the character U+0000")
    return stored


def _short_key(key: Sequence[Any]) -> list[Any]:
    return [value if isinstance(value, str) and len(value) <= 80 else _short(value) for value in key]


def _short(value: Any) -> Any:
    return value if isinstance(value, int | float) and abs(value) <= 2**53 else describe_value(value)
