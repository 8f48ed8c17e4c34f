"""Starts transfer processes (`transfer_process.py`), one for each import and export."""

from __future__ import annotations

import asyncio
import os
import tempfile
import threading
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

from ..common.errors import FileRejected, Unavailable
from ..processes.worker_process import NoProgress, ProcessEnded, WorkerProcess

if TYPE_CHECKING:
    from .import_database import ImportedDatabase
    from .transfer_process import InferredContract

#: CPU time limit in seconds: base value, and addition per MiB. The wall clock limit is larger by the last factor.
SECONDS = 10.0
SECONDS_PER_MIB = 0.5
WALL_TIME_FACTOR = 6.0
#: Maximum bytes of a message from the process. Contracts, reports and pieces of exports are much smaller.
MAX_ANSWER_BYTES = 16 << 20
TOO_LONG = "reading it took longer than the limit for a file of this size"
#: Environment variables passed to the process. Others may contain secrets.
ENVIRONMENT = ("PATH", "PYTHONPATH", "LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH", "LANG", "SYSTEMROOT")

ReportProgress = Callable[[str, int, int], None]


def transfer_process(scratch: Path) -> WorkerProcess:
    """Return a process that has not started yet. Close it after its request. `scratch` is for temporary files."""
    inherited = {name: os.environ[name] for name in ENVIRONMENT if name in os.environ}
    # glibc otherwise reserves 64 MiB of address space for each thread, which counts towards the memory limit.
    env = {**inherited, "SQLITE_TMPDIR": str(scratch), "TMP": str(scratch), "MALLOC_ARENA_MAX": "1"}
    return WorkerProcess(f"{__package__}.transfer_process", env=env, max_message_bytes=MAX_ANSWER_BYTES)


async def build(source: Path, target: Path, report_progress: ReportProgress) -> ImportedDatabase:
    """Convert a foreign file to a database at `target`.

    Cancelling the call ends the process. Raises FileRejected, and Unavailable if there is no disk space.
    """
    seconds = _cpu_seconds(source)
    process = transfer_process(target.parent)

    async def receive(progress: tuple[str, int, int]) -> None:
        report_progress(*progress)

    try:
        async with asyncio.timeout(seconds * WALL_TIME_FACTOR):
            built: ImportedDatabase = await process.ask("build", str(source), str(target), seconds, receive=receive)
            return built
    except TimeoutError:
        raise FileRejected(TOO_LONG) from None
    except ProcessEnded as problem:
        raise ended_early(problem) from None
    except OSError as problem:
        raise Unavailable(f"the import failed on the disk ({problem.strerror or problem})", 30.0) from None
    finally:
        await asyncio.to_thread(process.close)


def infer(source: Path) -> InferredContract:
    """Infer the contract of a foreign file. Blocking. Raises FileRejected and OSError."""
    seconds = _cpu_seconds(source)
    with tempfile.TemporaryDirectory(prefix="sharelite-") as scratch:
        with closing(transfer_process(Path(scratch))) as process:
            try:
                found: InferredContract = process.run(
                    "infer",
                    str(source),
                    seconds,
                    cancelled=threading.Event(),
                    progress_timeout=seconds * WALL_TIME_FACTOR,
                )
                return found
            except NoProgress:
                raise FileRejected(TOO_LONG) from None
            except ProcessEnded as problem:
                raise ended_early(problem) from None


def _cpu_seconds(source: Path) -> float:
    return SECONDS + SECONDS_PER_MIB * source.stat().st_size / (1 << 20)


def ended_early(problem: ProcessEnded) -> FileRejected:
    why = "it needed too much memory or time" if problem.was_killed else f"exit status {problem.status}"
    return FileRejected(f"the process that was reading it ended early: {problem.cause or why}")
