"""`sharelite demo`: it loads the world once, finds it again, and reports what is missing."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TypeVar

import pytest
from click.testing import CliRunner

from sharelite.api.http.routes.static_pages import ClientNotBuilt
from sharelite.app import create_app
from sharelite.catalog.catalog import Catalog
from sharelite.cli.commands import demo
from sharelite.common.model import Edit, Mutation, Operation
from sharelite.project.project import Project
from tests.support.demo_data import demo_operations

T = TypeVar("T")
COUNTS = """
    SELECT (SELECT count(*) FROM annotation), (SELECT count(*) FROM route), (SELECT count(*) FROM "route.points")
"""


def with_catalog(data: Path, work: Callable[[Catalog], Awaitable[T]]) -> T:
    async def inside() -> T:
        app = create_app(data)
        async with app.running():
            return await work(app.state.backend.catalog)

    return asyncio.run(inside())


async def counts(project: Project) -> list[object]:
    """The numbers of annotations, routes and their points."""
    return list(await project.read(lambda connection: connection.execute(COUNTS).fetchall()[0]))


def test_the_demo_data_is_loaded_once_and_keeps_later_edits(tmp_path: Path) -> None:
    operations = demo_operations(60)

    async def rename(catalog: Catalog) -> int:
        async with catalog.hold(await demo.create_demo_project(catalog, operations)) as project:
            assert await counts(project) == [60, 5, 35]
            await project.mutate(Mutation("test", Edit((Operation("u", "scene", (1,), {"title": "Mine"}),))))
            return project.version

    assert [with_catalog(tmp_path, rename) for _ in range(2)] == [3, 3]


def test_a_load_that_was_interrupted_is_completed(tmp_path: Path) -> None:
    operations = demo_operations(demo.BATCH)

    async def interrupted(catalog: Catalog) -> list[object]:
        await demo.create_demo_project(catalog, operations[: demo.BATCH])
        async with catalog.hold(await demo.create_demo_project(catalog, operations)) as project:
            return await counts(project)

    assert with_catalog(tmp_path, interrupted) == [demo.BATCH, 5, 35]


def test_missing_data_of_the_demo_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(demo, "STATIC", tmp_path)
    with pytest.raises(ClientNotBuilt, match="make install"):
        demo.packaged_operations()


def test_a_missing_build_of_the_demo_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(demo, "STATIC", tmp_path)
    result = CliRunner().invoke(demo.demo, [str(tmp_path / "data"), "--port", "0", "--no-browser"])
    assert "make install" in str(result.exception)
