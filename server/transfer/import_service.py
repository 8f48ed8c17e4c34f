"""Import uploaded files as projects. A file arrives in pieces, and a separate process converts it to a database.

    DATA/imports/<id>/import.json    owner, project name and state (durable)
                      file           data received so far
                      base.db        the new database; moves to the project's folder

Imports survive a restart without sending data again. Unfinished imports are removed after a day.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
import os
import shutil
import time
from collections.abc import Callable, Collection, Coroutine, Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, TypeVar

import msgspec
from msgspec import Struct

from ..catalog.catalog import Catalog, new_record
from ..catalog.catalog_records import ProjectSettings
from ..catalog.quotas.workspace_quotas import Upload
from ..common.errors import (
    AlreadyExists,
    Conflict,
    Damaged,
    FileRejected,
    NotFound,
    RateLimited,
    ShareliteError,
    TooLarge,
    Unavailable,
)
from ..common.imported_schema import SkippedItem
from ..common.names import new_project_id
from ..common.slots import slot_of_workspace
from ..config import Limits
from ..platforms import system
from ..processes.budget import SharedSlots
from ..project.project_interfaces import CheckAccess
from ..schema.contract import Contract
from . import transfer_worker
from .csv import csv_import

if TYPE_CHECKING:
    from ..project.workers import Workers
    from ..storage.files import Files

logger = logging.getLogger(__name__)
T = TypeVar("T")

State = Literal["receiving", "working", "ready", "failed"]
EXPIRY_SECONDS = 24 * 3600
EXPIRY_CHECK_SECONDS = 600.0
#: Required disk space as a multiple of the file size: the file, the imported database, its copy as data.db, and a
#: reserve.
SPACE_FACTOR = 4
#: Longest wait of a CSV upload for its turn.
CSV_WAIT_SECONDS = 120.0
PIECE = 1 << 20


class ImportReport(Struct, frozen=True):
    """The result of an import: rows by table, and what could not be imported unchanged."""

    rows: dict[str, int]
    skipped: tuple[SkippedItem, ...]


class Import(Struct):
    """An import. `project` is the ID of the new project, chosen in advance so that a restarted server can find it.

    `progress` holds phase, steps done and total steps (0 if unknown).
    """

    id: str
    settings: ProjectSettings
    user: str
    size: int
    created: int
    state: State = "receiving"
    received: int = 0
    project: str | None = None
    problem: str | None = None
    report: ImportReport | None = None
    progress: tuple[str, int, int] | None = None

    @property
    def unfinished(self) -> bool:
        """Whether the import can still succeed. The data of a rejected file has been deleted."""
        return self.state in ("receiving", "working") or (self.state == "failed" and self.received > 0)


class ImportService:
    """Use on the event loop's thread."""

    def __init__(self, catalog: Catalog, files: Files, data: Path, workers: Workers, limits: Limits) -> None:
        self._catalog = catalog
        self._files = files
        self._workers = workers
        self._limits = limits
        self._folder = data / "imports"
        self._imports: dict[str, Import] = {}
        #: The same imports by user and by workspace, and then by id.
        self._by_user: dict[str, dict[str, Import]] = {}
        self._by_workspace: dict[str, dict[str, Import]] = {}
        self._locks: dict[str, asyncio.Lock] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._cleanups: set[asyncio.Task[None]] = set()
        self._slots = SharedSlots(limits.running_imports, 1, limits.workspace_share)
        #: A client waits for the answer to a CSV file, so these do not queue behind databases, which can take hours.
        self._csv_slots = SharedSlots(limits.running_imports, 1, limits.workspace_share)

    async def import_csv(
        self,
        project: str,
        content: bytes,
        options: csv_import.CsvOptions,
        user: str,
        user_name: str | None,
        check_access: CheckAccess,
    ) -> csv_import.CsvImported:
        """Add the rows of a CSV file to a table. Raises Unavailable, and as `csv_import.import_csv`."""
        slot = self._csv_slots.of(self._catalog.workspace_of(project)).hold(
            user, CSV_WAIT_SECONDS, "importing CSV files"
        )
        async with slot, self._catalog.hold(project) as opened:
            return await csv_import.import_csv(
                opened, content, options, user, user_name, self._limits.mutation, check_access
            )

    def start(self) -> None:
        """Resume imports after a restart, and remove old ones."""
        for name in self._files.folders(self._folder):
            job = self._read(name)
            if job is None or time.time() - job.created / 1000 > EXPIRY_SECONDS:
                self._files.remove_folder(self._folder / name)
                continue
            self._add(job)
            if job.state == "working":
                record = self._catalog.projects.get_row(job.project or "")
                job.state = "ready" if record is not None and record.state == "ready" else "receiving"
            if job.state == "receiving":
                job.received = min(job.size, self._path(job).stat().st_size if self._path(job).exists() else 0)
            self._count(job, job.unfinished)

    def expire_regularly(self) -> None:
        """Remove old imports in the background, until `close`."""

        async def expire() -> None:
            while True:
                await asyncio.sleep(EXPIRY_CHECK_SECONDS)
                await self._discard_all(filter(self._is_expired, self._imports.values()))

        self._in_background(expire())

    def cancel_in_workspace(self, workspace: str) -> None:
        """Cancel the imports into a workspace and delete their data, in the background."""
        self._in_background(self._discard_all(self._by_workspace.get(workspace, {}).values()))

    def cancel_in_slots(self, slots: Collection[str]) -> None:
        """The same for slots that have moved to another shard, where their imports start again."""
        for workspace in list(self._by_workspace):
            if slot_of_workspace(workspace) in slots:
                self.cancel_in_workspace(workspace)

    async def cancel_of_user(self, workspace: str, user: str) -> None:
        """Cancel the imports of a user into a workspace, and delete their data."""
        await self._discard_all(job for job in self.list(user) if job.settings.workspace == workspace)

    async def close(self) -> None:
        """Stop running imports. They can be resumed after the next start."""
        tasks = [*self._tasks.values(), *self._cleanups]
        self._tasks = {}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def find(self, name: str, user: str) -> Import:
        """Find an import. Raises NotFound, also if it belongs to another user."""
        job = self._imports.get(name)
        if job is None or job.user != user:
            raise NotFound("import", name)
        return job

    def list(self, user: str) -> list[Import]:
        """Imports of a user, oldest first."""
        return sorted(self._by_user.get(user, {}).values(), key=lambda each: (each.created, each.id))

    async def begin(self, settings: ProjectSettings, size: int, user: str) -> Import:
        """Start an import. Raises AlreadyExists, Rejected (invalid name), TooLarge, RateLimited, OverQuota and
        Unavailable (no disk space)."""
        self._catalog.workspaces.require_not_deleting(settings.workspace)
        name = new_record(settings, user, None).name
        if name is not None and self._catalog.projects.by_name(settings.workspace, name) is not None:
            raise AlreadyExists("project", name)
        if size > self._limits.file:
            raise TooLarge("the file", size, self._limits.file)
        await self._discard_all(filter(self._is_expired, self.list(user)))
        if sum(each.unfinished for each in self.list(user)) >= self._limits.imports:
            raise RateLimited("unfinished imports", 60.0)
        new = Import(new_project_id(settings.workspace), settings, user, size, time.time_ns() // 1_000_000)
        async with self._catalog.workspaces.lock(settings.workspace):
            await self._catalog.quotas.require_room(settings.workspace, size)
            await self._in_thread(new, self._prepare, new)
            self._count(new, True)
        self._add(new)
        return new

    async def append(self, name: str, user: str, offset: int, piece: bytes) -> Import:
        """Append a piece of the file. Raises Conflict if `offset` is wrong; continue at `received`."""
        job = self.find(name, user)
        async with self._locks.setdefault(name, asyncio.Lock()):
            self._expect(job, "receiving")
            if offset != job.received:
                raise Conflict(f"expected the piece at offset {job.received:,}, got {offset:,}")
            if offset + len(piece) > job.size:
                raise TooLarge("the file", offset + len(piece), job.size)
            await self._in_thread(job, self._append, job, offset, piece)
            job.received = offset + len(piece)
        return job

    async def finish(self, name: str, user: str, digest: str | None) -> Import:
        """Convert the file after all data has arrived. Idempotent. Poll the import for its result. Raises Conflict."""
        job = self.find(name, user)
        async with self._locks.setdefault(name, asyncio.Lock()):
            if job.state in ("working", "ready"):
                return job
            self._expect(job, "receiving", "failed")
            if job.received != job.size:
                raise Conflict(f"only {job.received:,} of {job.size:,} bytes have arrived")
            project = new_project_id(job.settings.workspace)
            # Written first: if the disk is full, the import is still `receiving` and can be finished later.
            await self._in_thread(
                job, self._write, msgspec.structs.replace(job, state="working", problem=None, project=project)
            )
            job.state = "working"
            job.problem = None
            job.progress = ("waiting", 0, 0)
            job.project = project
            self._tasks[name] = asyncio.create_task(self._run(job, digest))
        return job

    async def cancel(self, name: str, user: str) -> None:
        """Cancel an import and delete its data. A project that was already created remains."""
        await self._discard(self.find(name, user))

    def _add(self, job: Import) -> None:
        self._imports[job.id] = job
        self._by_user.setdefault(job.user, {})[job.id] = job
        self._by_workspace.setdefault(job.settings.workspace, {})[job.id] = job

    def _remove(self, job: Import) -> None:
        if self._imports.pop(job.id, None) is None:
            return
        for index, key in ((self._by_user, job.user), (self._by_workspace, job.settings.workspace)):
            del index[key][job.id]
            if not index[key]:
                del index[key]

    def _is_expired(self, job: Import) -> bool:
        return time.time() - job.created / 1000 > EXPIRY_SECONDS and job.id not in self._tasks

    def _in_background(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._cleanups.add(task)
        task.add_done_callback(self._cleanups.discard)

    async def _discard_all(self, jobs: Iterable[Import]) -> None:
        for job in tuple(jobs):
            try:
                await self._discard(job)
            except Unavailable as problem:
                logger.warning("import %s keeps its files until the next start: %s", job.id, problem)

    async def _discard(self, job: Import) -> None:
        task = self._tasks.pop(job.id, None)
        if task is not None:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
        self._remove(job)
        self._count(job, False)
        self._locks.pop(job.id, None)
        await self._in_thread(job, self._files.remove_folder, self._folder / job.id)

    async def _run(self, job: Import, digest: str | None) -> None:
        try:
            async with self._slots.of(job.settings.workspace).hold(job.user):
                await self._create_project(job, digest)
            job.state = "ready"
            job.progress = None
        except asyncio.CancelledError:
            job.state = "receiving"
            job.progress = None
            raise
        except FileRejected as rejected:
            job.state = "failed"
            job.problem = str(rejected)
            job.progress = None
            job.received = 0
        except ShareliteError as problem:
            job.state = "failed"
            job.problem = str(problem)
            job.progress = None
        except Exception:
            logger.exception("import failed", extra={"import": job.id})
            job.state = "failed"
            job.problem = "the server failed; see its log"
            job.progress = None
        finally:
            self._tasks.pop(job.id, None)
            self._count(job, job.unfinished)
        logger.info("import %s", job.state, extra={"import": job.id, "project": job.project, "user": job.user})
        await self._in_thread(job, self._save_result, job)

    async def _create_project(self, job: Import, digest: str | None) -> None:
        folder = self._folder / job.id
        base = folder / "base.db"
        if digest is not None and await self._in_thread(job, _hash, self._path(job)) != digest:
            raise FileRejected("its SHA-256 does not match, so it was damaged during the upload; send it again")
        await self._in_thread(job, lambda: base.unlink(missing_ok=True))

        def report_progress(phase: str, done: int, total: int) -> None:
            job.progress = (phase, done, total)

        built = await transfer_worker.build(self._path(job), base, report_progress)
        contract = await self._in_thread(job, Contract.parse, built.contract)
        job.report = ImportReport(built.rows, built.skipped)
        report_progress("creating", 0, 0)
        assert job.project is not None
        self._count(job, False)  # the project counts instead
        await self._catalog.create_from_import(job.project, job.settings, contract, built.base, base, job.user)

    def _count(self, job: Import, is_counted: bool) -> None:
        """Count an import towards the quotas of its workspace, or stop counting it."""
        upload = Upload(job.size, job.created / 1000 + EXPIRY_SECONDS) if is_counted else None
        self._catalog.quotas.set_upload(job.settings.workspace, job.id, upload)

    def _expect(self, job: Import, *states: State) -> None:
        if job.state not in states:
            raise Conflict(f"the import is {job.state}")

    def _path(self, job: Import) -> Path:
        return self._folder / job.id / "file"

    def _prepare(self, item: Import) -> None:
        self._files.make_folder(self._folder)
        free = shutil.disk_usage(self._folder).free
        if free < item.size * SPACE_FACTOR:
            raise Unavailable(
                f"the disk has {free:,} free bytes; an import needs {SPACE_FACTOR} times the size of its file", 60.0
            )
        self._files.make_folder(self._folder / item.id)
        self._path(item).touch()
        self._write(item)

    def _write(self, job: Import) -> None:
        self._files.write(self._folder / job.id / "import.json", msgspec.json.encode(job))

    def _save_result(self, job: Import) -> None:
        """Save the result. Keep the file only if the import can be retried, for example after a name conflict or a full
        disk."""
        with system.replacing(folder := self._folder / job.id):
            for name in ("base.db",) if job.unfinished else ("base.db", "file"):
                (folder / name).unlink(missing_ok=True)
        self._write(job)

    def _read(self, name: str) -> Import | None:
        content = self._files.read(self._folder / name / "import.json")
        try:
            return None if content is None else msgspec.json.decode(content, type=Import)
        except msgspec.DecodeError as problem:
            logger.warning("%s", Damaged(str(self._folder / name), f"is not an import: {problem}"))
            return None

    def _append(self, job: Import, offset: int, piece: bytes) -> None:
        with system.using(self._folder / job.id), open(self._path(job), "ab") as file:
            file.truncate(offset)
            file.write(piece)

    async def _in_thread(self, job: Import, function: Callable[..., T], *args: Any) -> T:
        """Run a function on a thread. Raises Unavailable if a file cannot be read or written."""
        threads = self._workers.reads.of(job.settings.workspace)
        try:
            return await asyncio.get_running_loop().run_in_executor(threads, function, *args)
        except OSError as problem:
            why = os.strerror(problem.errno or 0)
            raise Unavailable(f"the server cannot access the import's files: {why}", 30.0) from problem


def _hash(path: Path) -> str:
    with system.using(path.parent), open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
