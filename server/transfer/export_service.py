"""Exports of a running server. Each export works on a consistent copy, so a slow reader does not block the project.

DATA/exports/<random>/copy.db    exists until the response ends
"""

from __future__ import annotations

import asyncio
import logging
import secrets
import shutil
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import AbstractAsyncContextManager, AsyncExitStack
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

import apsw

from ..common.errors import ShareliteError, Unavailable
from ..config import Limits
from ..platforms import system
from ..processes.budget import SharedSlots
from ..processes.worker_process import WorkerCall, WorkerProcess
from ..project.project_interfaces import CheckAccess, unchecked
from .transfer_worker import transfer_process

if TYPE_CHECKING:
    from ..project.project import Project
    from ..sql.statement_runner import StatementRunner
    from ..storage.files import Files

logger = logging.getLogger(__name__)

Form = Literal["db", "sql", "json", "csv", "zip"]
#: Required disk space as a multiple of the database size: the copy, the database generated from it, and a reserve.
SPACE_FACTOR = 3
POSITION = 'SELECT version FROM "_sharelite" WHERE id=1'


class ExportFailed(ShareliteError):
    """The response is incomplete, so the connection is closed."""

    message = "the export failed, and its file is incomplete; the server's log has the reason"


class Export(NamedTuple):
    """An export. `skipped` holds the triggers left out, with the reason. `content` is generated while it is read."""

    version: int
    skipped: Mapping[str, str]
    content: AsyncGenerator[bytes]


class ExportService:
    """Use on the event loop's thread."""

    def __init__(self, files: Files, data: Path, limits: Limits) -> None:
        self._files = files
        self._folder = data / "exports"
        self._open = SharedSlots(limits.exports, limits.exports_per_user, limits.workspace_share)
        self._working = SharedSlots(limits.running_exports, max(1, limits.running_exports // 2), limits.workspace_share)
        self._cleanups: set[asyncio.Task[None]] = set()

    def start(self) -> None:
        """Remove files left by a crash."""
        self._files.remove_folder(self._folder)

    async def export(
        self,
        project: Project,
        client: str,
        is_guest: bool,
        form: Form,
        at: int | None = None,
        for_excel: bool = False,
        check_access: CheckAccess = unchecked,
    ) -> Export:
        """Start an export for a client. `at` selects an earlier version. Closing the content stops the work.

        Raises Unavailable if there is no disk space, and ExportFailed, which reading the content may also raise.
        """
        folder = self._folder / secrets.token_hex(8)
        process = transfer_process(folder)

        def copy(reader: StatementRunner) -> int:
            with system.using(folder):  # it continues if the request is cancelled
                return self._copy(reader.connection, folder / "copy.db")

        working = partial(self._working.of(project.workspace, is_guest).hold, client)
        slot = AsyncExitStack()
        await slot.enter_async_context(self._open.of(project.workspace, is_guest).hold(client))
        try:
            async with working():
                await asyncio.to_thread(self._files.make_folder, folder)
                if at is not None:
                    await project.history.snapshot(at)
                version = await project.readers.query(copy, at)
                check_access()
                call = await process.request("export", str(folder / "copy.db"), form, for_excel)
                skipped = await _next_part(call)
        except BaseException:
            await self._clean_up(folder, process, slot)
            raise
        return Export(version, skipped or {}, self._stream(folder, process, slot, call, working))

    async def close(self) -> None:
        """Wait until finished exports are cleaned up."""
        await asyncio.gather(*self._cleanups, return_exceptions=True)

    async def _stream(
        self,
        folder: Path,
        process: WorkerProcess,
        slot: AsyncExitStack,
        call: WorkerCall,
        working: Callable[[], AbstractAsyncContextManager[None]],
    ) -> AsyncGenerator[bytes]:
        """Reads one part per slot, so that an export with a slow reader does not block others."""
        try:
            while True:
                async with working():
                    part: bytes | None = await _next_part(call)
                if part is None:
                    return
                yield part
        finally:
            await self._clean_up(folder, process, slot)

    async def _clean_up(self, folder: Path, process: WorkerProcess, slot: AsyncExitStack) -> None:
        """Clean up even if the request was cancelled, since a cancellation may arrive at any await."""
        task = asyncio.ensure_future(self._remove(folder, process, slot))
        self._cleanups.add(task)
        task.add_done_callback(self._cleanups.discard)
        await asyncio.shield(task)

    async def _remove(self, folder: Path, process: WorkerProcess, slot: AsyncExitStack) -> None:
        try:
            await asyncio.to_thread(process.close)
            await asyncio.to_thread(self._files.remove_folder, folder)
        finally:
            await slot.aclose()

    def _copy(self, reader: apsw.Connection, target: Path) -> int:
        """Copy the database as the reader sees it. This delays checkpoints only while copying."""
        size = reader.pragma("page_count") * reader.pragma("page_size")
        if shutil.disk_usage(target.parent).free < size * SPACE_FACTOR:
            raise Unavailable(f"an export needs {size * SPACE_FACTOR:,} bytes of free disk space on the server", 60.0)
        copy = apsw.Connection(str(target))
        try:
            copy.execute("PRAGMA journal_mode=OFF").fetchall()
            copy.execute("PRAGMA synchronous=OFF").fetchall()
            with copy.backup("main", reader, "main") as backup:
                backup.step()
            row: Any = copy.execute(POSITION).fetchone()
            copy.execute("PRAGMA journal_mode=DELETE").fetchall()
        except apsw.FullError:
            raise Unavailable("the server's disk is too full for an export", 60.0) from None
        finally:
            copy.close()
        return int.from_bytes(row[0], "big")


async def _next_part(call: WorkerCall) -> Any:
    """The next part of the export, or None at its end. Raises ExportFailed."""
    try:
        return await anext(call, None)
    except Exception as problem:
        logger.exception("an export failed")
        raise ExportFailed from problem
