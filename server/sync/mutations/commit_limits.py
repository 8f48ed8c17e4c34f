"""Checks that changes can be stored in a commit: finite numbers and a limited size (SPEC M11, M15)."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from ...common.errors import Rejected
from ...common.model import Change, ValidationError
from ..wire_format import encode_key

#: Maximum size of one commit as JSON, including old values (browsers reject a longer one), and the estimated overhead
#: per row and per value.
MAX_BYTES = 64 << 20
OVERHEAD_BYTES = 24
#: Texts of this length and more are encoded to measure them: a control character takes six characters in JSON.
LONG_TEXT = 1_000


def check_commit_limits(changes: Sequence[Change]) -> int:
    """Reject changes that a commit cannot hold, and turn -0.0 into 0.0. Returns their approximate size.

    Rejects infinities, which SQL can produce but JSON cannot express, and mutations that are too large, including their
    cascades.
    """
    size = 0
    for change in changes:
        size += OVERHEAD_BYTES
        for part in change.key:
            size += _json_length(part) if type(part) is str or type(part) is bytes else 0
        for column, value in (*(change.new or {}).items(), *(change.old or {}).items()):
            size += OVERHEAD_BYTES + len(column)
            if type(value) is not float:
                size += _json_length(value) if type(value) is str or type(value) is bytes else 0
            elif value == 0.0:
                for cells in (change.new, change.old):
                    if cells is not None and cells.get(column) == 0.0 and type(cells[column]) is float:
                        cells[column] = 0.0
            elif value - value != 0.0:
                error = ValidationError(
                    "is not a finite number", change.table, encode_key(change.key), "/" + column.replace(".", "/")
                )
                raise Rejected("invalid", f"{change.table}: {column}: is not a finite number", (error,))
    if size > MAX_BYTES:
        raise too_large()
    return size


def too_large() -> Rejected:
    return Rejected(
        "too_large",
        f"the mutation changes too much; including old values, the limit is {MAX_BYTES >> 20} MiB. "
        "Split it into several mutations",
    )


def _json_length(value: str | bytes) -> int:
    if type(value) is bytes:
        return len(value) * 4 // 3
    return len(value) if len(value) < LONG_TEXT else len(msgspec.json.encode(value))
