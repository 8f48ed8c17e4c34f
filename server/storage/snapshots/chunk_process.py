"""The process that builds snapshot chunks. See `chunk_worker.py` for the server's side and the reasons."""

from __future__ import annotations

import threading
import time
from pathlib import Path

from ...common.errors import Damaged
from ...platforms import system
from ...processes.worker_process import Request, serve
from ..files import Files
from .chunk_store import ChunkStore
from .chunking import ChunkResult, ChunkTask, make_chunks
from .wal_overlay import WalOverlay, WalScan

#: Snapshots that are built in parallel.
CONCURRENCY = 4
#: Seconds between progress messages.
PROGRESS_SECONDS = 1.0
#: Number of projects whose write-ahead log scans are cached.
MAX_SCANS = 64


class ChunkBuilder:
    def __init__(self, files: Files, folder: Path) -> None:
        self._files = files
        self._chunks = ChunkStore(files, folder)
        self._lock = threading.Lock()
        self._scans: dict[str, tuple[threading.Lock, WalScan]] = {}

    def make_chunks(self, request: Request, work: ChunkTask) -> ChunkResult:
        """Write the changed chunks of a snapshot. Raises Damaged, OSError, Cancelled."""
        last = time.monotonic()

        def proceed() -> None:
            nonlocal last
            request.check()
            if time.monotonic() - last > PROGRESS_SECONDS:
                last = time.monotonic()
                request.send(None)

        one_at_a_time, scan = self._scan(work.path)
        with one_at_a_time, system.using(Path(work.path).parent), self._chunks.batch() as batch:
            with WalOverlay(self._files, Path(work.path), work.frames, work.seq, scan) as overlay:
                if overlay.mark.salts != work.salts:
                    raise Damaged(work.path, "the write-ahead log has started over")
                return make_chunks(overlay, work.since, batch, proceed)

    def _scan(self, path: str) -> tuple[threading.Lock, WalScan]:
        with self._lock:
            found = self._scans.pop(path, None) or (threading.Lock(), WalScan())
            self._scans[path] = found
            if len(self._scans) > MAX_SCANS:
                del self._scans[next(iter(self._scans))]
            return found


def main(folder: str, files: Files | None = None) -> None:
    # CPU priority only: slow I/O would hold up project logs, which share the file system's journal
    system.lower_priority()
    serve(ChunkBuilder(files or Files(), Path(folder)), CONCURRENCY)
