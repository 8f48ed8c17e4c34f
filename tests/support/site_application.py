"""The parts of the site editor around its views: the tree, the panel and the top bar."""

from __future__ import annotations

from typing import Any

from playwright.sync_api import Locator, Page

from tests.support.demo_server import DemoServer
from tests.support.server_process import RunningServer

CRACK = "annotation/crack"


class Site:
    """A project on a server."""

    def __init__(self, server: RunningServer, id: str) -> None:
        self.server = server
        self.id = id
        self.url = f"{server.url}/demo/?project={id}"
        self.path = f"/v1/projects/{id}"

    def sql(self, statement: str, *params: Any) -> list[list[Any]]:
        return self.run(statement, *params)[0]

    def run(self, statement: str, *params: Any) -> tuple[list[list[Any]], int]:
        """The rows, and the version of the project afterwards."""
        body = {"statements": [{"sql": statement, "params": params}]}
        status, answer = self.server.request("POST", f"{self.path}/sql", body)
        assert status == 200, answer
        return list(answer["results"][0]["rows"]), answer["version"]

    def get(self, path: str = "") -> Any:
        return self.server.request("GET", self.path + path)[1]


def light_site(demo: DemoServer) -> Site:
    """A fork of the building site whose layers are hidden. Drawing them in software takes most of a test's time."""
    site = Site(demo, demo.new_site())
    site.sql("UPDATE layer SET visible = 0")
    return site


def button(within: Page | Locator, name: str) -> Locator:
    """Of buttons with the same name, the one in the top bar."""
    return within.get_by_role("button", name=name, exact=True).first


def choose_in_menu(page: Page, name: str) -> None:
    button(page, "More").click()
    button(page.locator(":popover-open"), name).click()


def tree_item(page: Page, path: str) -> Locator:
    return page.locator(f'[data-row="{path}"]')


def select(page: Page, path: str, search: str = "") -> None:
    """Elements are in collapsed storeys, so they need a search."""
    page.get_by_role("searchbox", name="Search", exact=True).fill(search)
    tree_item(page, path).click()


def field(page: Page, path: str, selector: str = "input, select") -> Locator:
    return page.locator(f'.properties [data-path="{path}"]').locator(selector).first


def size_slider(page: Page) -> Locator:
    return field(page, f"{CRACK}/icon/size", "[type=range]")


def wait_for_size(page: Page, size: int) -> None:
    """Wait until the marker of the crack is drawn with this size."""
    page.wait_for_function("(size) => window.__site?.annotation('crack')?.iconSize === size", arg=size)


def save_size(page: Page, size: int) -> None:
    size_slider(page).fill(str(size))
    button(page, "OK").click()
