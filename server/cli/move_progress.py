"""Shows how far the moves of slots are."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from rich.markup import escape
from rich.progress import MofNCompleteColumn

from ..shards.rebalancing import RebalanceProgress
from .progress import progress_bar

#: Between two lines, where there is no terminal for a bar.
LINE_SECONDS = 10.0


class ProgressLines:
    """Writes a line when something begins, and then every few seconds."""

    def __init__(self, write: Callable[[str], None]) -> None:
        self._write = write
        self._obstacle: str | None = None
        self._next_line = 0.0

    def report(self, progress: RebalanceProgress) -> None:
        self.report_obstacle(progress)
        if progress.obstacle is None and progress.slots and time.monotonic() >= self._next_line:
            self._next_line = time.monotonic() + LINE_SECONDS
            self._write(
                f"moved {progress.slots_done} of {progress.slots} slots, "
                f"{progress.projects_done:,} of {progress.projects:,} projects"
            )

    def report_obstacle(self, progress: RebalanceProgress) -> None:
        if progress.obstacle not in (None, self._obstacle):
            self._write(f"waiting: {progress.obstacle}")
        self._obstacle = progress.obstacle


@contextmanager
def move_progress() -> Iterator[Callable[[RebalanceProgress], None]]:
    """Yields a callback that draws a progress bar in a terminal, and otherwise writes lines to stderr."""
    with progress_bar(MofNCompleteColumn()) as bar:
        lines = ProgressLines(lambda line: bar.console.print(escape(line), highlight=False, soft_wrap=True))
        task = bar.add_task("Planning", total=None)

        def draw(progress: RebalanceProgress) -> None:
            lines.report_obstacle(progress)
            if progress.slots:
                description = f"Slots {progress.slots_done}/{progress.slots}, projects"
                bar.update(task, description=description, total=progress.projects, completed=progress.projects_done)

        yield lines.report if bar.disable else draw
