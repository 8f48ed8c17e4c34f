"""Run the process that builds snapshot chunks.

Hashing and writing in a separate process keeps the interpreter and CPU free for commits. Measured: while a snapshot is
built, the median commit latency rises by a factor of 1.1, against 2.0 in the same process.

The process starts with the first snapshot, runs at lower priority and ends when idle. If it dies, the current snapshot
is not published, and the next snapshot starts a new process.
"""

from __future__ import annotations

import threading
from functools import partial
from pathlib import Path
from typing import Protocol

from ...common.errors import Damaged
from ...processes.worker_process import Cancelled, NoProgress, ProcessEnded, WorkerProcess
from .chunk_store import ChunkStore
from .chunking import ChunkResult, ChunkTask
from .wal_overlay import WalOverlay

MODULE = "sharelite.storage.snapshots.chunk_process"
#: Seconds without work before the process ends: longer than the usual interval between snapshots.
IDLE_SECONDS = 90.0
#: Seconds without a progress message before the process is killed.
SILENCE_SECONDS = 120.0


class Unfinished(Exception):
    """The chunks could not be completed. The message says why."""


class ChunkMaker(Protocol):
    def make_chunks(
        self, overlay: WalOverlay, work: ChunkTask, chunks: ChunkStore, stop: threading.Event
    ) -> ChunkResult:
        """Write the chunks durably, blocking until done. `overlay` must match `work` and stay open until then.

        Raises Unfinished, Damaged and OSError.
        """


class ChunkWorker:
    """The chunk process, started on demand. Thread-safe."""

    def __init__(
        self,
        chunks: Path,
        module: str = MODULE,
        *arguments: str,
        idle: float = IDLE_SECONDS,
        silence: float = SILENCE_SECONDS,
    ) -> None:
        """`chunks` is the chunk folder."""
        self._process = WorkerProcess(module, str(chunks), *arguments, idle_seconds=idle)
        self.silence = silence

    @property
    def pid(self) -> int | None:
        return self._process.pid

    def make_chunks(
        self, overlay: WalOverlay, work: ChunkTask, chunks: ChunkStore, stop: threading.Event
    ) -> ChunkResult:
        ask = partial(self._process.run, "make_chunks", work, cancelled=stop, progress_timeout=self.silence)
        was_running = self.pid is not None
        made: ChunkResult
        with chunks.batch(everything=True):
            try:
                try:
                    made = ask()
                except ProcessEnded:
                    if not was_running:
                        raise
                    made = ask()  # the process may have been killed before it received the request
            except Cancelled:
                raise Unfinished("the project is being closed") from None
            except ProcessEnded:
                raise Unfinished("the snapshot process ended") from None
            except NoProgress as problem:
                raise Unfinished(f"the snapshot process did not respond for {problem.seconds:g} s") from None
            except (Damaged, OSError):
                raise
            except Exception as problem:
                raise Unfinished(f"the snapshot process failed: {problem!r}") from problem
        return made

    def close(self) -> None:
        """Stop the process without waiting for work in progress."""
        self._process.close()
