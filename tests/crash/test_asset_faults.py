"""Assets when servers are killed, clients misbehave, and the store is full, down or silent."""

from __future__ import annotations

import random
import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import httpx
import pytest
from click.testing import CliRunner

from sharelite.__main__ import sharelite
from sharelite.assets.asset_service import ASSET_THREADS
from sharelite.config import BackupPolicy, Limits
from tests.support.asset_collection import collect_assets
from tests.support.asset_stores import STORES, StoreUnderTest
from tests.support.backup_stores import backup_index
from tests.support.command_line import output_of
from tests.support.project_assets import BINARY, LAYERS, PIECE, AssetFiles, ProjectAssets
from tests.support.server_process import ROOT, RunningServer
from tests.support.server_thread import TIMEOUT, ServerThread
from tests.support.small_disks import disks, fill
from tests.support.tenants import Caller, login
from tests.support.waiting import wait_for

pytestmark = pytest.mark.slow

OWNER = "ada:acme:owner"
CLOUD = AssetFiles({"cloud.laz": random.Random(1).randbytes(2 * PIECE + 1000)})
SMALL = AssetFiles({"small.txt": b"small"})


@pytest.fixture(params=STORES)
def store(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[StoreUnderTest]:
    with request.param(tmp_path / "store") as created:
        yield created


@pytest.fixture
def silent(monkeypatch: pytest.MonkeyPatch) -> Iterator[socket.socket]:
    """The port of a bucket that never answers."""
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "testing")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "testing")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(TIMEOUT)
        yield listener


def serve_from(bucket: socket.socket, data: Path) -> ServerThread:
    address = f"s3://bucket?endpoint=http://127.0.0.1:{bucket.getsockname()[1]}"
    return ServerThread(data, authenticate=login, assets=address, limits=Limits(asset_bucket_seconds=1))


def serve(store: StoreUnderTest, **limits: Any) -> ServerThread:
    return ServerThread(store.folder.parent / "data", authenticate=login, assets=store.address, limits=Limits(**limits))


def new_project(server: ServerThread, token: str = OWNER) -> ProjectAssets:
    return ProjectAssets(server.http, Caller(server, token).create(token.split(":")[1], contract=LAYERS), token)


def as_user(assets: ProjectAssets, token: str) -> ProjectAssets:
    return ProjectAssets(assets.http, assets.project, token)


def send_manifest(port: int, assets: ProjectAssets) -> HTTPConnection:
    connection = HTTPConnection("127.0.0.1", port, timeout=TIMEOUT)
    connection.request("PUT", f"{assets.path}/{SMALL.id}", SMALL.manifest, assets.headers | BINARY)
    return connection


def begin_piece(port: int, assets: ProjectAssets, asset: AssetFiles, number: int = 0) -> HTTPConnection:
    """Send a piece without its last byte."""
    connection = HTTPConnection("127.0.0.1", port, timeout=TIMEOUT)
    headers = assets.headers | BINARY | {"content-length": str(len(asset.pieces[number]))}
    connection.request("PUT", f"{assets.path}/{asset.id}/{number}", asset.pieces[number][:-1], headers)
    return connection


def status_of(connection: HTTPConnection) -> int:
    with connection.getresponse() as response:
        response.read()
        return response.status


def assert_told_to_retry(response: httpx.Response, status: int = 503) -> None:
    assert response.status_code == status, response.text
    assert int(response.headers["retry-after"]) >= 1
    assert "127.0.0.1" not in response.text and "objects" not in response.text, "it names the address of the store"


def test_an_upload_continues_on_a_server_that_was_killed(store: StoreUnderTest, tmp_path: Path) -> None:  # J16
    with (
        RunningServer(tmp_path / "data", "--assets", store.address) as server,
        httpx.Client(base_url=server.url, timeout=TIMEOUT) as http,
    ):
        assets = ProjectAssets(http, server.create("site", LAYERS))
        assets.missing(CLOUD)
        with closing(begin_piece(server.port, assets, CLOUD, 0)):
            assert assets.put_piece(CLOUD, 1).status_code == 204
            server.kill()
        server.start()

        assert assets.missing(CLOUD) == [0, 2]
        assert assets.download(assets.add(CLOUD)) == CLOUD.files


def test_another_editor_completes_an_abandoned_upload(store: StoreUnderTest) -> None:  # J17
    with serve(store) as server:
        assets = new_project(server)
        version = assets.set_layer("l", CLOUD.ref)
        assets.missing(CLOUD)
        assets.put_piece(CLOUD, 2)
        begin_piece(server.port, assets, CLOUD, 0).close()
        colleague = as_user(assets, "bob:acme:editor")
        info = colleague.get(CLOUD).json()

        assert (info["state"], info["received"], "url" in info) == ("missing", 1000, False)
        assert colleague.missing(CLOUD) == [0, 1]
        assert assets.download(colleague.add(CLOUD)) == CLOUD.files
        assert Caller(server, OWNER).do("GET", f"projects/{assets.project}")["version"] == version


@pytest.mark.parametrize(
    ("limits", "code", "number"),
    [
        ({"asset": 8_000_000}, "too_large", "8,000,000"),
        ({"project_assets": 8_000_000}, "too_large", "8,000,000"),
        ({"assets": 1}, "too_large", "1 assets"),
        ({"quota_bytes": 8_000_000}, "over_quota", "8,000,000"),
    ],
    ids=["asset", "project", "number", "quota"],
)
def test_an_asset_beyond_a_limit_is_refused_at_its_manifest(  # J18
    store: StoreUnderTest, limits: dict[str, int], code: str, number: str
) -> None:
    with serve(store, **limits) as server:
        assets = new_project(server)
        assets.add(SMALL)
        before = store.names()

        error = assets.put_manifest(CLOUD).json()["error"]

        assert error["code"] == code and number in error["message"]
        assert assets.put_piece(CLOUD, 0).status_code == 404
        assert store.names() == before


@pytest.mark.parametrize("kind", STORES)
def test_a_full_store_keeps_no_part_of_a_piece(kind: type[StoreUnderTest], tmp_path: Path) -> None:  # J19
    with disks(tmp_path), kind(tmp_path / "a") as store, serve(store) as server:
        assets = new_project(server)
        assets.add(SMALL)
        assets.missing(CLOUD)
        ballast = fill(tmp_path / "a")
        with ballast.open("r+b") as file:
            file.truncate(ballast.stat().st_size - PIECE // 2)

        assert_told_to_retry(assets.put_piece(CLOUD, 0))
        assets.set_layer("l", CLOUD.ref)
        assert assets.download(SMALL) == SMALL.files
        assert store.names(f"assets/{assets.project}/{CLOUD.id}/") == [f"assets/{assets.project}/{CLOUD.id}/manifest"]

        ballast.unlink()
        wait_for(lambda: assets.put_piece(CLOUD, 0).status_code == 204)
        assert assets.download(assets.add(CLOUD)) == CLOUD.files


def test_uploads_leave_room_for_commits_on_the_data_disk(tmp_path: Path) -> None:  # J19
    large = AssetFiles({"large": bytes(12 * PIECE)})
    with disks(tmp_path), ServerThread(tmp_path / "a", limits=Limits(asset_reserve=8 * PIECE)) as server:
        assets = ProjectAssets(server.http, server.project(contract=LAYERS))
        assets.missing(large)

        responses = [assets.put_piece(large, number) for number in range(4)]

        assert responses[0].status_code == 204
        assert_told_to_retry(responses[3])
        assert "nearly full" in responses[3].text
        assets.set_layer("l", large.ref)
        (tmp_path / "a" / "other").write_bytes(bytes(2 * PIECE))
        assert_told_to_retry(assets.put_manifest(SMALL))
        assert assets.get(SMALL).status_code == 404


def test_editing_continues_while_the_store_is_down(store: StoreUnderTest) -> None:  # J17, J19
    with serve(store) as server:
        assets = new_project(server)
        url = assets.url(assets.add(SMALL))
        assets.missing(CLOUD)

        with store.down():
            assert_told_to_retry(assets.put_manifest(CLOUD))
            assert_told_to_retry(assets.put_piece(CLOUD, 2))
            assert_told_to_retry(assets.get(CLOUD))
            assert_told_to_retry(server.http.get(url + "small.txt"))
            Caller(server, OWNER).create("acme", **{"from": {"project": assets.project}})
            assets.set_layer("l", CLOUD.ref)
            new_project(server).set_layer("l", None)

        assert assets.download(assets.add(CLOUD)) == CLOUD.files
        assert assets.download(SMALL) == SMALL.files


def test_reads_that_hang_leave_threads_for_other_workspaces(store: StoreUnderTest) -> None:  # J19
    with serve(store, asset_bucket_seconds=600) as server, ExitStack() as stack:
        assets = new_project(server)
        other = new_project(server, "kim:other:owner")
        url = assets.url(assets.add(SMALL)) + "small.txt"
        stack.enter_context(store.hanging(f"assets/{assets.project}/{SMALL.id}/0"))
        for _ in range(2 * ASSET_THREADS):
            stack.enter_context(closing(HTTPConnection("127.0.0.1", server.port))).request("GET", url)

        assets.set_layer("l", SMALL.ref)
        assert other.download(other.add(SMALL)) == SMALL.files


def test_uploads_to_a_silent_bucket_fail_together(silent: socket.socket, tmp_path: Path) -> None:  # J19
    """If they timed out in turn, the last one would exceed `TIMEOUT`."""
    with serve_from(silent, tmp_path) as server, ExitStack() as stack:
        assets = new_project(server)

        uploads = [stack.enter_context(closing(send_manifest(server.port, assets))) for _ in range(100)]

        Caller(server, OWNER).create("acme", **{"from": {"project": assets.project}})
        assets.set_layer("l", SMALL.ref)
        assert status_of(uploads[-1]) == 503
        assert {status_of(upload) for upload in uploads[:-1]} == {503}


def test_a_silent_bucket_does_not_block_the_shutdown(silent: socket.socket, tmp_path: Path) -> None:  # J19
    """`stop` fails after `TIMEOUT`, which is less than the patience of a backup."""
    with serve_from(silent, tmp_path) as server, closing(send_manifest(server.port, new_project(server))):
        with silent.accept()[0]:
            server.stop()


def test_slow_senders_use_only_their_share_of_the_slots(store: StoreUnderTest) -> None:  # J19
    with serve(store, body_seconds=600) as server, ExitStack() as senders:
        ada, kim, lee = (new_project(server, token) for token in (OWNER, "kim:second:owner", "lee:third:owner"))
        bob, cat, dan = (as_user(ada, f"{user}:acme:editor") for user in ("bob", "cat", "dan"))
        for assets in (ada, kim, lee):
            assets.missing(SMALL)
        connections: list[HTTPConnection] = []

        def send_slowly(assets: ProjectAssets) -> None:
            """The server asks for the body once a request has a slot."""
            headers = assets.headers | BINARY | {"content-length": "5", "expect": "100-continue"}
            for _ in range(4):
                connection = senders.enter_context(closing(HTTPConnection("127.0.0.1", server.port, timeout=TIMEOUT)))
                connection.request("PUT", f"{assets.path}/{SMALL.id}/0", None, headers)
                assert connection.sock.recv(1000).startswith(b"HTTP/1.1 100")
                connections.append(connection)

        send_slowly(ada)
        assert_told_to_retry(ada.put_piece(SMALL, 0), 429)
        send_slowly(bob)
        send_slowly(cat)
        assert_told_to_retry(dan.put_piece(SMALL, 0), 429)
        send_slowly(kim)
        assert lee.put_piece(SMALL, 0).status_code == 204
        assert status_of(connections[11]) == 429  # the newest one of the workspace with the most
        ada.set_layer("l", SMALL.ref)

        senders.close()
        for assets in (ada, dan, kim, lee):
            wait_for(lambda: assets.put_piece(SMALL, 0).status_code == 204)  # noqa: B023


def test_a_sender_that_stalls_loses_its_slot(store: StoreUnderTest) -> None:  # J19
    with serve(store) as server:
        created = new_project(server)
        created.missing(SMALL)
    with serve(store, asset_pieces=1, body_seconds=0.3) as server:
        assets = ProjectAssets(server.http, created.project, OWNER)

        with closing(begin_piece(server.port, assets, SMALL)) as stalled:
            assert status_of(stalled) == 408
            wait_for(lambda: assets.put_piece(SMALL, 0).status_code == 204)


def test_of_a_thousand_uploads_at_once_sixteen_are_received(store: StoreUnderTest) -> None:  # J19
    with serve(store, body_seconds=600, workspace_share=1.0) as server, ExitStack() as stack:
        assets = new_project(server)
        assets.missing(SMALL)
        uploads = []
        for number in range(1000):
            headers = as_user(assets, f"u{number}:acme:editor").headers | BINARY
            connection = stack.enter_context(closing(HTTPConnection("127.0.0.1", server.port, timeout=TIMEOUT)))
            headers |= {"content-length": "5", "expect": "100-continue"}
            connection.request("PUT", f"{assets.path}/{SMALL.id}/0", None, headers)
            uploads.append(connection)

        statuses = [int(upload.sock.recv(1000).split()[1]) for upload in uploads]

        assert (statuses.count(100), statuses.count(429)) == (16, 984)
        assets.set_layer("l", SMALL.ref)
        for upload in (upload for upload, status in zip(uploads, statuses, strict=True) if status == 100):
            upload.send(b"small")
            assert status_of(upload) == 204
        assert assets.put_piece(SMALL, 0).status_code == 204
        assert assets.download(SMALL) == SMALL.files


def test_a_fork_outlives_its_original_also_in_the_backup(store: StoreUnderTest, tmp_path: Path) -> None:  # J25, J28
    """The backup is in a store of the same kind, and the restored server has nothing else."""
    policy = BackupPolicy(quiet_seconds=0.02, max_lag_seconds=0.5)
    with type(store)(tmp_path / "backup") as backup:
        with ServerThread(
            tmp_path / "data", assets=store.address, backup=backup.address, backup_policy=policy
        ) as server:
            original = ProjectAssets.create(server.http, "acme")
            original.set_layer("l", original.add(CLOUD).ref)
            fork = original.fork()
            wait_for(lambda: backup_index(backup.objects, original.project))

            server.http.delete(f"/v1/projects/{original.project}").raise_for_status()
            collect_assets(server)

            assert fork.download(CLOUD) == CLOUD.files
            wait_for(lambda: (index := backup_index(backup.objects, original.project)) and index.deleted)
            wait_for(lambda: any(fork.project in name for name in backup.names("pins/")))
            wait_for(lambda: server.http.get("/readyz").json()["backup"]["waiting"] == 0)

        output_of("restore", tmp_path / "restored", "--backup", backup.address)

    with ServerThread(tmp_path / "restored") as server:
        assert server.http.get(f"/v1/projects/{original.project}").status_code == 404
        assert ProjectAssets(server.http, fork.project).download(CLOUD) == CLOUD.files


class DyingServer(RunningServer):
    def module(self, command: str) -> tuple[str, ...]:
        return "tests.support.dying_at_pins", command, str(self.data)

    def die_during(self, request: Callable[[], object]) -> None:
        """Die after the first pin that the request writes, and start again."""
        (self.working_directory() / "die").touch()
        with pytest.raises(httpx.TransportError):
            request()
        assert self.process and self.process.wait(TIMEOUT) == 1
        self.start()


def test_a_crash_in_a_fork_or_merge_leaves_no_row_without_its_asset(  # J25
    store: StoreUnderTest, tmp_path: Path
) -> None:
    files = [AssetFiles({name: name.encode()}) for name in "abcd"]
    by_ref = {asset.ref: asset for asset in files}

    def readable_rows() -> list[int]:
        """The number of rows of each project. Their files must be there."""
        counts = []
        for project in http.get("/v1/workspaces/acme/projects").json()["projects"]:
            query = {"statements": [{"sql": "SELECT model FROM layer"}]}
            rows = http.post(f"/v1/projects/{project['id']}/sql", json=query).json()["results"][0]["rows"]
            for (ref,) in rows:
                assert ProjectAssets(http, project["id"]).download(by_ref[ref]) == by_ref[ref].files
            counts.append(len(rows))
        return sorted(counts)

    with (
        DyingServer(tmp_path / "data", "--assets", store.address, PYTHONPATH=str(ROOT)) as server,
        httpx.Client(base_url=server.url, timeout=TIMEOUT) as http,
    ):
        original = ProjectAssets.create(http, "acme")
        for asset in files[:2]:
            original.set_layer(asset.id, original.add(asset).ref)

        server.die_during(original.fork)
        assert readable_rows() == [2]

        fork = original.fork()
        for asset in files[2:]:
            fork.set_layer(asset.id, fork.add(asset).ref)

        server.die_during(lambda: original.merge(fork))
        assert readable_rows() == [2, 4]

        original.merge(fork).raise_for_status()
        assert readable_rows() == [4, 4]


def test_verify_finds_lost_and_damaged_pieces_and_adding_repairs_them(  # J30
    store: StoreUnderTest, tmp_path: Path
) -> None:
    verify = ["verify", str(tmp_path / "data"), "--assets", store.address]
    with serve(store) as server:
        assets = new_project(server)
        assets.add(CLOUD)
        intact = assets.add(SMALL)
    folder = f"assets/{assets.project}/{CLOUD.id}/"
    store.objects.delete(folder + "0")
    store.objects.put(folder + "2", bytes(1000))

    result = CliRunner().invoke(sharelite, verify)

    assert result.exit_code == 1 and CLOUD.id in result.stdout and intact.id not in result.stdout
    assert "piece 0: missing" in result.stdout and "piece 2: damaged" in result.stdout
    with serve(store) as server:
        assets = ProjectAssets(server.http, assets.project, OWNER)
        assert assets.missing(CLOUD) == [0, 2]
        assert assets.download(assets.add(CLOUD)) == CLOUD.files
    output_of(*verify)
