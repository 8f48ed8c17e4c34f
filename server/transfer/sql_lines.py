"""Format rows as text within SQLite, which is several times faster than in Python (measured)."""

from __future__ import annotations

from collections.abc import Sequence

#: Maximum number of function arguments in every SQLite build.
MAX_ARGUMENTS = 100


def concat_sql(cells: Sequence[str], separator: str = "','") -> str:
    """SQL expression that joins other expressions, none of them NULL, with a separator given as an SQL literal."""
    groups = [cells[first : first + MAX_ARGUMENTS - 1] for first in range(0, len(cells), MAX_ARGUMENTS - 1)]
    texts = [f"concat_ws({separator},{','.join(group)})" for group in groups]
    return texts[0] if len(texts) == 1 else concat_sql(texts, separator)
