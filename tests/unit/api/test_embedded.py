"""The in-process interface for the application that embeds a server: feed and mutations without a socket (SPEC W14)."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from typing import Any

import pytest

from sharelite.app import Identity, Sharelite, Transaction, create_app
from sharelite.catalog.catalog_records import ProjectSettings
from sharelite.common.errors import CursorGone, NotFound, Rejected, Unavailable
from sharelite.common.model import Statement
from sharelite.project.sql.project_sql import StatementRejected
from tests.support.write_pipelines import SCENE

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[3]
INSERT = "INSERT INTO note(id) VALUES (?)"


def run(data: Path, scenario: Callable[[Sharelite], Awaitable[None]]) -> None:
    async def main() -> None:
        app = create_app(data)
        async with app.running():
            await app.state.backend.catalog.create(ProjectSettings("Plan A"), SCENE, "ann")
            await asyncio.wait_for(scenario(app), 30)

    asyncio.run(main())


def test_an_application_runs_sql(tmp_path: Path) -> None:  # W14
    async def scenario(app: Sharelite) -> None:
        version, (inserted,) = await app.sql("plan a", Statement(INSERT, many=(("a",), ("b",))), user="job", tag="t")
        assert (version, inserted.affected) == (2, 2)
        assert (await app.sql("Plan A", "SELECT id FROM note ORDER BY id"))[1][0].rows == [("a",), ("b",)]
        with pytest.raises(StatementRejected) as rejected:
            await app.sql("Plan A", Statement(INSERT, ("a",)))
        assert rejected.value.code == "exists"
        with pytest.raises(NotFound):
            await app.sql("Plan B", "SELECT 1")

    run(tmp_path, scenario)


def test_an_application_gets_the_thumbnails_of_projects(tmp_path: Path) -> None:  # J32
    async def scenario(app: Sharelite) -> None:
        api = app.api(Identity("ann", admin=True))
        project = await api.update_project("Plan A", meta={"thumbnail": f"asset:{'a' * 64}/view 1.png"})
        (listed,) = (await api.list_projects()).projects
        for thumbnail in (project.thumbnail, listed.thumbnail):
            assert str(thumbnail).startswith(f"/v1/assets/{project.id}/") and str(thumbnail).endswith("/view%201.png")

    run(tmp_path, scenario)


def test_an_application_can_follow_and_change_a_project(tmp_path: Path) -> None:  # W14
    async def scenario(app: Sharelite) -> None:
        seen = []
        feed = app.feed("Plan A", after=0)
        async for commit in feed:
            seen.append(commit.version)
            if commit.version < 5:
                await app.sql("Plan A", Statement(INSERT, (f"n{commit.version}",)))
            else:
                break
        await feed.aclose()
        assert seen == [1, 2, 3, 4, 5]

    run(tmp_path, scenario)


def test_a_feed_without_a_version_starts_now(tmp_path: Path) -> None:  # W14
    async def scenario(app: Sharelite) -> None:
        feed = app.feed("Plan A")
        pending = asyncio.ensure_future(anext(feed))
        await asyncio.sleep(0.1)
        await app.sql("Plan A", Statement(INSERT, ("a",)))
        assert (await pending).version == 2
        await feed.aclose()

    run(tmp_path, scenario)


def test_a_feed_reports_why_it_ended(tmp_path: Path) -> None:  # W14
    async def scenario(app: Sharelite) -> None:
        with pytest.raises(CursorGone):
            await anext(app.feed("Plan A", after=9))
        catalog = app.state.backend.catalog
        deleted = asyncio.ensure_future(anext(app.feed("Plan A")))
        await asyncio.sleep(0.1)
        await catalog.delete(catalog.projects.by_name("default", "Plan A").id, "ann")
        with pytest.raises(NotFound):
            await deleted
        await catalog.create(ProjectSettings("Plan B"), SCENE, "ann")
        waiting = asyncio.ensure_future(anext(app.feed("Plan B")))
        await asyncio.sleep(0.1)
        await app.disconnect_clients()
        with pytest.raises(Unavailable):
            await waiting

    run(tmp_path, scenario)
    with pytest.raises(Unavailable):
        create_app(tmp_path).feed("Plan A")


def test_the_samples_of_the_reference_work(tmp_path: Path) -> None:
    app = create_app(tmp_path, contracts=ROOT / "contracts")
    sample: dict[str, Any] = {"sharelite": app, "Transaction": Transaction, "Mapping": Mapping, "Any": Any}
    for code in re.findall(r"^```python\n(.*?)^```$", (ROOT / "docs/embedding.md").read_text(), re.M | re.S)[1:]:
        exec(code, sample)

    async def scenario() -> None:
        async with app.running():
            project = await sample["sign_up"]("acme", "ann")
            assert (await sample["titles"]("ann"), await sample["titles"]("bob")) == (["First plan"], [])
            await app.sql(project, "INSERT INTO todo(id, title) VALUES ('a', 'Plan')")
            with pytest.raises(Rejected, match="only owners"):
                await app.api(Identity("bob", {"acme": "editor"})).call(project, "approve", {"id": "a"})
            await app.api(Identity("ann")).call(project, "approve", {"id": "a"})
            assert (await app.sql(project, "SELECT title FROM todo"))[1][0].rows == [("Approved by ann",)]

    asyncio.run(scenario())
