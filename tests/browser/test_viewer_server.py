"""A viewer in a real browser on a project of a real server: directly, through nginx, and after the server is gone."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, Page

from sharelite.config import SnapshotPolicy
from tests.browser.conftest import window_opener
from tests.browser.test_viewer import evaluate
from tests.support.command_line import output_of
from tests.support.nginx_proxy import caching_proxy
from tests.support.server_process import RunningServer
from tests.support.server_thread import ServerThread

TEXT = {"type": "string"}
CONTRACT = {
    "$schema": "https://json-schema.org/draft/2020-12/schema",
    "type": "object",
    "properties": {
        "part": {
            "type": "array",
            "x-sql": {"index": [["assembly"]]},
            "items": {
                "type": "object",
                "required": ["id", "assembly"],
                "properties": {
                    "id": TEXT, "assembly": TEXT, "mesh": TEXT, "mass": {"type": "number", "default": 1},
                },
            },
        }
    },
}  # fmt: skip
MESH = 30_000
BATCH = 900
OPEN = """async ([project, options]) => {
  const { openViewer } = await import('/client/viewer.js');
  window.viewer = await openViewer({ project, pollSeconds: 0, ...options });
  return viewer.snapshot;
}"""


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    with RunningServer(tmp_path_factory.mktemp("viewed") / "data") as running:
        yield running


@pytest.fixture(scope="module", params=[BATCH, pytest.param(7 * BATCH + 600, marks=pytest.mark.long)])
def large(server: RunningServer, request: pytest.FixtureRequest) -> str:
    """27 MB or more than 200 MB of meshes, sent as an editor sends them."""
    project = server.create(f"Large {request.param}", CONTRACT)
    mesh = "0123456789" * (MESH // 10)
    for start in range(0, request.param, BATCH):
        numbers = range(start, min(start + BATCH, request.param))
        rows = [["i", "part", [f"p{n:05d}"], {"assembly": f"a{n // 20}", "mesh": mesh}] for n in numbers]
        status, answer = server.request(
            "POST", f"/v1/projects/{project}/mutations", json.dumps({"changes": rows}).encode()
        )
        assert status == 200, answer
    return project


@pytest.fixture
def page(chromium: Browser, server: RunningServer) -> Iterator[Page]:
    with window_opener(chromium) as open_one:
        yield open_one(f"{server.url}/healthz")


def open_viewer(page: Page, project: str, **options: Any) -> dict[str, Any]:
    snapshot: dict[str, Any] = page.evaluate(OPEN, [project, options])
    return snapshot


def change(server: RunningServer, project: str, part: str, **values: object) -> int:
    body = {"changes": [["u", "part", [part], values]]}
    status, answer = server.request("POST", f"/v1/projects/{project}/mutations", body)
    assert status == 200, answer
    return int(answer["version"])


def test_a_viewer_behind_nginx_downloads_less_than_one_percent(
    chromium: Browser, server: RunningServer, large: str, tmp_path: Path
) -> None:  # V3
    with caching_proxy(server.url, tmp_path / "nginx") as proxy, window_opener(chromium) as open_one:
        pages = [open_one(f"{proxy}/healthz") for _ in range(2)]
        for page in pages:
            size = open_viewer(page, large)["size"]
            assert evaluate(page, "viewer.fetch('part/p00621/assembly')")["value"] == "a31"
            count = "viewer.query('SELECT count(*) AS n FROM part WHERE assembly = ?', ['a30'])"
            assert evaluate(page, count)["value"] == [{"n": 20}]
            spent = evaluate(page, "viewer.traffic")["value"]
            assert spent["bytes"] <= 65_536 and spent["bytes"] < size / 100 and spent["requests"] <= 6
        log = [line for line in (tmp_path / "nginx/access.log").read_text().splitlines() if ".db" in line]
        assert log and all(" 206 " in line for line in log if "GET" in line and "/v1/snapshots/" in line)
        assert evaluate(pages[0], "viewer.fetch('part/p00622/mesh').then((mesh) => mesh.length)")["value"] == MESH
        server.kill()
        try:
            assert evaluate(pages[1], "viewer.fetch('part/p00622/mesh').then((mesh) => mesh.length)")["value"] == MESH
            assert evaluate(pages[1], "viewer.refresh()")["code"] in {"unavailable", "unreachable"}
        finally:
            server.start()


def test_refreshing_a_viewer_downloads_only_changed_pages(page: Page, server: RunningServer, large: str) -> None:  # V5
    before = open_viewer(page, large)["version"]
    page.evaluate(
        """() => {
          window.updates = [];
          viewer.subscribe('part/p00777', (part, info) => updates.push([part.mass, info.version, info.paths]));
        }"""
    )
    count = "viewer.query('SELECT count(*) AS n FROM part WHERE assembly >= ?', ['a3'])"
    total = evaluate(page, count)
    page.wait_for_function("() => updates.length === 1")
    version = change(server, large, "p00777", mass=12.5)
    assert evaluate(page, "viewer.refresh()")["value"] is True
    assert evaluate(page, "[viewer.snapshot.version, updates.at(-1)]")["value"] == [
        version,
        [12.5, version, ["part/p00777/mass"]],
    ]
    spent = evaluate(page, "viewer.traffic.bytes")["value"]
    assert evaluate(page, count) == total
    assert evaluate(page, "viewer.traffic.bytes")["value"] - spent <= 65_536
    assert evaluate(page, "viewer.refresh()")["value"] is False
    assert before < version


def test_viewers_of_retired_versions_continue_with_a_newer_one(chromium: Browser, tmp_path: Path) -> None:  # V5, I6
    opened = "async ([project]) => (window.viewers ??= []).push(await (await import('/client/viewer.js')).openViewer({"
    fetch = "viewer.fetch('note/n399/text').catch(({ code, message }) => [code, message.includes('refresh()')])"
    with ServerThread(tmp_path / "data") as server, window_opener(chromium) as open_one:
        project = server.project()
        page = open_one(f"{server.url}/healthz")
        for turn in range(6):
            rows = [["s", "note", [f"n{n}"], {"text": f"{turn}" * 2000}] for n in range(400)]
            server.http.post(f"/v1/projects/{project}/mutations", json={"changes": rows}).raise_for_status()
            server.http.head(f"/v1/projects/{project}/db").raise_for_status()
            if turn < 5:
                page.evaluate(opened + " project, pollSeconds: 0 }))", [project])
        snapshots = server.app.state.backend.catalog.snapshot_stores.of(project)
        assert len(snapshots.retire_old(SnapshotPolicy(keep_unread_seconds=0, keep_read_seconds=0), 1e12)) == 5
        assert page.evaluate(f"Promise.all(viewers.map((viewer) => {fetch}))") == [["retired", True]] * 5
        assert page.evaluate("Promise.all(viewers.map((viewer) => viewer.refresh()))") == [True] * 5
        assert page.evaluate(f"Promise.all(viewers.map((viewer) => {fetch}))") == ["5" * 2000] * 5


def test_a_viewer_becomes_a_store_at_its_version_and_receives_later_commits(
    page: Page, server: RunningServer
) -> None:  # V7
    project = server.create("Small", CONTRACT)
    rows = [["i", "part", [f"p{n}"], {"assembly": "a"}] for n in range(500)]
    server.request("POST", f"/v1/projects/{project}/mutations", {"changes": rows})
    seen = open_viewer(page, "name:Small")["version"]
    version = change(server, project, "p7", mass=3.5)
    parts: list[str | None] = []
    page.on("request", lambda sent: parts.append(sent.headers.get("range")) if sent.url.endswith("/db") else None)
    page.evaluate("""async () => { window.store = await viewer.join(); }""")
    page.wait_for_function("([version]) => store.status.version >= version", arg=[version])
    assert page.evaluate("() => [store.get('part/p7/mass'), store.get('part').length]") == [3.5, 500]
    assert parts == ["bytes=0-0"] and seen < version, "the file is already loaded; the server only reports the rights"
    sent = "store.set('part/p7/mass', 4.5).confirmed.then(({ kind }) => kind)"
    assert page.evaluate(f"() => {sent}") == "committed"
    assert evaluate(page, "viewer.fetch('part/p7/mass')")["value"] == 1, "the viewer still shows its own version"


def test_a_private_project_requires_a_signed_url_or_a_token(chromium: Browser, tmp_path: Path) -> None:  # V6
    keys = tmp_path / "keys.json"

    def token(*rights: str) -> str:
        return output_of("token", "--key", keys, "--create", "--user", "ada", *rights).strip()

    owner = {"authorization": f"Bearer {token('--admin')}"}
    with RunningServer(tmp_path / "data", "--keys", str(keys)) as server, window_opener(chromium) as open_one:
        made = server.request("POST", "/v1/projects", {"name": "Größe, 'x' & y", "contract": CONTRACT}, owner)[1]["id"]
        rows = {"changes": [["i", "part", ["p1"], {"assembly": "a"}]]}
        assert server.request("POST", f"/v1/projects/{made}/mutations", rows, owner)[0] == 200
        page = open_one(f"{server.url}/healthz")
        rejected = page.evaluate(f"([project]) => ({OPEN})([project, {{}}]).catch(({{ code }}) => code)", [made])
        assert rejected == "unauthenticated"
        authorized: list[bool] = []
        page.context.on(
            "request", lambda sent: authorized.append("authorization" in sent.headers) if ".db" in sent.url else None
        )
        open_viewer(page, "name:Größe, 'x' & y", token=token("--project", made, "--role", "reader"))
        assert evaluate(page, "viewer.fetch('part/p1/assembly')")["value"] == "a"
        assert authorized and not any(authorized)
