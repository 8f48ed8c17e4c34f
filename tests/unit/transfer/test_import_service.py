"""Imports on a disk that is full (SPEC J4)."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from sharelite.catalog.catalog import Catalog
from sharelite.catalog.catalog_records import ProjectSettings
from sharelite.common.errors import Unavailable
from sharelite.config import Limits
from sharelite.transfer.import_service import ImportService
from tests.support.faulty_disk import FaultyFiles, Steps
from tests.support.foreign_databases import SAMPLE, database_bytes
from tests.support.in_process_workers import workers_on
from tests.unit.catalog.test_catalog import run


@pytest.mark.slow
def test_an_import_can_be_finished_once_the_disk_has_space_again(tmp_path: Path) -> None:  # J4
    content = database_bytes(tmp_path / "sample.db", SAMPLE)
    steps = Steps(fault="full")

    async def scenario(catalog: Catalog) -> None:
        with ThreadPoolExecutor(2) as pool:
            imports = ImportService(catalog, FaultyFiles(steps), tmp_path, workers_on(pool), Limits())
            plan = (await imports.begin(ProjectSettings("plan"), len(content), "ann")).id
            await imports.append(plan, "ann", 0, content)
            steps.fail()
            with pytest.raises(Unavailable, match="No space left"):
                await imports.finish(plan, "ann", None)
            steps.recover()
            assert (await imports.finish(plan, "ann", None)).state == "working"
            async with asyncio.timeout(60):
                while imports.find(plan, "ann").state == "working":
                    await asyncio.sleep(0.01)
            assert (
                imports.find(plan, "ann").state == "ready" and catalog.projects.by_name("default", "plan") is not None
            )
            await imports.close()

    run(tmp_path, scenario)
