"""Random operations on projects with assets, and a model of what each project must be able to read.

The model gives each operation the assets that a project must have afterwards and those that it may have: a restore, a
cautious prune or an interrupted merge can leave spare ones. It then continues with the pins that are in the store.
"""

from __future__ import annotations

import random
import shutil
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import closing, nullcontext
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import httpx

from sharelite.backup.garbage_collection import sweep
from sharelite.config import BackupPolicy
from sharelite.storage.assets.asset_store import PIN_BYTES
from sharelite.storage.files import Files
from sharelite.storage.folder_store import FolderStore
from tests.http.test_backup_restore import run
from tests.support.asset_model_server import ModelServer
from tests.support.project_assets import LAYERS, PIECE, AssetFiles, ProjectAssets
from tests.support.waiting import wait_for

WORKSPACES = ("acme", "globex")
MAX_PROJECTS = 4
_SMALL = [AssetFiles({"a.gltf": b"%d" % number, "tiles/b.bin": bytes(100 << number)}) for number in range(5)]
ASSETS = {each.id: each for each in [*_SMALL, AssetFiles({"cloud.laz": random.Random(0).randbytes(PIECE + 1)})]}
#: The id of the asset, by layer.
Rows = dict[str, str]


class Pinned(NamedTuple):
    id: str
    home: str


@dataclass(eq=False)
class Site:
    """A project. `family`: the projects that it may be related to. `ready`: the assets that it must be able to read.
    `restorable`: removed ones that the backup must have. `mentioned`: all that its log may refer to."""

    api: ProjectAssets
    workspace: str
    family: str
    versions: dict[int, Rows] = field(default_factory=dict)
    pins: set[Pinned] = field(default_factory=set)
    former_pins: set[Pinned] = field(default_factory=set)
    ready: set[str] = field(default_factory=set)
    restorable: set[str] = field(default_factory=set)
    mentioned: set[str] = field(default_factory=set)

    @property
    def id(self) -> str:
        return self.api.project

    @property
    def path(self) -> str:
        return f"/v1/projects/{self.id}"

    @property
    def rows(self) -> Rows:
        return self.versions[max(self.versions)]

    @property
    def ids(self) -> set[str]:
        return {pin.id for pin in self.pins}

    def kept_versions(self) -> list[int]:
        """Those whose assets no owner has removed."""
        return [version for version, rows in sorted(self.versions.items()) if set(rows.values()) <= self.ids]


class AssetModel:
    def __init__(self, server: ModelServer, seed: int) -> None:
        self._server = server
        self._http = server.http
        self._random = random.Random(seed)
        self._sites: list[Site] = []
        self._deleted: list[Site] = []
        self._names = 0
        self._kills = 0

    def run(self, steps: int, kill_probability: float = 0.0) -> None:
        """Each round has every operation, in random order. Ends by deleting everything."""
        operations: list[Callable[[Site], object]] = [
            *[self.upload, self.edit, self.edit] * 3,
            *[self.begin_upload, self.fork, self.merge, self.prune] * 2,
            self.name_version, self.fork_across, self.roll_back, self.remove, self.drop_history, self.delete,
            self.collect, self.restore_in_place, self.restore_as_new, self.restore_deleted, self.restart,
            self.restore_everything,
        ]  # fmt: skip
        waiting: list[Callable[[Site], object]] = []
        self._server.start()
        try:
            for step in range(steps):
                waiting = waiting or self._random.sample(operations, len(operations))
                operation = waiting.pop()
                site = self._random.choice(self._sites or [self._create()])
                print(step, operation.__name__, site.id)
                stops_server = operation in (self.restart, self.restore_everything)
                is_killed = self._random.random() < kill_probability and not stops_server
                seconds = 0.002 * 100 ** self._random.random()
                with self._server.killed_after(seconds) if is_killed else nullcontext():
                    operation(site)
                while len(self._sites) > MAX_PROJECTS:
                    self.delete(self._random.choice(self._sites))
                self._check([site] if site in self._sites else [])
            self._delete_everything()
        finally:
            self._server.stop()
        self._sweep_backup(days=0.0)
        for store in (self._server.assets, self._server.backup):
            objects = [stored.name for stored in FolderStore(store).names("")]
            assert not [name for name in objects if "/" in name and not name.startswith(("projects/", "chunks/"))]

    # Operations

    def begin_upload(self, site: Site) -> None:
        asset = self._random.choice(list(ASSETS.values()))
        for number in site.api.missing(asset)[1:]:
            site.api.put_piece(asset, number).raise_for_status()
        self._expect(site, {asset.id}, [] if asset.id in site.ids else [Pinned(asset.id, site.id)])

    def upload(self, site: Site, id: str = "") -> None:
        asset = ASSETS[id or self._random.choice(list(ASSETS))]
        for number in site.api.missing(asset):
            site.api.put_piece(asset, number).raise_for_status()
        if self._random.random() < 0.8:  # otherwise the client has gone before it could confirm
            assert site.api.missing(asset) == []
        self._expect(site, {asset.id}, [] if asset.id in site.ids else [Pinned(asset.id, site.id)])
        site.ready.add(asset.id)
        for other in self._sites:
            if _pins_of(other, [asset.id]) == _pins_of(site, [asset.id]):
                other.ready.add(asset.id)

    def edit(self, site: Site) -> None:
        if not site.pins:
            self.upload(site)
        id = self._random.choice([*sorted(site.ids) * 3, None])
        site.api.set_layer(self._random.choice("ab"), None if id is None else ASSETS[id].ref)
        self._read_rows(site)

    def name_version(self, site: Site) -> None:
        body = {"name": self._name(), "version": self._random.choice(site.kept_versions())}
        self._accept(self._http.post(f"{site.path}/versions", json=body), 409)
        self._read_rows(site)

    def roll_back(self, site: Site) -> None:
        version = self._random.choice(site.kept_versions())
        self._accept(self._http.post(f"{site.path}/rollback", json={"to": version}))
        assert self._read_rows(site) == site.versions[version]

    def fork(self, site: Site, workspace: str = "") -> None:
        version = self._random.choice(site.kept_versions()[-3:])
        workspace = workspace or site.workspace
        body = {"from": {"project": site.id, "version": version}}
        fork = self._add_site(f"/v1/workspaces/{workspace}/projects", body, workspace, site)
        assert self._read_rows(fork) == site.versions[version]
        ids = set(fork.rows.values())
        if workspace == site.workspace:
            self._expect(fork, ids, _pins_of(site, ids))
        else:
            fork.family = fork.id
            self._expect(fork, ids & site.ready, [Pinned(id, fork.id) for id in ids])
        fork.ready = ids & site.ready
        self._check_copy(fork)

    def fork_across(self, site: Site) -> None:
        self.fork(site, next(name for name in WORKSPACES if name != site.workspace))

    def merge(self, site: Site) -> None:
        relatives = [other for other in self._sites if other is not site and other.family == site.family]
        if not relatives or not self._try_merge(site, self._random.choice(relatives)):
            self.fork(site)
            assert self._try_merge(site, self._sites[-1])

    def _try_merge(self, site: Site, other: Site) -> bool:
        """Restores and dropped history can keep two projects from being merged."""
        self.upload(other)
        self.edit(other)
        before = site.rows
        response = site.api.merge(other.api, prefer="theirs")
        if not response.is_success:
            assert any(code in response.text for code in ('"unrelated"', '"version_gone"')), response.text
            return False
        ids = {id for layer, id in self._read_rows(site).items() if id != before.get(layer)}
        self._expect(site, ids, _pins_of(other, other.rows.values()))
        site.ready |= ids & other.ready
        self._check([site])
        return True

    def remove(self, site: Site) -> None:
        if not (unused := sorted(site.ids - set(site.rows.values()))):
            return
        self._wait_for_backup()
        id = self._random.choice(unused)
        self._accept(site.api.remove(ASSETS[id]), 404)
        self._expect_removal(site, site.ids - {id}, site.ids - {id})

    def prune(self, site: Site) -> None:
        self._wait_for_backup()
        before = self._random.choice([None, *sorted(site.versions)[-2:]])
        named = {each["version"] for each in self._http.get(f"{site.path}/versions").json()["versions"]}
        site.api.prune(**({} if before is None else {"before": before}))
        kept = [rows for version, rows in site.versions.items() if version >= (before or 0) or version in named]
        self._expect_removal(site, site.ids & {id for rows in kept for id in rows.values()}, site.mentioned)

    def drop_history(self, site: Site) -> None:
        before = self._random.choice(sorted(site.versions))
        self._accept(self._http.delete(f"{site.path}/history", params={"before": before}))
        site.versions = {version: rows for version, rows in site.versions.items() if version >= before}

    def delete(self, site: Site) -> None:
        self._wait_for_backup()
        self._accept(self._http.delete(site.path), 404)
        self._sites.remove(site)
        self._deleted.append(site)

    def collect(self, site: Site, days: float = 1.0) -> None:
        for _ in range(2):
            self._http.post("/collect", params={"days": days}).raise_for_status()
        self._check(self._sites)

    def restart(self, site: Site) -> None:
        self._server.stop()
        self._sweep_backup(BackupPolicy().days)
        self._server.start()
        self._check(self._sites)

    def restore_in_place(self, site: Site) -> None:
        self._wait_for_backup()
        version = self._random.choice(sorted(site.versions))
        body = {"project": site.id, "version": version, "replace": True}
        assert "incomplete_assets" not in self._accept(self._http.post("/v1/backup/restore", json=body)).json()
        self._expect_restored(site, site, version)

    def restore_as_new(self, site: Site, is_newest: bool = False) -> None:
        self._wait_for_backup()
        version = max(site.versions) if is_newest else self._random.choice(sorted(site.versions))
        body = {"project": site.id, "version": None if is_newest else version}
        self._expect_restored(site, self._add_site("/v1/backup/restore", body, site.workspace), version)

    def restore_deleted(self, site: Site) -> None:
        if not self._deleted:
            self.delete(site)
        self.collect(site)
        self.restore_as_new(self._random.choice(self._deleted), is_newest=True)

    def restore_everything(self, site: Site) -> None:
        """Everything but the backup is lost."""
        server = self._server
        self._wait_for_backup()
        server.stop()
        for folder in {server.data, server.assets} - {server.backup}:
            if folder.exists():
                shutil.rmtree(folder)
        done = run("restore", server.data, "--backup", server.backup, "--assets", server.assets)
        server.start()
        assert done.exit_code == 0, done.output
        for each in self._sites:
            assert each.rows == self._read_rows(each)
            self._expect_removal(each, each.ready, each.ids)
        self._check(self._sites)
        for each in self._sites:
            self._add_missing(each)

    # The model

    def _create(self) -> Site:
        site = self._add_site(f"/v1/workspaces/{WORKSPACES[0]}/projects", {"contract": LAYERS}, WORKSPACES[0])
        self._read_rows(site)
        return site

    def _add_site(self, path: str, body: dict[str, Any], workspace: str, relative: Site | None = None) -> Site:
        name = self._name()
        response = self._accept(self._http.post(path, json={**body, "name": name}), 409)
        assert "incomplete_assets" not in response.json()
        (found,) = self._http.get(f"/v1/workspaces/{workspace}/projects", params={"name": name}).json()["projects"]
        site = Site(ProjectAssets(self._http, found["id"]), workspace, relative.family if relative else found["id"])
        self._sites.append(site)
        return site

    def _name(self) -> str:
        self._names += 1
        return f"name {self._names}"

    def _accept(self, response: httpx.Response, repeated: int = 0) -> httpx.Response:
        """`repeated`: the status if the request had its effect before a kill."""
        was_killed = self._server.kills > self._kills
        assert response.is_success or (was_killed and response.status_code == repeated), response.text
        return response

    def _read_rows(self, site: Site) -> Rows:
        query = {"statements": ["SELECT id, model FROM layer WHERE model IS NOT NULL"]}
        result = self._accept(self._http.post(f"{site.path}/sql", json=query)).json()
        rows = {layer: ref.removeprefix("asset:").split("/")[0] for layer, ref in result["results"][0]["rows"]}
        assert site.versions.setdefault(result["version"], rows) == rows
        site.mentioned |= set(rows.values())
        return rows

    def _stored_pins(self, project: str, is_backup: bool = False) -> set[Pinned]:
        store = FolderStore(self._server.backup if is_backup else self._server.assets)
        names = [stored.name.split("/")[2:] for stored in store.names("pins/")]
        return {Pinned(*name.split(".")[:2]) for owner, name in names if owner == project}

    def _expect(self, site: Site, required: set[str], possible: Iterable[Pinned]) -> None:
        """The site has kept its assets and has the `required` ones. New pins must be among the `possible` ones."""
        required = required | site.ids
        before = site.pins
        site.pins = self._stored_pins(site.id)
        assert required <= site.ids and site.pins <= before | set(possible)
        site.former_pins |= site.pins
        site.restorable -= site.ids

    def _expect_removal(self, site: Site, required: set[str], possible: set[str]) -> None:
        before = site.pins
        site.pins = self._stored_pins(site.id)
        assert required <= site.ids <= possible and site.pins <= before
        site.restorable |= site.ready - site.ids
        site.ready &= site.ids

    def _expect_restored(self, original: Site, site: Site, version: int) -> None:
        rows = original.versions[version]
        required = original.ready | (original.restorable & set(rows.values()))
        site.versions = {each: rows for each, rows in original.versions.items() if each <= version}
        site.mentioned |= original.mentioned
        assert self._read_rows(site) == rows
        self._expect(site, required, original.former_pins)
        site.ready = set(required)
        self._check_copy(site)

    def _check_copy(self, site: Site) -> None:
        self._check([site])
        self._add_missing(site)

    def _add_missing(self, site: Site) -> None:
        """An unfinished upload reaches neither the backup nor another workspace. An editor adds its files again."""
        for id in sorted(set(site.rows.values()) - site.ids):
            self.upload(site, id)

    def _wait_for_backup(self) -> None:
        def is_complete() -> bool:
            pinned = {site: {pin.id for pin in self._stored_pins(site.id, is_backup=True)} for site in self._sites}
            is_idle = self._http.get("/readyz").json()["backup"] == {
                "behind_seconds": 0,
                "waiting": 0,
                "failing": False,
            }
            return is_idle and all(site.ready <= ids for site, ids in pinned.items())

        wait_for(is_complete)

    def _sweep_backup(self, days: float) -> None:
        """The server must be stopped, because nothing is spared for being recent."""
        for _ in range(2):
            sweep(FolderStore(self._server.backup), BackupPolicy(days=days, grace_seconds=0.0))

    def _check(self, downloading: Iterable[Site]) -> None:
        """Compare all pins and the recorded usage with the model, and read all files of some projects."""
        collected_after = self._kills

        def is_settled() -> bool:
            nonlocal collected_after
            self._http.get("/readyz")  # restarts a killed server
            if (kills := self._server.kills) > collected_after:  # this removes and counts what the kill has left
                self._http.post("/collect", params={"days": 0}).raise_for_status()
                collected_after = kills
            owners = {stored.name.split("/")[2] for stored in FolderStore(self._server.assets).names("pins/")}
            return owners <= {site.id for site in self._sites} and self._recorded_usage() == self._usage()

        wait_for(is_settled)
        self._kills = collected_after
        assert all(self._stored_pins(site.id) == site.pins for site in self._sites)
        for site in downloading:
            assert site.api.ids() == site.ids
            for id in site.ready:
                assert site.api.download(ASSETS[id]) == ASSETS[id].files

    def _usage(self) -> dict[str, int]:
        usage = Counter[str]()
        for workspace, pin in {(site.workspace, pin) for site in self._sites for pin in site.pins}:
            usage[workspace] += len(ASSETS[pin.id].manifest) + sum(map(len, ASSETS[pin.id].pieces))
        for site in self._sites:
            usage[site.workspace] += PIN_BYTES * len(site.pins)
        return dict(+usage)

    def _recorded_usage(self) -> dict[Any, Any]:
        with closing(Files().data(self._server.data / "catalog" / "data.db", "read")) as catalog:
            return {row[0]: row[1] for row in catalog.execute("SELECT workspace, bytes FROM asset_usage WHERE bytes")}

    def _delete_everything(self) -> None:
        for site in self._sites:
            for id in sorted(site.ids - site.ready):
                self.upload(site, id)
        self._check(self._sites)
        for site in list(self._sites):
            self.delete(site)
        self._check([])
        self._wait_for_backup()
        self.collect(self._deleted[-1], days=31.0)


def _pins_of(site: Site, ids: Iterable[str]) -> set[Pinned]:
    wanted = set(ids)
    return {pin for pin in site.pins if pin.id in wanted}
