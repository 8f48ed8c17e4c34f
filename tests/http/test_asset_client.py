"""Assets from Python: `sharelite.open_assets`, and the embedded API."""

from __future__ import annotations

import asyncio
import random
import subprocess
import sys
from collections.abc import Coroutine, Iterator
from pathlib import Path
from typing import Any, TypeVar

import pytest
from starlette.responses import Response
from starlette.types import ASGIApp, Receive, Scope, Send

import sharelite
from sharelite.app import Identity, create_app
from sharelite.common.errors import Forbidden, NotFound
from tests.support.free_ports import free_port
from tests.support.in_process_cluster import in_process_cluster
from tests.support.project_assets import LAYERS, PIECE, AssetFiles, ProjectAssets, read_folder, write_folder
from tests.support.server_thread import TIMEOUT, ServerThread
from tests.support.tenants import Caller, login

T = TypeVar("T")
OWNER = "ada:acme:owner"
FILES = {"scene.gltf": b"{}", "tiles/0 #%.bin": random.Random(1).randbytes(2 * PIECE), "tiles/empty": b"", "😀": b"1"}
ASSET = AssetFiles(FILES)


class Proxy:
    """Records the requests for assets, and answers some itself: `failures` has statuses by the end of a path."""

    requests: list[str] = []
    failures: dict[str, list[int]] = {}

    def __init__(self, app: ASGIApp) -> None:
        self.app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        end = scope.get("path", "").rpartition("/")[2]
        self.requests.append(end)
        if not self.failures.get(end):
            return await self.app(scope, receive, send)
        while (await receive()).get("more_body"):
            pass
        status = self.failures[end].pop(0)
        code = {403: "forbidden", 404: "not_found", 429: "rate_limited"}.get(status)
        body = f'{{"error": {{"code": "{code}", "message": "no"}}}}' if code else "<html>"
        await Response(body, status, {"retry-after": "0"})(scope, receive, send)


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    data = tmp_path_factory.mktemp("client")
    app = create_app(data, authenticate=login)
    app.add_middleware(Proxy)
    with ServerThread(data, app) as running:
        yield running


@pytest.fixture(scope="module")
def source(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return write_folder(tmp_path_factory.mktemp("source"), FILES)


@pytest.fixture
def project(server: ServerThread) -> str:
    Proxy.requests.clear()
    Proxy.failures.clear()
    return Caller(server, OWNER).create("acme", contract=LAYERS, title="Site")


def address(server: ServerThread, project: str) -> str:
    return f"sharelite://127.0.0.1:{server.port}/{project}"


def run(server: ServerThread, work: Coroutine[Any, Any, T]) -> T:
    return asyncio.run_coroutine_threadsafe(work, server.loop).result(TIMEOUT)


def test_a_folder_is_added_listed_downloaded_and_removed(
    server: ServerThread, project: str, source: Path, tmp_path: Path
) -> None:  # J14
    steps: list[tuple[str, int, int]] = []
    with sharelite.open_assets(address(server, project), token=OWNER) as assets:
        added = assets.add(source, progress=lambda *step: steps.append(step))
        (listed,) = assets.list()
        assets.download(added.ref("scene.gltf"), tmp_path)

        assert (added.id, listed.id, listed.state) == (ASSET.id, ASSET.id, "ready")
        assert server.http.get(f"{listed.url}scene.gltf").content == b"{}"
        assert read_folder(tmp_path) == FILES
        assert (steps[0], steps[-1]) == (("reading", 0, added.size), ("uploading", added.size, added.size))
        with pytest.raises(ValueError, match="scene.gltf"):
            added.ref()
        assert assets.prune().removed == []
        assert [each.id for each in assets.prune(keep_days=0, dry_run=True).removed] == [added.id]
        assets.remove(added.id)
        with pytest.raises(sharelite.ProgrammingError, match="does not exist"):
            assets.get(added.id)


def test_an_upload_continues_where_it_stopped_on_a_host_that_answers(server: ServerThread, source: Path) -> None:  # J16
    begun = ProjectAssets(server.http, Caller(server, OWNER).create("acme", name="resumed"), OWNER)
    begun.missing(ASSET)
    begun.put_piece(ASSET, 1).raise_for_status()
    Proxy.requests.clear()

    url = f"sharelite://127.0.0.1:{free_port()},127.0.0.1:{server.port}/acme/resumed"
    with sharelite.open_assets(url, token=OWNER) as assets:
        assets.add(source)

    assert sorted(filter(str.isdecimal, Proxy.requests)) == ["0", "2"]
    assert begun.download(ASSET) == FILES


@pytest.mark.slow
def test_transfers_outlast_temporary_errors(
    server: ServerThread, project: str, source: Path, tmp_path: Path
) -> None:  # J19
    Proxy.failures.update({ASSET.id: [503], "0": [429, 502], "2": [404], "scene.gltf": [403, 504]})

    with sharelite.open_assets(address(server, project), token=OWNER) as assets:
        assets.download(assets.add(source).id, tmp_path)

    assert read_folder(tmp_path) == FILES
    assert not any(Proxy.failures.values())


def test_an_expired_token_is_renewed(server: ServerThread, project: str) -> None:
    tokens = iter(["", "", OWNER])

    with sharelite.open_assets(address(server, project), token=lambda: next(tokens)) as assets:
        assert assets.list() == []


def test_errors_are_those_of_the_driver(
    server: ServerThread, project: str, source: Path, tmp_path: Path
) -> None:  # J18
    Caller(server, "root").do("PATCH", "workspaces/small", {"quotas": {"bytes": PIECE}})
    small = Caller(server, "root").create("small", title="Small")
    ProjectAssets(server.http, project, OWNER).missing(ASSET)

    with sharelite.open_assets(address(server, small), token="root") as assets:
        with pytest.raises(sharelite.OperationalError, match="quota"):
            assets.add(source)
        with pytest.raises(sharelite.DataError, match="contains no files"):
            assets.add(tmp_path)
    with sharelite.open_assets(address(server, project), token=OWNER) as assets:
        with pytest.raises(sharelite.OperationalError, match="not completely uploaded"):
            assets.download(ASSET.id, tmp_path)
    with sharelite.open_assets(f"sharelite://127.0.0.1:{free_port()}/{project}", timeout=0) as assets:
        with pytest.raises(sharelite.OperationalError, match="127.0.0.1"):
            assets.list()


def test_the_client_does_not_load_the_server() -> None:
    code = "import sys, sharelite; sharelite.open_assets; print(*{name.split('.')[0] for name in sys.modules})"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    assert {"starlette", "apsw", "boto3", "jsonschema"}.isdisjoint(loaded)


def test_the_embedded_api_has_the_rights_of_its_identity(
    server: ServerThread, project: str, source: Path, tmp_path: Path
) -> None:  # J23, W14
    added = run(server, server.app.api().add_asset(project, source))
    reader = server.app.api(Identity("rea", {"acme": "reader"}))

    run(server, reader.download_asset(project, added.ref("😀"), tmp_path / "out"))

    assert (added.id, read_folder(tmp_path / "out")) == (ASSET.id, FILES)
    with pytest.raises(Forbidden):
        run(server, reader.add_asset(project, source))
    with pytest.raises(NotFound):
        run(server, server.app.api(Identity("eve")).download_asset(project, added.id, tmp_path / "no"))


def test_a_cancelled_embedded_download_leaves_nothing(server: ServerThread, project: str, tmp_path: Path) -> None:
    ProjectAssets(server.http, project, OWNER).add(ASSET)

    async def cancel_halfway() -> bool:
        task: asyncio.Task[list[Path]] = asyncio.create_task(
            server.app.api().download_asset(
                project, ASSET.id, tmp_path, progress=lambda _, done, __: done and task.cancel()
            )
        )
        await asyncio.wait([task])
        return task.cancelled()

    assert run(server, cancel_halfway())
    assert list(tmp_path.iterdir()) == []


def test_the_embedded_api_works_on_every_node(source: Path, tmp_path: Path) -> None:  # J16, K4
    with in_process_cluster(tmp_path, assets=str(tmp_path / "store")) as cluster:
        project = cluster.project(contract=LAYERS)
        first, second = (name for name in "abc" if not cluster.node(name).leading)
        api = cluster[first].app.api()

        added = cluster.run(first, api.add_asset(project, source))
        cluster.run(second, cluster[second].app.api().download_asset(project, added.id, tmp_path / "out"))

        assert read_folder(tmp_path / "out") == FILES
        assert [each.id for each in cluster.run(first, api.list_assets(project)).assets] == [ASSET.id]
        pruned = cluster.run(first, api.prune_assets(project, keep_days=0, dry_run=True))
        assert [each.id for each in pruned.removed] == [ASSET.id]
        cluster.run(first, api.remove_asset(project, added.id))
        assert cluster.run(first, api.list_assets(project)).assets == []
