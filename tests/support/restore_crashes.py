"""Replaces a project by a restored one and crashes at step n, for n = 1, 2, 3 ... to the last step.

    python -m tests.support.restore_crashes FOLDER DATA BACKUP PROJECT

Prints a JSON object: outcome -> count. DATA and BACKUP must have different versions of the project.
"""

from __future__ import annotations

import asyncio
import json
import logging
import shutil
import sys
from collections import Counter
from pathlib import Path
from typing import Any

from sharelite.backup.project_restorer import Restorer, find_project
from sharelite.backup.restore_point import RestorePoint
from sharelite.catalog.catalog import Catalog
from sharelite.catalog.project_folders import RESTORE_FOLDER
from sharelite.storage.files import Files
from sharelite.storage.folder_store import open_store
from tests.support.project_crashes import DONE, OUTCOMES, Disk, StepCounter, failing_files, run_in_fork, with_catalog

EPOCH = "e" * 32


def replace_project(data: Path, backup: str, project: str, last: int) -> int:
    step = StepCounter(1 << 60, "die")
    disk = Disk(step, writes=False)
    files = failing_files(step)

    async def closed() -> None: ...

    async def scenario(catalog: Catalog) -> int:
        there = open_store(backup)
        folder = data / RESTORE_FOLDER / project
        async with catalog.hold(project):
            pass
        step.remaining = last
        Restorer(there, files, find_project(there, project)).restore(RestorePoint(), folder, project, EPOCH)
        await catalog.replace(project, folder, closed)
        return DONE

    end: int = asyncio.run(with_catalog(data, files, scenario))
    disk.unregister()
    return end if step.remaining > 0 else 5


def version_after_restart(data: Path, project: str) -> int:
    """The project's version after a restart. Checks that nothing of the restore is left over."""

    async def scenario(catalog: Catalog) -> int:
        async with catalog.hold(project) as opened:
            rows: Any = await opened.read(lambda reader: reader.execute("SELECT text FROM note").fetchall())
            assert rows == [(f"of version {opened.version}",)], rows
            assert (opened.epoch == EPOCH) == (opened.version == 3)
            assert not (data / RESTORE_FOLDER).exists()
            return int(opened.version)

    version: int = asyncio.run(with_catalog(data, Files(), scenario))
    return version


def main(folder: Path, source: Path, backup: str, project: str) -> None:
    logging.disable(logging.CRITICAL)
    ends: Counter[str] = Counter()
    for number in range(1, 1_000):
        data = folder / f"data{number}"
        shutil.copytree(source, data)
        end = run_in_fork(lambda: replace_project(data, backup, project, number))  # noqa: B023
        version = run_in_fork(lambda: version_after_restart(data, project))  # noqa: B023
        shutil.rmtree(data)
        ends[OUTCOMES.get(end, f"status {end}")] += 1
        ends[f"version {version}"] += 1
        if end not in OUTCOMES or end == DONE:
            break
    print(json.dumps(ends))


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3], sys.argv[4])
