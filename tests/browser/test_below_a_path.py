"""Behind a proxy that serves the application below a path, and strips that path without a header."""

from __future__ import annotations

from collections.abc import Iterator

import httpx
import pytest
from playwright.sync_api import Page

from tests.browser.conftest import Open
from tests.support.nginx_proxy import documented_proxy
from tests.support.server_process import RunningServer

BELOW = """location /tools/share/ {
  proxy_pass http://127.0.0.1:8080/; proxy_http_version 1.1; proxy_set_header Host $http_host;
  proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection "upgrade";
}"""
ITEM = {"type": "object", "required": ["id"], "properties": {"id": {"type": "string"}, "title": {"type": "string"}}}
LIST = {"type": "object", "properties": {"todo": {"type": "array", "items": ITEM}}}
OPEN = """async (project) => {
  const { openStore } = await import('./client/sharelite.js');
  const { openViewer } = await import('./client/viewer.js');
  const store = await openStore({ project });
  await store.upsert('todo/a', { title: 'written' }).confirmed;
  const viewer = await openViewer({ project, pollSeconds: 0 });
  const [row] = await viewer.query('SELECT title FROM todo');
  const joined = await viewer.join();
  return [row.title, joined.get('todo/a/title')];
}"""


@pytest.fixture(scope="module")
def below(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The address of a server behind the proxy."""
    folder = tmp_path_factory.mktemp("proxy")
    with RunningServer(folder / "data") as server, documented_proxy(BELOW, server.url, folder / "nginx") as url:
        yield f"{url}/tools/share/"


def record_requests(page: Page) -> list[str]:
    """The URLs that a page requests from now on."""
    requests: list[str] = []
    page.on("request", lambda request: requests.append(request.url))
    return requests


def test_store_and_viewer_default_to_the_server_of_the_page(below: str, open_window: Open) -> None:  # W13
    made = httpx.post(f"{below}v1/projects", json={"name": "Below a path", "contract": LIST})
    page: Page = open_window(f"{below}healthz")
    assert page.evaluate(OPEN.replace("'./", f"'{below}"), made.json()["id"]) == ["written", "written"]


def test_redirects_and_locations_work_behind_a_proxy(below: str) -> None:  # W13
    with httpx.Client(base_url=below, follow_redirects=True) as http:
        made = http.post("v1/projects", json={"name": "Located", "contract": LIST})
        assert http.get(made.url.join(made.headers["location"])).json()["name"] == "Located"
        for page in ("demo", "v1/projects/"):
            answer = http.get(page)
            assert (answer.status_code, str(answer.url).startswith(below)) == (200, True)


def test_console_and_demo_load_nothing_from_other_hosts(below: str, open_window: Open) -> None:  # W15
    pages = {
        "": "v1/projects?q=&sort=title&limit=50",
        "demo/": "v1/projects",
        "demo/?project=name:Site": "v1/workspaces/default/projects?name=Site",
    }
    for address, asks in pages.items():
        page = open_window(f"{below}healthz")
        requests = record_requests(page)
        with page.expect_response(f"{below}{asks}") as answer:
            page.goto(below + address)
        assert answer.value.status == 200
        assert [url for url in requests if not url.startswith((below, "data:", "blob:"))] == []
