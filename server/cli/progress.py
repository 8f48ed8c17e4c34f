"""Progress bars for long-running commands."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from rich.console import Console
from rich.progress import (
    BarColumn,
    DownloadColumn,
    MofNCompleteColumn,
    Progress,
    ProgressColumn,
    TaskID,
    TextColumn,
    TimeRemainingColumn,
)


def progress_bar(count: ProgressColumn | None = None) -> Progress:
    """A progress bar on stderr that disappears when the work is done. Disabled if stderr is not a terminal. `count`:
    how to show what is done; in bytes by default."""
    console = Console(stderr=True)
    columns = (TextColumn("{task.description}"), BarColumn(), count or DownloadColumn(binary_units=True))
    return Progress(*columns, TimeRemainingColumn(), console=console, transient=True, disable=not console.is_terminal)


@contextmanager
def progress_callback() -> Iterator[Callable[[str | None, int], None]]:
    """Yields a thread-safe callback: call it with a description and the number of steps to start a phase, then with
    None and the number of steps completed."""
    lock = threading.Lock()
    with progress_bar(MofNCompleteColumn()) as progress:
        bar: list[TaskID] = []

        def report_progress(description: str | None, steps: int) -> None:
            with lock:
                if description is None:
                    progress.advance(bar[0], steps)
                    return
                for former in bar:
                    progress.remove_task(former)
                bar[:] = [progress.add_task(description, total=steps)]

        yield report_progress
