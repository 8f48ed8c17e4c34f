"""Tab completion and input history for the prompt of `sharelite sql`."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import click
from prompt_toolkit.completion import CompleteEvent, Completer, Completion
from prompt_toolkit.document import Document
from prompt_toolkit.history import FileHistory, History, InMemoryHistory

from .shell import completions

logger = logging.getLogger(__name__)


class WordCompleter(Completer):
    """Completes words for one prompt; the schema may have changed by the next one."""

    def __init__(self, words: Sequence[str], projects: Callable[[str], Sequence[str]]) -> None:
        self._words = words
        self._projects = projects

    def get_completions(self, document: Document, complete_event: CompleteEvent) -> Iterator[Completion]:
        prefix, found = completions(document.text_before_cursor, self._words, self._projects)
        yield from [Completion(word, start_position=-len(prefix)) for word in found]


def history() -> History:
    """The input history, stored in the user's application folder, or in memory if that is not writable."""
    folder = Path(click.get_app_dir("sharelite"))
    try:
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "sql_history").open("a").close()
    except OSError as problem:
        logger.warning("%s: %s; the SQL history is not saved", folder, problem.strerror)
        return InMemoryHistory()
    return FileHistory(str(folder / "sql_history"))
