"""The documentation site in a browser, behind a proxy that removes a path prefix."""

from __future__ import annotations

from collections.abc import Iterator
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import Page

from tests.browser.conftest import Open
from tests.support.nginx_proxy import documented_proxy
from tests.support.server_process import RunningServer

PREFIX = "location /team/ { proxy_pass http://127.0.0.1:8080/; proxy_set_header Host $http_host; }"


@pytest.fixture(scope="module")
def docs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = tmp_path_factory.mktemp("docs")
    with RunningServer(folder / "data") as server, documented_proxy(PREFIX, server.url, folder / "nginx") as proxy:
        yield f"{proxy}/team/docs"


def wait_until_interactive(page: Page) -> None:
    page.wait_for_function("() => document.querySelector('#app').__vue_app__ !== undefined")


def test_pages_load_only_files_of_the_site_in_both_languages(docs: str, open_window: Open) -> None:  # W15
    page = open_window("about:blank")
    requests: list[str] = []
    errors: list[str] = []
    page.on("request", lambda request: requests.append(request.url))
    page.on("console", lambda message: errors.append(message.text) if message.type == "error" else None)
    page.goto(docs)
    wait_until_interactive(page)
    page.get_by_role("link", name="Sync by property").click()
    page.get_by_role("link", name="glossary", exact=True).click()
    page.get_by_role("heading", name="Glossary").wait_for()
    page.go_back()
    page.get_by_role("heading", name="Conflicts").get_by_role("link").click()

    page.get_by_role("button", name="extra navigation").hover()
    page.get_by_role("link", name="简体中文").click()
    page.get_by_role("heading", name="冲突").wait_for()
    assert page.url == f"{docs}/zh/concepts.html#conflicts"
    page.wait_for_function("() => [...document.images].every((image) => image.naturalWidth > 0)")

    page.get_by_role("link", name="命令行").click()
    page.get_by_text("本页只有英文版").wait_for()
    page.get_by_role("heading", name="Command line").wait_for()
    assert page.url == f"{docs}/zh/commands.html"
    assert errors == [] and [url for url in requests if not url.startswith(docs)] == []


def test_the_chosen_theme_applies_before_the_application_loads(docs: str, open_window: Open) -> None:
    page = open_window(docs)
    wait_until_interactive(page)
    page.get_by_role("button", name="extra navigation").hover()
    page.get_by_role("switch").click()
    page.locator("html.dark").wait_for()
    page.route("**/app.*.js", lambda route: route.abort())
    page.goto(f"{docs}/zh/install.html")
    assert page.locator("html.dark").count() == 1


@pytest.mark.parametrize(
    ("folder", "query", "heading"),
    [
        ("", "read-only view", "Read-only viewers"),
        ("zh/", "createUndoManager", "createUndoManager()"),
        ("zh/", "断点续传", "导入与导出"),
        ("zh/", "集群的调整", "调整集群"),
    ],
)
def test_search_opens_the_section(docs: str, open_window: Open, folder: str, query: str, heading: str) -> None:
    page = open_window(f"{docs}/{folder}")
    wait_until_interactive(page)
    page.keyboard.press("/")
    page.get_by_role("searchbox").fill(query)
    page.locator(".result.selected .excerpt").wait_for()
    page.keyboard.press("Enter")
    page.wait_for_url(f"{docs}/{folder}*.html#*")
    assert page.locator(f"main [id='{urlsplit(page.url).fragment}']").inner_text().strip("\u200b \n") == heading


def test_a_phone_has_the_navigation_in_a_menu(docs: str, open_window: Open) -> None:
    page = open_window(f"{docs}/install.html")
    page.set_viewport_size({"width": 375, "height": 700})
    wait_until_interactive(page)
    page.get_by_role("button", name="Menu").click()
    page.get_by_role("link", name="HTTP API").click()
    page.get_by_role("heading", name="HTTP API").wait_for()
    assert page.evaluate("document.documentElement.scrollWidth") <= 375
