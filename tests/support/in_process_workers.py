"""Do the work of child processes on threads of the test, which is faster and can be debugged."""

from __future__ import annotations

import asyncio
import threading
from concurrent.futures import Executor, ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from sharelite.catalog.project_folders import NodeResources
from sharelite.config import Limits
from sharelite.processes.worker_process import CANCEL, CONTINUE, Request
from sharelite.project.sql.query_process import Function, Queries, Source
from sharelite.project.workers import MAX_BATCHES, Workers
from sharelite.sql.reads import OnRows
from sharelite.storage.files import Files
from sharelite.storage.snapshots.chunk_store import ChunkStore
from sharelite.storage.snapshots.chunk_worker import Unfinished
from sharelite.storage.snapshots.chunking import ChunkResult, ChunkTask, make_chunks
from sharelite.storage.snapshots.snapshot_store import SnapshotStores
from sharelite.storage.snapshots.wal_overlay import WalOverlay


def workers_on(pool: Executor, batches: int = MAX_BATCHES, limits: Limits | None = None) -> Workers:
    """Workers that use one pool for everything."""
    return Workers.create(pool, pool, pool, QueryThreads(pool), batches, limits=limits)


class InProcessChunkMaker:
    """Builds chunks in the calling process."""

    def make_chunks(
        self, overlay: WalOverlay, work: ChunkTask, chunks: ChunkStore, stop: threading.Event
    ) -> ChunkResult:
        def proceed() -> None:
            if stop.is_set():
                raise Unfinished("the project is being closed")

        with chunks.batch() as batch:
            return make_chunks(overlay, work.since, batch, proceed)


class QueryThreads:
    """Runs queries on threads of this process. It cannot kill a statement."""

    def __init__(self, pool: Executor) -> None:
        self._pool = pool
        self._queries = Queries()

    async def run(
        self,
        source: Source,
        session: str,
        seconds: float,
        on_rows: OnRows | None,
        function: Function,
        *arguments: Any,
    ) -> Any:
        def send(_call: int, _kind: int, part: bytes) -> None:
            assert on_rows is not None
            on_rows(part)
            request.control(CONTINUE)

        request = Request(0, send)
        work = partial(self._queries.run, request, source, session, seconds, on_rows is not None, function, *arguments)
        try:
            return await asyncio.get_running_loop().run_in_executor(self._pool, work)
        except asyncio.CancelledError:
            request.control(CANCEL)
            raise

    async def end(self, session: str) -> None:
        await asyncio.get_running_loop().run_in_executor(self._pool, self._queries.end, None, session)

    async def close_connections(self, data: str) -> None:
        await asyncio.get_running_loop().run_in_executor(self._pool, self._queries.close_connections, None, data)


def resources_on(pool: ThreadPoolExecutor, files: Files, data: Path, limits: Limits | None = None) -> NodeResources:
    """The resources of a server without child processes for snapshots."""
    stores = SnapshotStores(files, data, InProcessChunkMaker())
    return NodeResources(files, data, workers_on(pool), {}, stores, limits or Limits())
