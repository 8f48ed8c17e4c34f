"""Roles and scopes across restarts, full disks, copies and restores (SPEC P34, P35)."""

from __future__ import annotations

import copy
import itertools
import time
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from sharelite.backup.project_restorer import no_progress
from sharelite.backup.restore_all import restore_everything
from sharelite.storage.files import Files
from sharelite.storage.folder_store import open_store
from tests.http.test_backup_restore import FAST_BACKUP, run
from tests.support.backup_stores import wait_for_backup
from tests.support.building_site import MARKER, OWNER, SITE, create_site
from tests.support.changing_site import not_empty
from tests.support.scoped_sockets import follow, load_scope
from tests.support.server_thread import ServerThread
from tests.support.small_disks import disks, fill
from tests.support.tenants import Caller, login
from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow


def move_pipe(layer: str) -> dict[str, Any]:
    return {"changes": [["u", "element", ["pipe"], {"layer": layer}]]}


def with_backup(folder: Path) -> ServerThread:
    return ServerThread(folder / "data", authenticate=login, backup=str(folder / "kept"), backup_policy=FAST_BACKUP)


def backed_up_site(server: ServerThread, folder: Path) -> str:
    owner = Caller(server, OWNER)
    site = create_site(owner)
    version = owner.do("POST", f"projects/{site}/mutations", move_pipe("walls"))["version"]
    wait_for_backup(open_store(str(folder / "kept")), site, version)
    wait_for(lambda: server.http.get("/readyz").json()["backup"]["waiting"] == 0)
    return site


def test_a_feed_continues_from_a_file_that_was_loaded_before_a_restart(tmp_path: Path) -> None:  # P34
    with ServerThread(tmp_path / "data", authenticate=login) as server:
        site = create_site(Caller(server, OWNER))
        loaded = load_scope(server, site, "con")
        Caller(server, OWNER).do("POST", f"projects/{site}/mutations", move_pipe("walls"))
    with ServerThread(tmp_path / "data", authenticate=login) as server, server.open(site, "con", **loaded.hello) as con:
        rows = follow(con, loaded, loaded.hello["cursor"] + 1)
        assert len(rows["element"]) == 3 and rows == not_empty(load_scope(server, site, "con").rows)


def test_a_small_scope_opens_on_a_small_disk_and_its_feed_outlasts_a_full_one(tmp_path: Path) -> None:  # P34
    with disks(tmp_path), ServerThread(tmp_path / "a", authenticate=login) as server:
        owner = Caller(server, OWNER)
        site = create_site(owner)
        loaded = load_scope(server, site, "con")
        with server.open(site, "con", **loaded.hello) as con:
            ballast = fill(tmp_path / "a")
            layers = itertools.cycle(["walls", "secret-vault"])
            wait_for(lambda: owner.status("POST", f"projects/{site}/mutations", move_pipe(next(layers))) == 503)
            assert Caller(server, "gus").status("GET", f"projects/{site}/db") == 503
            ballast.unlink()
            wait_for(lambda: owner.status("POST", f"projects/{site}/mutations", move_pipe("walls")) == 200)
            now = load_scope(server, site, "con")
            assert follow(con, loaded, now.hello["cursor"]) == not_empty(now.rows)


def test_a_restore_resets_the_feed_of_a_file_that_it_has_replaced(tmp_path: Path) -> None:  # P35
    with with_backup(tmp_path) as server:
        site = backed_up_site(server, tmp_path)
        before = load_scope(server, site, "con")
        version = before.hello["cursor"]
        Caller(server, "root").do("POST", "backup/restore", {"project": site, "version": version - 1, "replace": True})
        Caller(server, OWNER).do("POST", f"projects/{site}/mutations", move_pipe("secret-vault"))
        after = load_scope(server, site, "con")
        assert (len(before.rows["element"]), len(after.rows["element"])) == (3, 2)
        with server.open(site, "con", **before.hello) as con:
            assert con.receive()["type"] == "reset"


def test_a_restored_server_gives_each_member_the_same_scope(tmp_path: Path) -> None:  # P30
    with with_backup(tmp_path) as server:
        site = backed_up_site(server, tmp_path)
        rows = {user: load_scope(server, site, user).rows for user in ("gus", "con")}
    restore_everything(open_store(str(tmp_path / "kept")), Files(), tmp_path / "restored", None, no_progress)
    with ServerThread(tmp_path / "restored", authenticate=login) as server:
        assert {user: load_scope(server, site, user).rows for user in rows} == rows


def test_a_restore_does_not_silently_bring_looser_rules_back(tmp_path: Path) -> None:  # A14
    looser = copy.deepcopy(SITE)
    del looser["x-access"]["guest"]["element"]["hide"]
    with with_backup(tmp_path) as server:
        root = Caller(server, "root")
        root.do("PUT", "contracts/site", looser)
        site = root.create("acme", contract="site", title="Harbour")
        wait_for_backup(open_store(str(tmp_path / "kept")), site, 1)
        then = time.time() + 0.002
        wait_for(lambda: time.time() > then + 0.002)
        root.do("PUT", "contracts/site", SITE)
        request = {"project": site, "version": 1, "replace": True}
        refused = root.send("POST", "backup/restore", request)
        assert refused.status_code == 409 and "more than now: guest." in refused.text
        root.do("POST", "backup/restore", request | {"old_access": True})
        wait_for(lambda: server.http.get("/readyz").json()["backup"]["waiting"] == 0)
    done = run("restore", tmp_path / "restored", "--backup", tmp_path / "kept", "--at", datetime.fromtimestamp(then))
    assert "acme/Harbour has older rules, which may allow more: guest." in done.output


def test_a_fork_has_the_rules_but_not_the_members_of_its_origin(tmp_path: Path) -> None:  # P30, P32
    with ServerThread(tmp_path / "data", authenticate=login) as server:
        owner = Caller(server, OWNER)
        site = create_site(owner)
        fork = owner.create("acme", **{"from": {"project": site}})
        assert Caller(server, "gus").status("GET", f"projects/{fork}/db") == 404
        owner.do("PUT", f"projects/{fork}/members/gus", {"role": "guest"})
        rows = load_scope(server, fork, "gus").rows
        assert rows == load_scope(server, site, "gus").rows and MARKER not in repr(rows)
        with server.open(fork, "gus", **load_scope(server, site, "gus").hello) as gus:
            assert gus.receive()["type"] == "reset"
