"""Creates a project from a base, or deletes one, and crashes (or finds the disk full) at step n.

    python -m tests.support.project_crashes FOLDER BASE CONTRACT HASH DIGEST create|delete die|full steps|writes

Tries every third n from a random start to the last step, or every n with `writes`. Prints a JSON object:
outcome -> count.

A step is a file operation outside of SQLite, or a sync, delete or truncation by SQLite; with `writes`, also each write.
After each attempt the data directory is opened again, as after a restart.
"""

from __future__ import annotations

import asyncio
import errno
import json
import logging
import os
import random
import secrets
import shutil
import sys
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

import apsw

from sharelite.catalog.catalog import Catalog
from sharelite.catalog.catalog_records import ProjectSettings
from sharelite.common.errors import ShareliteError
from sharelite.common.model import Base
from sharelite.replication.single_server import SingleServer
from sharelite.schema.contract import Contract
from sharelite.storage.checksums import VFS
from sharelite.storage.files import Files
from tests.support.in_process_workers import resources_on
from tests.support.pipeline_internals import PipelineInternals

PROJECT = "a" * 32
DIED = 9
DONE = 0
GAVE_UP = 4
STRIDE = 3
OUTCOMES = {DIED: "died", DONE: "done", GAVE_UP: "gave up"}
STATES = {0: "there", 1: "gone"}
FILE_OPERATIONS = ("make_folder", "write", "copy", "move", "remove_folder", "sync_folder")


class StepCounter:
    """Counts steps. At step n the process exits, or the disk is full until `recovered`."""

    def __init__(self, last: int, how: str) -> None:
        self.remaining = last
        self._how = how
        self.recovered = False

    def take(self) -> None:
        self.remaining -= 1
        if self.remaining > 0 or self.recovered:
            return
        if self._how == "die":
            os._exit(DIED)
        raise OSError(errno.ENOSPC, "No space left on device")


class _File(apsw.VFSFile):
    def __init__(self, disk: Disk, name: Any, flags: list[int]) -> None:
        super().__init__(VFS, name, flags)
        self._disk = disk

    def xWrite(self, data: Any, offset: int) -> None:
        self._disk.take(self._disk.writes)
        super().xWrite(data, offset)

    def xTruncate(self, size: int) -> None:
        self._disk.take(True)
        super().xTruncate(size)

    def xSync(self, flags: int) -> None:
        self._disk.take(True)
        super().xSync(flags)


class Disk(apsw.VFS):
    def __init__(self, step: StepCounter, writes: bool) -> None:
        super().__init__("dying", VFS)
        self._step = step
        self.writes = writes

    def take(self, counts: bool) -> None:
        if not counts:
            return
        try:
            self._step.take()
        except OSError:
            raise apsw.FullError("database or disk is full") from None

    def xOpen(self, name: Any, flags: list[int]) -> apsw.VFSFile:
        return _File(self, name, flags)


def failing_files(step: StepCounter) -> Files:
    files = Files("dying")

    def counted(verb: Callable[..., Any]) -> Callable[..., Any]:
        def act(*arguments: Any) -> Any:
            step.take()
            return verb(*arguments)

        return act

    for name in FILE_OPERATIONS:
        setattr(files, name, counted(getattr(files, name)))
    return files


async def with_catalog(data: Path, files: Files, scenario: Callable[[Catalog], Any]) -> Any:
    pool = ThreadPoolExecutor(4)
    server = SingleServer(resources_on(pool, files, data))
    catalog = server.catalog
    try:
        await server.start()
        return await scenario(catalog)
    finally:
        await catalog.close()
        pool.shutdown()


class Inputs(NamedTuple):
    """A data directory, and the inputs of the project that is created there."""

    data: Path
    base: Base
    contract: Contract
    file: Path

    async def create(self, catalog: Catalog, project: str = PROJECT) -> None:
        await catalog.create_from_import(project, ProjectSettings("Rome"), self.contract, self.base, self.file, "ann")

    async def delete(self, catalog: Catalog) -> None:
        await catalog.delete(PROJECT, "ann")

    async def create_with_snapshot(self, catalog: Catalog) -> None:
        await self.create(catalog)
        async with catalog.hold(PROJECT) as project:
            await project.snapshot()


def attempt(inputs: Inputs, verb: str, last: int, how: str, writes: bool) -> int:
    """Run until the last step. Counting starts once the catalog exists, with the project that is to be deleted."""
    step = StepCounter(1 << 60, how)
    disk = Disk(step, writes)

    async def scenario(catalog: Catalog) -> int:
        if verb == "delete":
            await inputs.create_with_snapshot(catalog)
        step.remaining = last
        try:
            await getattr(inputs, verb)(catalog)
        except (ShareliteError, OSError, apsw.Error):
            return GAVE_UP
        finally:
            step.recovered = how == "full"
        return DONE if step.remaining > 0 else GAVE_UP

    end: int = asyncio.run(with_catalog(inputs.data, failing_files(step), scenario))
    disk.unregister()
    return end


def check_after_restart(inputs: Inputs) -> int:
    """The state after a restart: the complete project (0), or no trace of it and its name free (1)."""

    async def scenario(catalog: Catalog) -> int:
        known = catalog.projects.by_name("default", "Rome")
        if known is None:
            folder = inputs.data / "projects"
            assert not folder.exists() or not list(folder.iterdir()), "the project left files or records behind"
            await inputs.create(catalog, secrets.token_hex(16))
            known = catalog.projects.by_name("default", "Rome")
            left = 1
            assert known is not None
        else:
            left = 0
        async with catalog.hold(known.id) as project:
            rows: Any = await project.read(lambda reader: reader.execute("SELECT count(*) FROM layer").fetchone())
            assert (project.version, rows[0], PipelineInternals(project).row_digest) == (1, 3, inputs.base.row_digest)
        return left

    left: int = asyncio.run(with_catalog(inputs.data, Files(), scenario))
    return left


def main(folder: Path, source: Path, contract: Contract, base: Base, verb: str, how: str, writes: bool) -> None:
    logging.disable(logging.CRITICAL)
    ends: Counter[str] = Counter()
    numbers = range(1, 5_000) if writes else range(random.randint(1, STRIDE), 5_000, STRIDE)
    for number in numbers:
        data = folder / f"data{number}"
        data.mkdir()
        shutil.copy(source, data / "one.db")
        shutil.copy(source, data / "two.db")
        one, two = (Inputs(data, base, contract, data / name) for name in ("one.db", "two.db"))
        end = run_in_fork(lambda: attempt(one, verb, number, how, writes))  # noqa: B023
        left = run_in_fork(lambda: check_after_restart(two))  # noqa: B023
        shutil.rmtree(data)
        ends[OUTCOMES.get(end, f"status {end}")] += 1
        ends[STATES.get(left, f"broken after step {number}")] += 1
        if end == DONE or end not in OUTCOMES or left not in STATES:
            break
    print(json.dumps(ends))


def run_in_fork(work: Callable[[], int]) -> int:
    child = os.fork()
    if child == 0:
        try:
            os._exit(work())
        except BaseException as problem:
            print(f"{type(problem).__name__}: {problem}", file=sys.stderr, flush=True)
            os._exit(2)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


if __name__ == "__main__":
    folder, source, document, digest, rows, verb, how, which = sys.argv[1:]
    known = Base(digest, Path(source).stat().st_size, int(rows))
    main(
        Path(folder),
        Path(source),
        Contract.parse(json.loads(Path(document).read_text())),
        known,
        verb,
        how,
        which == "writes",
    )
