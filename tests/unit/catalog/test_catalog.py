"""Projects and contracts by name, on real files, across restarts (SPEC L11, L13, C7)."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sharelite.catalog.catalog import Catalog
from sharelite.catalog.catalog_records import ProjectSettings
from sharelite.catalog.contract_registry import ProjectUpgrade
from sharelite.catalog.project_folders import RESTORE_FOLDER
from sharelite.common.errors import AlreadyExists, NotFound, Rejected
from sharelite.common.model import Edit, Mutation, Operation
from sharelite.common.names import folded, valid_contract_name, valid_project_name
from sharelite.replication.single_server import SingleServer
from sharelite.schema.contract import Contract
from sharelite.storage.files import Files
from tests.support.catalog_queries import ready_projects
from tests.support.in_process_workers import resources_on
from tests.support.write_pipelines import SCENE, insert
from tests.unit.project.test_reused_names import SWAP

pytestmark = pytest.mark.portable


def run(folder: Path, scenario: Callable[[Catalog], Awaitable[Any]], files: Files | None = None) -> Any:
    async def main() -> Any:
        pool = ThreadPoolExecutor(4)
        custom_files = files or Files()
        server = SingleServer(resources_on(pool, custom_files, folder))
        catalog = server.catalog
        await server.start()
        try:
            return await scenario(catalog)
        finally:
            await catalog.close()
            pool.shutdown()

    return asyncio.run(main())


async def use(catalog: Catalog, project: str) -> int:
    """Hold a project for a moment. Returns its version."""
    async with catalog.hold(project) as opened:
        return opened.version


async def push(catalog: Catalog, document: dict[str, Any], dry_run: bool, lose_data: bool) -> list[ProjectUpgrade]:
    contracts = catalog.contracts
    contract = Contract.parse(document, "scene")
    version = contracts.next_version(contract, "ann") if dry_run else await contracts.store(contract, "ann")
    return await contracts.upgrade_all(version, "ann", lambda _: True, dry_run, lose_data)


def test_a_project_survives_a_restart(tmp_path: Path) -> None:
    async def first(catalog: Catalog) -> str:
        await catalog.contracts.put("scene", SCENE, "ann")
        record = await catalog.create(ProjectSettings("Rome"), "scene", "ann")
        async with catalog.hold(record.id) as project:
            await project.mutate(Mutation("ann", Edit((insert("note", "a"),))))
        return record.id

    async def second(catalog: Catalog) -> tuple[str, int, str | None]:
        (record,) = ready_projects(catalog)
        async with catalog.hold(record.id) as project:
            return record.id, project.version, record.contract

    name = run(tmp_path, first)
    assert run(tmp_path, second) == (name, 2, "scene")


def test_names_are_compared_without_case_and_width(tmp_path: Path) -> None:  # L13
    async def scenario(catalog: Catalog) -> None:
        await catalog.create(ProjectSettings("Rome"), SCENE, "ann")
        for twin in ("rome", "ROME", "Ｒｏｍｅ"):
            with pytest.raises(AlreadyExists):
                await catalog.create(ProjectSettings(twin), SCENE, "ann")

    run(tmp_path, scenario)


def test_a_renamed_project_keeps_its_id_and_a_deleted_one_leaves_no_files(tmp_path: Path) -> None:
    async def scenario(catalog: Catalog) -> None:
        record = await catalog.create(ProjectSettings("Rome"), SCENE, "ann")
        assert (await catalog.update(record.id, "ann", name="Roma")).id == record.id
        async with catalog.hold(record.id):
            pass
        await catalog.delete(record.id, "ann")
        with pytest.raises(NotFound):
            catalog.projects.get(record.id)
        assert not (tmp_path / "projects" / record.id).exists()
        await catalog.create(ProjectSettings("Roma"), SCENE, "ann")

    run(tmp_path, scenario)


def test_a_project_made_private_while_it_is_renamed_is_private(tmp_path: Path) -> None:
    async def first(catalog: Catalog) -> None:
        rome = (await catalog.create(ProjectSettings("Rome", public=True), SCENE, "ann")).id
        hidden, _ = await asyncio.gather(
            catalog.update(rome, "ann", public=False), catalog.update(rome, "bob", name="Roma")
        )
        assert not hidden.public
        assert [(record.name, record.public) for record in list(catalog.projects.scan(workspace="default"))] == [
            ("Roma", False)
        ]

    async def second(catalog: Catalog) -> None:
        assert [(record.name, record.public) for record in list(catalog.projects.scan(workspace="default"))] == [
            ("Roma", False)
        ]

    run(tmp_path, first)
    run(tmp_path, second)


def test_renaming_a_project_that_is_being_deleted_fails(tmp_path: Path) -> None:
    async def scenario(catalog: Catalog) -> None:
        rome = (await catalog.create(ProjectSettings("Rome"), SCENE, "ann")).id
        _, renamed = await asyncio.gather(
            catalog.delete(rome, "ann"), catalog.update(rome, "bob", name="Roma"), return_exceptions=True
        )
        assert isinstance(renamed, NotFound) and not list(catalog.projects.scan(workspace="default"))

    run(tmp_path, scenario)


def test_a_change_takes_effect_even_if_its_request_is_cancelled(tmp_path: Path) -> None:
    async def scenario(catalog: Catalog) -> None:
        rome = (await catalog.create(ProjectSettings("Rome", public=True), SCENE, "ann")).id
        changes = [
            asyncio.create_task(catalog.update(rome, "ann", public=False)),
            asyncio.create_task(catalog.contracts.put("scene", SCENE, "ann")),
        ]
        await asyncio.sleep(0.01)
        for change in changes:
            change.cancel()
        await asyncio.wait(changes)
        await catalog.update(rome, "ann", name="Roma")
        assert not catalog.projects.get(rome).public
        async with asyncio.timeout(60):
            while not catalog.contracts.newest():
                await asyncio.sleep(0.01)
        assert (await catalog.contracts.put("scene", {**SCENE, "title": "another"}, "ann")).version == 2

    run(tmp_path, scenario)


class _FailsOnce(Files):
    """Fails when the n-th folder is to be removed or created, as if the process were killed there."""

    def __init__(self, method: str) -> None:
        super().__init__()
        self._method = method

    def make_folder(self, path: Path) -> None:
        self._stop("make_folder", path)
        super().make_folder(path)

    def remove_folder(self, path: Path) -> None:
        self._stop("remove_folder", path)
        super().remove_folder(path)

    def _stop(self, method: str, path: Path) -> None:
        if method == self._method and path.parent.name == "projects":
            raise OSError("killed here")


def test_a_restart_completes_a_deletion(tmp_path: Path) -> None:  # L11
    async def first(catalog: Catalog) -> str:
        record = await catalog.create(ProjectSettings("Rome"), SCENE, "ann")
        with pytest.raises(OSError, match="killed"):
            await catalog.delete(record.id, "ann")
        return record.id

    name = run(tmp_path, first, _FailsOnce("remove_folder"))
    assert (tmp_path / "projects" / name).exists()

    async def second(catalog: Catalog) -> None:
        assert ready_projects(catalog) == []

    run(tmp_path, second)
    assert not (tmp_path / "projects" / name).exists()


def test_a_name_conflict_means_that_the_project_is_listed(tmp_path: Path) -> None:  # L11
    async def scenario(catalog: Catalog) -> None:
        created = [asyncio.create_task(catalog.create(ProjectSettings("Rome"), SCENE, "ann")) for _ in range(3)]
        await asyncio.wait(created, return_when=asyncio.FIRST_EXCEPTION)
        twin = catalog.projects.by_name("default", "Rome")
        assert twin is not None and catalog.projects.get(twin.id).state == "ready"
        results = await asyncio.gather(*created, return_exceptions=True)
        assert sum(isinstance(each, AlreadyExists) for each in results) == 2

    run(tmp_path, scenario)


def test_a_failed_creation_frees_the_name(tmp_path: Path) -> None:  # L11
    async def first(catalog: Catalog) -> None:
        with pytest.raises(OSError, match="killed"):
            await catalog.create(ProjectSettings("Rome"), SCENE, "ann")

    run(tmp_path, first, _FailsOnce("make_folder"))

    async def second(catalog: Catalog) -> None:
        assert (await catalog.create(ProjectSettings("Rome"), SCENE, "ann")).state == "ready"

    run(tmp_path, second)


def test_an_additive_contract_reaches_open_projects_at_once_and_closed_ones_when_opened(tmp_path: Path) -> None:  # C7
    extra = {"type": "object", "properties": {"a": {"type": "string"}}}
    wider = {**SCENE, "properties": {**SCENE["properties"], "extra": extra}}

    async def first(catalog: Catalog) -> None:
        await catalog.contracts.put("scene", SCENE, "ann")
        one = await catalog.create(ProjectSettings("one"), "scene", "ann")
        await catalog.create(ProjectSettings("two"), "scene", "ann")
        async with catalog.hold(one.id) as project:
            record = await catalog.contracts.put("scene", wider, "ann")
            assert (record.version, project.contract.hash, project.version) == (2, record.hash, 2)

    async def second(catalog: Catalog) -> None:
        for record in ready_projects(catalog):
            async with catalog.hold(record.id) as project:
                assert project.version == 2

    run(tmp_path, first)
    run(tmp_path, second)


def test_a_destructive_contract_requires_a_migration(tmp_path: Path) -> None:  # C7
    narrower = {**SCENE, "properties": {key: part for key, part in SCENE["properties"].items() if key != "scene"}}

    async def scenario(catalog: Catalog) -> None:
        await catalog.contracts.put("scene", SCENE, "ann")
        record = await catalog.create(ProjectSettings("one"), "scene", "ann")
        async with catalog.hold(record.id) as project:
            await project.mutate(Mutation("ann", Edit((Operation("u", "scene", (1,), {"title": "x"}),))))
            await catalog.contracts.put("scene", narrower, "ann")
            assert project.version == 2
            (planned,) = await push(catalog, narrower, dry_run=True, lose_data=False)
            assert planned.report.losses == ("scene.title: 1 value cannot be kept",) and project.version == 2
            (rejected,) = await push(catalog, narrower, dry_run=False, lose_data=False)
            assert rejected.report.problem is not None and project.version == 2
            (done,) = await push(catalog, narrower, dry_run=False, lose_data=True)
            assert done.report.problem is None and project.version == 3

    run(tmp_path, scenario)


@pytest.mark.parametrize(
    "name",
    ["", " x", "x ", ".", "..", "a/b", "a\\b", "x" * 300, "a\0b", "a\u202eb", "a\u200bb", "pаypal", "a\nb", "C:|x"],
)
def test_misleading_names_are_rejected(name: str) -> None:  # L14
    with pytest.raises(Rejected) as caught:
        valid_project_name(name)
    assert caught.value.code == "invalid"


@given(st.text(min_size=1, max_size=30))
def test_a_valid_name_is_its_own_normal_form(name: str) -> None:  # L14
    try:
        valid = valid_project_name(name)
    except Rejected:
        return
    assert valid_project_name(valid) == valid and folded(folded(valid)) == folded(valid)


@pytest.mark.parametrize("name", ["", "../x", "a..b", "a/b", "-a", "x" * 65, "a b", "é"])
def test_contract_names_are_file_names(name: str) -> None:
    with pytest.raises(Rejected):
        valid_contract_name(name)


def test_contracts_can_be_listed_while_one_is_created(tmp_path: Path) -> None:
    async def scenario(catalog: Catalog) -> None:
        puts = [asyncio.create_task(catalog.contracts.put("scene", SCENE, user)) for user in ("ann", "bob")]
        while not all(put.done() for put in puts):
            assert [record.name for record in catalog.contracts.newest()] in ([], ["scene"])
            await asyncio.sleep(0)
        assert {(await put).version for put in puts} == {1}

    run(tmp_path, scenario)


def test_an_unopenable_project_does_not_stop_a_migration(tmp_path: Path) -> None:  # C7
    async def created(catalog: Catalog) -> str:
        await catalog.contracts.put("scene", SCENE, "ann")
        await catalog.create(ProjectSettings("whole"), "scene", "ann")
        return (await catalog.create(ProjectSettings("broken"), "scene", "ann")).id

    async def scenario(catalog: Catalog) -> None:
        another = {**SCENE, "title": "another"}
        done = await push(catalog, another, dry_run=False, lose_data=False)
        problems = {one.record.name: one.report.problem for one in done}
        assert problems["whole"] is None and "log.db" in str(problems["broken"])
        assert (tmp_path / "projects" / broken / "data.db").exists()

    broken = run(tmp_path, created)
    for name in ("log.db", "data.db"):
        (tmp_path / "projects" / broken / name).write_bytes(b"")
    run(tmp_path, scenario)


def test_a_project_that_cannot_be_opened_can_be_deleted(tmp_path: Path) -> None:  # L11
    async def created(catalog: Catalog) -> str:
        return (await catalog.create(ProjectSettings("broken"), SCENE, "ann")).id

    async def scenario(catalog: Catalog) -> None:
        opening = asyncio.create_task(use(catalog, broken))
        await asyncio.sleep(0)
        await catalog.delete(broken, "ann")
        await asyncio.wait([opening])
        assert ready_projects(catalog) == [] and not (tmp_path / "projects" / broken).exists()
        assert opening.exception() is not None

    broken = run(tmp_path, created)
    for name in ("log.db", "data.db"):
        (tmp_path / "projects" / broken / name).write_bytes(b"")
    run(tmp_path, scenario)


def test_a_project_deleted_while_it_is_replaced_leaves_no_files(tmp_path: Path) -> None:  # A4
    async def scenario(catalog: Catalog) -> None:
        record = await catalog.create(ProjectSettings("Rome"), SCENE, "ann")
        other = await catalog.create(ProjectSettings("Oslo"), SCENE, "ann")
        restored = tmp_path / RESTORE_FOLDER / record.id
        shutil.copytree(tmp_path / "projects" / other.id, restored)
        with pytest.raises(NotFound):
            await catalog.replace(record.id, restored, lambda: catalog.delete(record.id, "ben"))
        assert Files().folders(tmp_path / "projects") == [other.id]

    run(tmp_path, scenario)


@pytest.mark.slow
def test_a_closed_project_follows_a_swap_that_ends_with_its_own_contract(tmp_path: Path) -> None:  # C11
    async def values(catalog: Catalog, project: str) -> list[Any]:
        async with catalog.hold(project) as opened:
            return await opened.read(lambda connection: connection.execute("SELECT a, b FROM item").fetchall())

    async def create(catalog: Catalog, name: str, *contracts: Contract) -> str:
        for each in contracts:
            await catalog.contracts.put("swap", each.document, "ann")
        record = await catalog.create(ProjectSettings(name), "swap", "ann")
        async with catalog.hold(record.id) as project:
            await project.mutate(Mutation("ann", Edit((insert("item", "1", a="A", b="B"),))))
        return record.id

    before = run(tmp_path, lambda catalog: create(catalog, "before", SWAP[0]))
    after = run(tmp_path, lambda catalog: create(catalog, "after", *SWAP[1:], SWAP[0]))

    async def check(catalog: Catalog) -> None:
        fork = await catalog.fork(before, 2, ProjectSettings(f"fork {len(ready_projects(catalog))}"), "ann")
        assert [await values(catalog, each) for each in (before, fork.id)] == [[("B", "A")]] * 2
        assert await values(catalog, after) == [("A", "B")]

    for _ in range(2):
        run(tmp_path, check)
