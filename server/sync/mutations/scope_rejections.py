"""Step 3 of the write check: a rejection names only rows of the push, no hidden property, and no count (SPEC P32)."""

from __future__ import annotations

from collections.abc import Iterable

from ...common.errors import Rejected
from ...common.model import ValidationError
from ...schema.roles.scope import Scope
from ..wire_format import encode_key
from .row_checks import WrongLength
from .scope_rows import RowName

HIDDEN_RULE = "the row would break a rule of the contract that involves data hidden from your role"
STILL_REFERRED_TO = "another row still refers to a row that this mutation deletes or changes"


def without_hidden(rejected: Rejected, scope: Scope, named: Iterable[RowName]) -> Rejected:
    """Rewrite a rejection of the checks that follow step 2. By then, all changed rows are in the scope."""
    if rejected.code == "reference":
        return Rejected("reference", STILL_REFERRED_TO)
    if isinstance(rejected, WrongLength):
        return rejected.without_count() if rejected.table in scope.tables else Rejected("invalid", HIDDEN_RULE)
    if rejected.code not in ("invalid", "cycle") or not rejected.errors:
        return rejected
    tables = {error.table for error in rejected.errors}
    rows = {(table, repr(encode_key(key))) for table, key in named if table in tables}
    errors: list[ValidationError] = []
    for error in rejected.errors:
        key = error.key if (error.table, repr(error.key)) in rows else None
        if rejected.code == "cycle" or _is_about_visible_cell(error, scope):
            shown = ValidationError(error.message, error.table, key, error.pointer)
        else:
            shown = ValidationError(HIDDEN_RULE, error.table, key)
        if shown not in errors:
            errors.append(shown)
    first = errors[0]
    row = first.table if first.key is None else f"{first.table} {first.key}"
    return Rejected(rejected.code, ": ".join(filter(None, (row, first.pointer, first.message))), tuple(errors))


def _is_about_visible_cell(error: ValidationError, scope: Scope) -> bool:
    """An error about a whole object can quote its hidden values."""
    if error.table is None or not (hidden := scope.tables[error.table].hidden):
        return True
    columns = scope.contract.tables[error.table].columns
    visible = [column for name, column in columns.items() if name not in hidden]
    return any(f"{error.pointer}/".startswith(f"{column.pointer}/") for column in visible)
