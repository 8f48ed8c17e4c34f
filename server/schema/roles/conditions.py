"""The conditions of roles and selections: which rows of a table they name.

    true, false                     all rows, none
    {"layer": "L3", "done": false}  a clause: all its terms must hold
    [{...}, {...}]                  one clause must hold

The value of a term is a constant, a list, `{"min", "max"}`, `$user`, a parameter of the grant such as `$layers`, or
`$readable`. A text that begins with `$$` is a constant that begins with `$`. Conditions contain no SQL, so they cannot
fail or run long.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Any, NamedTuple

from ...common.json_values import SAFE_INTEGER
from ...common.model import Value
from ..canonical_json import InvalidValue
from ..contract_column import Column
from ..contract_errors import ContractErrors, join
from ..contract_table import ForeignKey, Table
from .row_filter import InRange, OneOf

READABLE = "$readable"
MAX_CLAUSES = 16
MAX_TERMS = 16
Parameters = Mapping[str, Any]
#: Only one spelling of each number, because "042" is another user than "42".
is_integer_id = re.compile("0|-?[1-9][0-9]{0,18}").fullmatch


class Term(NamedTuple):
    """What a condition asks of one property. `reference` is set for `$readable`."""

    column: Column
    value: Any
    pointer: str
    reference: ForeignKey | None = None


Clause = tuple[Term, ...]
Condition = tuple[Clause, ...]
ALWAYS: Condition = ((),)
NEVER: Condition = ()


class ConditionReader:
    """Reads the conditions on one table. It follows only the given `references`, and treats `hidden` columns as if
    they did not exist."""

    def __init__(
        self, table: Table, references: Collection[ForeignKey], errors: ContractErrors, hidden: Collection[str] = ()
    ) -> None:
        self._table = table
        self._references = references
        self._errors = errors
        self._columns = {column.name: column for column in table.properties if column.name not in hidden}

    def read(self, condition: Any, pointer: str) -> Condition:
        """An invalid condition adds errors, and matches nothing."""
        if isinstance(condition, bool):
            return ALWAYS if condition else NEVER
        if isinstance(condition, dict):
            clauses = [self._clause(condition, pointer)]
        elif isinstance(condition, list) and len(condition) <= MAX_CLAUSES:
            clauses = [self._clause(clause, join(pointer, index)) for index, clause in enumerate(condition)]
        else:
            self._errors.add(pointer, f"must be true, false, an object, or a list of at most {MAX_CLAUSES} objects")
            return NEVER
        valid = tuple([clause for clause in clauses if clause is not None])
        return ALWAYS if () in valid else valid

    def _clause(self, clause: Any, pointer: str) -> Clause | None:
        if not isinstance(clause, dict) or len(clause) > MAX_TERMS:
            self._errors.add(pointer, f"must be an object with at most {MAX_TERMS} properties and their values")
            return None
        terms = [self._term(name, value, join(pointer, name)) for name, value in clause.items()]
        return None if None in terms else tuple([term for term in terms if term is not None])

    def _term(self, name: str, value: Any, pointer: str) -> Term | None:
        column = self._columns.get(name)
        if column is None:
            self._errors.add_unknown(pointer, name, self._columns, f"a property of {self._table.name}")
            return None
        try:
            if value == READABLE:
                return Term(column, value, pointer, self._reference(name))
            self._check_comparable(column)
            compare(column, value, {})
        except InvalidValue as problem:
            self._errors.add(pointer, str(problem))
            return None
        return Term(column, value, pointer)

    def _reference(self, name: str) -> ForeignKey:
        links = [link for link in self._references if name in link.columns]
        if len(links) != 1:
            raise InvalidValue(f"{READABLE} needs a property that belongs to exactly one reference")
        return links[0]

    def _check_comparable(self, column: Column) -> None:
        if column.form in ("json", "base64") or column.shared_text:
            raise InvalidValue("conditions cannot compare JSON values, bytes or shared texts")
        if column.default is not None and column.name in self._table.in_optional_objects:
            raise InvalidValue("its default applies only while its optional object exists; use another property")


def compare(column: Column, value: Any, parameters: Parameters | None) -> OneOf | InRange:
    """The test for a term. Parameters that are missing or have the wrong type match nothing. With `parameters` of None,
    texts are constants, as they are in the value of a parameter. Raises InvalidValue for invalid constants."""
    if parameters is not None and (name := parameter_name(value)) is not None:
        try:
            return _compare_parameter(column, _parameter(column, name, parameters))
        except InvalidValue:
            return OneOf(column.name, frozenset())
    if isinstance(value, dict):
        return _range(column, value, parameters)
    cells: set[Value] = set()
    for item in value if isinstance(value, list) else [value]:
        if parameters is not None and parameter_name(item) is not None:
            test = compare(column, item, parameters)
            cells |= test.values if isinstance(test, OneOf) else set()
        else:
            cell = _constant(column, item, parameters is not None)
            if cell is not None or column.default is None:
                cells.add(cell)
            if cell is not None and cell == column.default:
                cells.add(None)
    return OneOf(column.name, frozenset(cells))


def _parameter(column: Column, name: str, parameters: Parameters) -> Any:
    """The id of a user is a text, which a numeric property holds as a number."""
    value = parameters.get(name, [])
    is_number = name == "user" and isinstance(value, str) and is_integer_id(value)
    if is_number and column.form == "plain" and column.type != "TEXT":
        if column.type == "INTEGER" or ("string" not in column.kinds and abs(int(value)) <= SAFE_INTEGER):
            return int(value)
    return value


def _compare_parameter(column: Column, value: Any) -> OneOf | InRange:
    """A login easily writes null for "none", which must not grant all rows without a value."""
    if value is None or (isinstance(value, list) and None in value):
        raise InvalidValue("a parameter cannot be null; for no rows, use an empty list")
    return compare(column, value, None)


def _range(column: Column, limits: Mapping[str, Any], parameters: Parameters | None) -> OneOf | InRange:
    if not limits or not limits.keys() <= {"min", "max"}:
        raise InvalidValue('a range must have "min", "max" or both, and nothing else')
    cells: dict[str, Any] = {}
    for side, limit in limits.items():
        if parameters is None or (name := parameter_name(limit)) is None:
            cells[side] = _limit(column, limit, parameters is not None)
            continue
        try:
            cells[side] = _limit(column, _parameter(column, name, parameters), False)
        except InvalidValue:
            return OneOf(column.name, frozenset())
    if len({isinstance(cell, str) for cell in cells.values()}) > 1:
        return OneOf(column.name, frozenset())
    test = InRange(column.name, cells.get("min"), cells.get("max"), False)
    return test._replace(or_null=test.holds(column.default))


def _limit(column: Column, value: Any, is_escaped: bool) -> Value:
    """An area on the screen rarely ends at whole numbers, so the limits of an integer can have a fraction."""
    if value is None or isinstance(value, bool):
        raise InvalidValue("the limits of a range must be numbers or strings")
    return value if type(value) is float and column.type == "INTEGER" else _constant(column, value, is_escaped)


def _constant(column: Column, value: Any, is_escaped: bool) -> Value:
    if isinstance(value, dict | list):
        raise InvalidValue("a list can contain only strings, numbers, booleans and null")
    if is_escaped and isinstance(value, str) and value.startswith("$$"):
        value = value[1:]
    return column.to_stored(value)


def parameter_name(value: Any) -> str | None:
    """`layers` for `$layers`; None for a constant. Raises InvalidValue."""
    if not isinstance(value, str) or not value.startswith("$") or value.startswith("$$"):
        return None
    if value == READABLE:
        raise InvalidValue(f"{READABLE} must be the whole value; for alternatives, use a list of objects")
    if not value[1:].isidentifier():
        raise InvalidValue(f"{value!r} is not the name of a parameter; for a text that begins with $, write $$")
    return value[1:]


def term_parameters(term: Term) -> set[str]:
    """The parameters that a term uses, including `user`."""
    if term.reference is not None:
        return set()
    value = term.value
    values = value.values() if isinstance(value, dict) else value if isinstance(value, list) else [value]
    return {name for value in values if (name := parameter_name(value)) is not None}


def parameter_problem(term: Term, value: Any) -> str | None:
    """Why a term cannot use this value of one of its parameters, or None if it can."""
    try:
        if isinstance(term.value, dict):
            # An empty list is the usual way to grant no rows.
            if value != []:
                _limit(term.column, value, False)
        else:
            _compare_parameter(term.column, value)
    except InvalidValue as problem:
        return str(problem)
    return None
