"""The driver and the commands work through a router, and never take the refusal of a shard as final (SPEC K22)."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from sharelite import dbapi
from sharelite.config import Limits
from tests.support.command_line import error_of, output_of
from tests.support.in_process_shards import InProcessShards, in_process_shards
from tests.support.router_thread import RouterThread, router_thread
from tests.support.server_thread import TIMEOUT

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def shards(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessShards]:
    with in_process_shards(tmp_path_factory.mktemp("shards"), limits=Limits(shard_list_seconds=TIMEOUT)) as started:
        yield started


@pytest.fixture(scope="module")
def router(shards: InProcessShards) -> Iterator[RouterThread]:
    with router_thread(shards.table) as started:
        yield started


def test_the_driver_tries_another_host_if_a_shard_refuses(shards: InProcessShards) -> None:  # K22
    workspace = shards.workspace(1)
    project = shards.project(workspace, name="Plan")
    hosts = ",".join(f"127.0.0.1:{port}" for port in shards.ports)
    for name in (project, f"{workspace}/Plan"):
        with closing(dbapi.connect(f"sharelite://{hosts}/{name}", timeout=TIMEOUT)) as connection:
            assert connection.execute("SELECT count(*) FROM note").fetchall() == [(0,)]


def test_one_connection_of_the_driver_uses_projects_on_two_shards(
    shards: InProcessShards, router: RouterThread
) -> None:
    first = shards.workspace(0)
    second = shards.workspace(1)
    shards.project(first, name="Plan")
    url = f"sharelite://127.0.0.1:{router.port}/{first}/Plan"
    with closing(dbapi.connect(url, timeout=TIMEOUT, autocommit=True)) as connection:
        connection.execute("HA CREATE DB ?", (f"{second}/Other",))
        connection.execute(f"HA USE '{second}/Other'; CREATE TABLE t(id INTEGER PRIMARY KEY)")
        assert connection.execute(f"HA USE '{second}/Other'; SELECT count(*) FROM t").fetchall() == [(0,)]
        assert connection.execute("SELECT count(*) FROM note").fetchall() == [(0,)]


def test_commands_import_copy_and_list_through_a_router(
    shards: InProcessShards, router: RouterThread, tmp_path: Path
) -> None:
    first = shards.workspace(0)
    second = shards.workspace(1)
    with closing(sqlite3.connect(tmp_path / "places.db")) as database:
        database.executescript("CREATE TABLE place(name TEXT PRIMARY KEY); INSERT INTO place VALUES ('Bern')")
    url = ("--url", router.url)
    imported = output_of("import", tmp_path / "places.db", "--name", f"{second}/Places", *url).strip()
    copied = output_of("projects", "fork", f"{second}/Places", f"{first}/Copy", *url).strip()
    assert "Bern" in output_of("sql", f"{first}/Copy", "-c", "SELECT * FROM place", *url)
    listed = output_of("projects", "list", "--json", *url)
    assert imported in listed and copied in listed
    assert "not related" in error_of("history", "merge", f"{first}/Copy", f"{second}/Places", *url)


def test_cluster_commands_reach_only_the_chosen_shard(shards: InProcessShards, router: RouterThread) -> None:
    assert "choose one with --shard" in error_of("cluster", "remove", "a", "--url", router.url)
    assert "not belong to a cluster" in error_of("cluster", "remove", "a", "--shard", 1, "--url", router.url)
    assert "this is shard 0" in error_of("cluster", "status", "--shard", 1, "--url", shards[0].url)
