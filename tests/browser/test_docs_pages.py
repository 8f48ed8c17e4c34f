"""The documentation site in a browser, behind a proxy that removes a path prefix."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.browser.conftest import Open
from tests.support.nginx_proxy import documented_proxy
from tests.support.server_process import RunningServer

PREFIX = "location /team/ { proxy_pass http://127.0.0.1:8080/; proxy_set_header Host $http_host; }"


@pytest.fixture(scope="module")
def docs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = tmp_path_factory.mktemp("docs")
    with RunningServer(folder / "data") as server, documented_proxy(PREFIX, server.url, folder / "nginx") as proxy:
        yield f"{proxy}/team/docs"


def test_pages_load_only_files_of_the_site_in_both_languages(docs: str, open_window: Open) -> None:  # W15
    page = open_window("about:blank")
    requests: list[str] = []
    errors: list[str] = []
    page.on("request", lambda request: requests.append(request.url))
    page.on("console", lambda message: errors.append(message.text) if message.type == "error" else None)
    page.goto(docs)
    page.get_by_role("link", name="Concepts", exact=True).click()
    page.wait_for_url(f"{docs}/concepts.html")
    page.get_by_role("link", name="简体中文").click()
    page.wait_for_url(f"{docs}/zh/concepts.html")
    assert page.locator("h1").inner_text() == "核心概念"
    assert errors == [] and [url for url in requests if not url.startswith(docs)] == []


@pytest.mark.parametrize(
    ("folder", "query", "heading"),
    [
        ("", "read-only view", "Read-only viewers"),
        ("", "createUndoManager", "createUndoManager()"),
        ("zh/", "断点续传", "导入与导出"),
        ("zh/", "集群调整", "调整集群"),
    ],
)
def test_search_opens_the_section(docs: str, open_window: Open, folder: str, query: str, heading: str) -> None:
    page = open_window(f"{docs}/{folder}")
    page.keyboard.press("/")
    page.keyboard.insert_text(query)
    page.keyboard.press("Enter")
    assert page.locator(":target").inner_text() == heading


def test_search_recovers_from_a_failed_download(docs: str, open_window: Open) -> None:
    page = open_window(docs)
    page.route("**/search.json", lambda route: route.abort())
    page.get_by_role("searchbox").focus()
    page.get_by_text("The search index did not load").wait_for()
    page.unroute("**/search.json")
    page.get_by_role("searchbox").fill("xyzzy")
    page.get_by_text("No results").wait_for()


def test_a_phone_has_the_navigation_in_a_menu(docs: str, open_window: Open) -> None:
    page = open_window(docs)
    page.set_viewport_size({"width": 375, "height": 700})
    page.get_by_role("button", name="Menu").click()
    page.get_by_role("link", name="HTTP API").click()
    page.wait_for_url(f"{docs}/http.html")
    assert page.evaluate("document.documentElement.scrollWidth") <= 375
