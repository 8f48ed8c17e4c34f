"""The files of scopes (SPEC P33). Requests for equal scopes of one version share a file.

DATA/scopes/<random>/<random>.gz    exists until its last response ends, and a small one some seconds longer
"""

from __future__ import annotations

import asyncio
import gzip
import logging
import secrets
from collections.abc import AsyncGenerator, AsyncIterator, Hashable, Sequence
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import BinaryIO, cast

import msgspec

from ..common.cancellation import to_completion
from ..common.errors import Rejected, ScopeTooLarge, Unavailable
from ..common.model import ContractChange
from ..common.sql_syntax import quoted
from ..config import Limits
from ..processes.budget import GUESTS, Reservation, SharedSlots
from ..processes.request_threads import offload
from ..project.project import Project
from ..schema.roles.filter_sql import BoundSql, FilterSql
from ..schema.roles.narrowed_contract import narrow_changes, narrow_contract
from ..schema.roles.scope import Scope
from ..storage.files import Files
from ..sync.log.apply_changes import CREATE_TABLE
from .scope_copy import PIECE_BYTES, SOURCE, CopyTask, ScopeFile, copy_scope

logger = logging.getLogger(__name__)

#: Files that are built at the same time: in all, and for the members or the guests of one project.
MAX_BUILDS = 8
MAX_PROJECT_BUILDS = 2
WAIT_SECONDS = 30.0
BUILD_SECONDS = 60.0
#: Disk space is reserved before it is written. The first attempt reserves only for a file of this size.
USUAL_BYTES = 64 << 20
#: Files without readers that are kept for later requests: for how long, how many, and up to which compressed size.
IDLE_SECONDS = 10.0
MAX_IDLE = 32
MAX_IDLE_BYTES = 8 << 20

#: `row_digest` would give away hidden values, `seq` the number of rejected mutations.
COPY_POSITION = f"""INSERT INTO main."_sharelite"(id, project, epoch, version, log_digest)
  SELECT id, project, epoch, version, substr(log_digest, 1, 8) FROM {SOURCE}."_sharelite" WHERE id=1"""
COPY_CONTRACT = f"""INSERT INTO main."_sharelite"(id, version, contract_hash, contract)
  SELECT id, version, contract_hash, ? FROM {SOURCE}."_sharelite" WHERE id=2"""
ADD_CHANGE = 'INSERT INTO main."_sharelite"(version, contract_hash, names) VALUES(?, ?, ?)'
COPY_SEQUENCE = f"INSERT INTO main.sqlite_sequence SELECT name, seq FROM {SOURCE}.sqlite_sequence WHERE name=?"


class _SharedFile:
    def __init__(self, folder: Path, disk: Reservation, built: asyncio.Task[ScopeFile]) -> None:
        self.folder = folder
        self.disk = disk
        self.built = built
        self.users = 0

    @property
    def has_failed(self) -> bool:
        return self.built.done() and (self.built.cancelled() or self.built.exception() is not None)


class ScopeFiles:
    """Use on the event loop's thread."""

    def __init__(self, files: Files, data: Path, limits: Limits) -> None:
        self._files = files
        self._folder = data / "scopes"
        self._max_bytes = limits.scope_file
        self._building = SharedSlots(MAX_BUILDS, MAX_PROJECT_BUILDS, limits.workspace_share)
        self._shared: dict[Hashable, _SharedFile] = {}
        #: The timers that remove files without readers, oldest first.
        self._idle: dict[Hashable, asyncio.TimerHandle] = {}
        self._cleanups: set[asyncio.Task[None]] = set()

    def start(self) -> None:
        """Remove files left by a crash."""
        self._files.remove_folder(self._folder)

    async def close(self) -> None:
        for key in list(self._idle):
            self._expire(key)
        await asyncio.gather(*self._cleanups)

    @asynccontextmanager
    async def hold(self, project: Project, scope: Scope, is_guest: bool) -> AsyncIterator[ScopeFile]:
        """The file of a scope, at the current version or a later one. The project must stay open until it is yielded.

        Raises ScopeTooLarge, Unavailable, and ContractOutdated if the scope must be bound again.
        """
        state = project.id, project.epoch, project.version, project.feed.digest, scope.contract.hash
        key = (*state, scope.digest, scope.role_digest, scope.reads_everything)
        shared = self._shared.get(key)
        if shared is None or shared.has_failed:
            folder = self._folder / secrets.token_hex(8)
            disk = Reservation(project.disk.of(GUESTS) if is_guest else project.disk, f"files of {project.id}")
            built = asyncio.create_task(self._build(project, scope, is_guest, folder, disk))
            shared = self._shared[key] = _SharedFile(folder, disk, built)
        if (timer := self._idle.pop(key, None)) is not None:
            timer.cancel()
        shared.users += 1
        try:
            yield await asyncio.shield(shared.built)
        finally:
            shared.users -= 1
            if not shared.users:
                self._release(key, shared)

    async def _build(
        self, project: Project, scope: Scope, is_guest: bool, folder: Path, disk: Reservation
    ) -> ScopeFile:
        slots = self._building.of(project.workspace, is_guest)
        async with slots.hold(f"{project.id} {is_guest}", WAIT_SECONDS, "preparing parts of projects"):
            changes = await project.history.contract_changes()
            statements = await project.readers.run(_copy_statements, scope, changes)
            try:
                await to_completion(offload(folder.mkdir, parents=True))
            except OSError as problem:
                raise Unavailable(f"the server cannot create a temporary folder ({problem.strerror})", 60.0) from None
            for max_bytes in sorted({min(USUAL_BYTES, self._max_bytes), self._max_bytes}):
                disk.add(2 * max_bytes - disk.size)  # the database and its compressed copy
                task = CopyTask(str(folder), scope.contract.hash, len(changes), statements, max_bytes)
                try:
                    file = await project.readers.query_in_process(copy_scope, task, seconds=BUILD_SECONDS)
                except Rejected as problem:
                    raise ScopeTooLarge("takes too much time or memory to collect") from problem
                if file is not None:
                    disk.release(max(0, disk.size - file.compressed_size))
                    await project.wait_for_version(file.version)  # data.db can be ahead of the feed
                    return file
        raise ScopeTooLarge(f"has more than {self._max_bytes:,} bytes, which is the limit for a store")

    def _release(self, key: Hashable, shared: _SharedFile) -> None:
        is_complete = shared.built.done() and not shared.has_failed
        if is_complete and shared.built.result().compressed_size <= MAX_IDLE_BYTES:
            self._idle[key] = asyncio.get_running_loop().call_later(IDLE_SECONDS, partial(self._expire, key))
            if len(self._idle) > MAX_IDLE:
                self._expire(next(iter(self._idle)))
        else:
            self._discard(key, shared)

    def _expire(self, key: Hashable) -> None:
        self._idle.pop(key).cancel()
        self._discard(key, self._shared[key])

    def _discard(self, key: Hashable, shared: _SharedFile) -> None:
        if self._shared.get(key) is shared:  # else it has failed, and another request is trying again
            del self._shared[key]
        shared.built.cancel()
        task = asyncio.create_task(self._remove(shared))
        self._cleanups.add(task)
        task.add_done_callback(self._cleanups.discard)

    async def _remove(self, shared: _SharedFile) -> None:
        await asyncio.gather(shared.built, return_exceptions=True)  # its error went to the requests
        try:
            await asyncio.to_thread(self._files.remove_folder, shared.folder)
        except OSError as problem:
            logger.warning("%s stays until the next start: %s", shared.folder, problem)
        finally:
            shared.disk.release()


async def read_scope_file(file: ScopeFile, is_compressed: bool) -> AsyncGenerator[bytes]:
    """The content of a held file: with gzip, or the database itself."""
    with open(file.path, "rb") as packed:
        source = packed if is_compressed else cast(BinaryIO, gzip.GzipFile(fileobj=packed))
        while piece := await offload(source.read, PIECE_BYTES):
            yield piece


def _copy_statements(scope: Scope, changes: Sequence[ContractChange]) -> list[BoundSql]:
    """Rows get new rowids, unless these are their key: the gaps would show where rows are hidden."""
    narrowed = narrow_contract(scope)
    filters = FilterSql(scope.contract.tables, SOURCE)
    copies: list[BoundSql] = [(COPY_POSITION, ()), (COPY_CONTRACT, (narrowed.text,))]
    for change in narrow_changes(scope, changes):
        names = msgspec.json.encode(change.names).decode()
        copies.append((ADD_CHANGE, (change.version.to_bytes(8, "big"), change.former, names)))
    for name, table in scope.tables.items():
        if scope.contract.tables[name].autoincrement and table.readable.is_everything:
            copies.append((COPY_SEQUENCE, (name,)))
        columns = ", ".join(map(quoted, narrowed.columns[name]))
        rows = f"SELECT {columns} FROM {SOURCE}.{quoted(name)} WHERE {filters.condition(table.held)} ORDER BY _rowid_"
        copies.append((f"INSERT INTO main.{quoted(name)}({columns}) {rows}", ()))
    return [
        *((statement, ()) for statement in (CREATE_TABLE, *narrowed.create_tables)),
        *filters.statements,
        *copies,
        *((statement, ()) for statement in narrowed.create_others),
    ]
