"""Text tables that are readable in a terminal and can be parsed by scripts."""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence

from rich.console import Console
from rich.table import Table
from rich.text import Text

from ..common.names import ID_DIGITS

#: Without a terminal, each row is printed in one line.
UNBOUNDED = 100_000


def print_table(columns: Sequence[str], rows: Iterable[Iterable[object]]) -> None:
    """Print a table. Ids are never truncated."""
    table = Table(box=None, header_style="bold")
    for name in columns:
        table.add_column(name, no_wrap=name == "Id", min_width=ID_DIGITS if name == "Id" else None)
    for row in rows:
        table.add_row(*[Text(str(cell)) for cell in row])
    console = Console()
    if not console.is_terminal:
        console.width = UNBOUNDED
    console.print(table)


def format_time(at: int) -> str:
    """Local time, given milliseconds since 1970."""
    return time.strftime("%Y-%m-%d %H:%M", time.localtime(at / 1000))
