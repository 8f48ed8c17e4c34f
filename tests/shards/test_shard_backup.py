"""Backup and restore with shards, also of projects that have moved (SPEC K32)."""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from sharelite.app import InShard, ShardTable, create_app
from sharelite.backup.backup_layout import BackupIndex
from sharelite.backup.backup_parts import open_part
from sharelite.backup.garbage_collection import sweep
from sharelite.common.names import CATALOG_ID
from sharelite.common.slots import SLOTS, slot_of_id, slot_of_workspace
from sharelite.config import BackupPolicy
from sharelite.storage.folder_store import FolderStore
from sharelite.storage.object_store import ObjectStore
from tests.support.asset_collection import collect_assets
from tests.support.backup_stores import backup_index
from tests.support.command_line import error_of, notes_of, output_of
from tests.support.in_process_shards import InProcessShards, in_process_shards
from tests.support.project_assets import LAYERS, AssetFiles, ProjectAssets
from tests.support.server_thread import ServerThread
from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow

FAST_BACKUP = BackupPolicy(quiet_seconds=0.02, max_lag_seconds=0.5)
#: As if the retention period were over.
EXPIRED = BackupPolicy(days=-1, grace_seconds=-60)
PLAN = AssetFiles({"plan.png": b"plan"})
MESH = AssetFiles({"mesh.glb": b"mesh"})


class Deployment:
    """Shards with one backup. Each project is alone in its slot."""

    def __init__(self, shards: InProcessShards) -> None:
        self.shards = shards
        self.backup = shards.folder / "backup"
        self._used = set[str]()

    def create(self, shard: int, workspace: str = "", **settings: Any) -> str:
        while not workspace:
            name = self.shards.workspace(shard)
            workspace = "" if slot_of_workspace(name) in self._used else name
        self._used.add(slot_of_workspace(workspace))
        created = self.shards[shard].http.post(
            f"/v1/workspaces/{workspace}/projects", json={"contract": LAYERS, **settings}
        )
        return str(created.raise_for_status().json()["id"])

    def owners(self, slot: str) -> list[int]:
        return [number for number in self.shards.serving if self.shards.services(number).catalog.slots.owns(slot)]

    def site(self, project: str) -> ProjectAssets:
        (owner,) = self.owners(slot_of_id(project))
        return ProjectAssets(self.shards[owner].http, project)

    def layers(self, project: str) -> list[str]:
        body = {"statements": [{"sql": "SELECT id FROM layer ORDER BY id"}]}
        found = self.site(project).http.post(f"/v1/projects/{project}/sql", json=body).raise_for_status().json()
        return [id for (id,) in found["results"][0]["rows"]]

    def begin_move(self, slots: str, target: int) -> None:
        self.shards[0].http.post("/v1/shards/moves", json={"slots": slots, "to": target}).raise_for_status()

    def moves(self) -> list[dict[str, Any]]:
        return list(self.shards[0].http.get("/v1/shards").json()["moves"])

    def move(self, project: str, target: int) -> None:
        self.begin_move(slot_of_id(project), target)
        wait_for(lambda: not self.moves())

    def settle(self) -> None:
        """Wait until all parts of the backup are up to date."""
        for server in self.shards.serving.values():
            wait_for(lambda http=server.http: http.get("/readyz").json()["backup"]["waiting"] == 0)  # type: ignore[misc]

    def part(self, shard: int) -> ObjectStore:
        return open_part(FolderStore(self.backup), shard)

    def index(self, shard: int, project: str) -> BackupIndex:
        index = backup_index(self.part(shard), project)
        assert index is not None
        return index

    def restore(self, at_shard: int, **body: Any) -> str:
        restored = self.shards[at_shard].http.post("/v1/backup/restore", json=body)
        assert restored.is_success and "incomplete_assets" not in restored.json(), restored.text
        return str(restored.json()["id"])

    def lose(self, shard: int) -> None:
        self.shards.stop(shard)
        shutil.rmtree(self.shards.folder / f"shard-{shard}")

    def restore_shard(self, shard: int, *options: object) -> None:
        folder = self.shards.folder
        as_shard = ("--shard", shard, "--shard-table", self.shards.table, "--assets", folder / "assets")
        output_of("restore", folder / f"shard-{shard}", "--backup", self.backup, *as_shard, *options)
        self.shards.start(shard)


def deploy(folder: Path, **options: Any) -> Iterator[Deployment]:
    with in_process_shards(folder, backup=str(folder / "backup"), backup_policy=FAST_BACKUP, **options) as shards:
        yield Deployment(shards)


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Deployment]:
    yield from deploy(tmp_path_factory.mktemp("backup"))


@pytest.fixture
def own(tmp_path: Path) -> Iterator[Deployment]:
    yield from deploy(tmp_path)


@pytest.fixture
def one_store(tmp_path: Path) -> Iterator[Deployment]:
    """The backup is also the store of assets."""
    yield from deploy(tmp_path, assets=str(tmp_path / "backup"))


def moment() -> int:
    """A time in ms since 1970 that is later than all commits so far, and earlier than the next one."""
    time.sleep(0.005)
    now = time.time_ns() // 1_000_000
    time.sleep(0.005)
    return now


def as_option(at: int) -> str:
    return datetime.fromtimestamp(at / 1000, UTC).isoformat()


def expire(part: ObjectStore) -> None:
    sweep(part, EXPIRED)
    sweep(part, EXPIRED)


def objects_of(backup: Path, project: str) -> list[Path]:
    return [path for path in backup.rglob("*") if path.is_file() and project in path.as_posix()]


def test_each_shard_has_its_own_part_and_the_commands_cover_all(shared: Deployment) -> None:  # K32
    first = shared.create(0, name="First")
    second = shared.create(1, name="Second")
    shared.site(second).add(PLAN)
    shared.settle()

    assert backup_index(shared.part(1), first) is backup_index(shared.part(0), second) is None
    assert shared.shards[1].http.get("/v1/backup").json()["address"] == f"{shared.backup}/shards/1"
    before, after = output_of("backup", "status", shared.backup).split("Shard 1: ")
    assert "First" in before and "Second" in after
    assert "1 of 1" in notes_of("backup", "verify", shared.backup, "--project", second)
    (shared.backup / "shards/1/assets" / second / PLAN.id / "0").write_bytes(b"plam")
    assert "1 of 2" in error_of("backup", "verify", shared.backup, "--project", first, "--project", second)


def test_any_shard_has_a_project_restored_by_its_owner(shared: Deployment) -> None:  # K32
    project = shared.create(1, name="Plan")
    site = shared.site(project)
    version = site.set_layer("a", site.add(PLAN).ref)
    site.set_layer("b", None)
    shared.settle()

    copy = shared.restore(0, project=f"{site.workspace()}/Plan", name="Copy")
    shared.restore(0, project=project, version=version, replace=True)

    assert (shared.layers(copy), shared.layers(project)) == (["a", "b"], ["a"])
    assert shared.site(copy).download(PLAN) == PLAN.files
    taken = shared.shards[0].http.post("/v1/backup/restore", json={"project": project})
    assert (taken.status_code, taken.json()["error"]["code"]) == (409, "already_exists")


def test_the_source_keeps_a_project_until_the_target_has_backed_it_up(shared: Deployment) -> None:  # K32
    project = shared.create(0)
    shared.site(project).add(PLAN)
    shared.settle()
    obstacle = shared.backup / "shards/1/assets" / project
    obstacle.parent.mkdir(exist_ok=True)
    obstacle.touch()

    shared.begin_move(slot_of_id(project), 1)

    wait_for(lambda: [move for move in shared.moves() if move["state"] == "cleaning" and move["problem"]])
    files = shared.shards.folder / "shard-0/projects" / project
    assert files.exists() and not shared.index(0, project).expires
    obstacle.unlink()
    wait_for(lambda: not shared.moves())
    assert not files.exists() and (obstacle / PLAN.id / "0").exists()
    assert shared.index(0, project).moved and not shared.index(0, project).deleted
    assert not shared.index(1, project).expires


def test_the_source_keeps_a_project_if_the_target_has_no_backup(tmp_path: Path) -> None:  # K32
    with in_process_shards(tmp_path) as shards:
        shards.stop(0)
        app = create_app(
            tmp_path / "shard-0",
            shard=InShard(ShardTable(shards.table), 0),
            assets=str(tmp_path / "assets"),
            backup=str(tmp_path / "backup"),
        )
        shards.serving[0] = ServerThread(tmp_path / "shard-0", app, port=shards.ports[0]).__enter__()
        deployment = Deployment(shards)
        project = deployment.create(0)

        deployment.begin_move(slot_of_id(project), 1)

        wait_for(lambda: [move for move in deployment.moves() if "the same --backup" in (move["problem"] or "")])
        assert (tmp_path / "shard-0/projects" / project).exists()


def test_a_restore_finds_the_newest_copy_or_that_of_an_earlier_time(shared: Deployment) -> None:  # K32
    project = shared.create(0, name="Old name")
    site = shared.site(project)
    site.set_layer("undone", site.add(MESH).ref)
    shared.settle()
    before = moment()
    shared.restore(0, project=project, version=1, replace=True)
    site.remove(MESH).raise_for_status()
    shared.settle()
    shared.move(project, 1)
    site = shared.site(project)
    site.set_layer("new", None)
    site.http.patch(f"/v1/projects/{project}", json={"name": "New name"}).raise_for_status()
    shared.settle()

    newest = shared.restore(0, project=project, name="Newest")
    earlier = shared.restore(0, project=project, name="Earlier", at=before)

    assert (shared.layers(newest), shared.site(newest).ids()) == (["new"], set())
    assert (shared.layers(earlier), shared.site(earlier).download(MESH)) == (["undone"], MESH.files)
    assert site.http.post("/v1/backup/restore", json={"project": f"{site.workspace()}/Old name"}).status_code == 404


def test_a_project_that_moves_back_continues_its_backup(shared: Deployment) -> None:  # K32
    project = shared.create(0)
    shared.site(project).set_layer("undone", None)
    shared.settle()
    shared.move(project, 1)
    shared.restore(1, project=project, version=1, replace=True)  # it returns with another log
    shared.site(project).set_layer("away", None)

    shared.move(project, 0)
    shared.site(project).set_layer("back", None)
    shared.settle()

    assert not shared.index(0, project).expires and shared.index(1, project).moved
    assert shared.layers(shared.restore(1, project=project)) == ["away", "back"]


def test_a_moved_project_that_is_deleted_expires_in_all_parts(own: Deployment) -> None:  # K32
    moved, *others = own.create(0), own.create(0), own.create(1)
    for project in (moved, *others):
        own.site(project).add(PLAN)
    own.settle()
    own.move(moved, 1)
    own.site(moved).http.delete(f"/v1/projects/{moved}").raise_for_status()
    wait_for(lambda: own.index(1, moved).deleted)
    own.shards.stop(0)
    own.shards.stop(1)

    expire(own.part(0))
    assert objects_of(own.backup, moved) == objects_of(own.backup / "shards/1", moved) != []
    expire(own.part(1))

    assert objects_of(own.backup, moved) == []
    assert "4 of 4" in notes_of("backup", "verify", own.backup)  # with two catalogs


def test_no_shard_collects_the_assets_of_another_if_they_are_in_the_backup(one_store: Deployment) -> None:  # K31, K32
    origin = one_store.create(0)
    other = one_store.create(1)
    one_store.site(other).add(MESH)
    site = one_store.site(origin)
    site.set_layer("a", site.add(PLAN).ref)
    fork = site.fork().project
    site.http.delete(f"/v1/projects/{origin}").raise_for_status()  # the fork still needs its bytes
    one_store.move(fork, 1)
    one_store.settle()

    for shard in (0, 1):
        collect_assets(one_store.shards[shard], days=100)
        expire(one_store.part(shard))

    assert one_store.site(other).download(MESH) == MESH.files
    assert one_store.site(one_store.restore(0, project=fork)).download(PLAN) == PLAN.files


def test_a_lost_shard_does_not_get_back_a_slot_whose_move_its_backup_lacks(own: Deployment) -> None:  # K32
    moved = own.create(1)
    stayed = own.create(1)
    own.site(stayed).set_layer("a", None)
    own.settle()
    part = own.backup / "shards/1"
    outdated = own.shards.folder / "outdated"
    own.shards.stop(1)
    shutil.copytree(part, outdated)
    own.shards.start(1)
    own.move(moved, 0)
    own.lose(1)
    shutil.rmtree(part)
    outdated.rename(part)

    own.restore_shard(1)

    assert own.owners(slot_of_id(moved)) == [0] and own.layers(stayed) == ["a"]
    assert not (own.shards.folder / "shard-1/projects" / moved).exists()
    assert own.shards[0].http.get("/v1/shards").json()["problems"] == []
    own.move(moved, 1)


def test_shards_that_go_back_in_time_keep_their_newest_slots(own: Deployment) -> None:  # K32, A12
    kept = own.create(0)
    site = own.site(kept)
    deleted = own.create(0, site.workspace())
    site.set_layer("before", site.add(PLAN).ref)
    for user in ("ada", "bob"):
        site.http.put(f"/v1/projects/{kept}/members/{user}", json={"role": "reader"}).raise_for_status()
    own.settle()
    before = moment()
    site.http.delete(f"/v1/projects/{deleted}").raise_for_status()
    own.move(kept, 1)
    own.site(kept).set_layer("after", None)
    own.site(kept).http.delete(f"/v1/projects/{kept}/members/bob").raise_for_status()
    own.settle()
    own.lose(0)
    own.lose(1)
    shutil.rmtree(own.shards.folder / "assets")

    whole = own.shards.folder / "whole"
    assert f"serve {whole} --shards 2" in notes_of("restore", whole, "--backup", own.backup, "--at", as_option(before))
    assert {path.name for path in (whole / "shards/1/projects").iterdir()} == {kept, deleted}
    assert not list((whole / "projects").iterdir()) and (whole / "assets/assets" / kept).exists()
    for shard in (0, 1):
        own.restore_shard(shard, "--at", as_option(before))

    assert own.owners(slot_of_id(kept)) == [1] and all(len(own.owners(slot)) == 1 for slot in SLOTS)
    assert (own.layers(kept), own.layers(deleted)) == (["before"], [])
    assert own.site(kept).download(PLAN) == PLAN.files
    members = own.site(kept).http.get(f"/v1/projects/{kept}/members").json()["members"]
    assert [each["user"] for each in members] == ["ada"]
    own.settle()
    assert not own.index(1, deleted).expires


def test_a_new_shard_takes_the_number_of_a_drained_one(own: Deployment) -> None:  # K32
    project = own.create(1)
    own.settle()
    own.begin_move("80-ff", 0)
    wait_for(lambda: not own.moves())
    own.settle()
    own.lose(1)
    drained = own.index(1, CATALOG_ID)
    assert drained.expires and own.index(1, project).expires

    own.shards.start(1)
    own.move(project, 1)

    assert own.index(1, CATALOG_ID).epoch != drained.epoch
    assert not own.index(1, CATALOG_ID).expires and not own.index(1, project).expires
