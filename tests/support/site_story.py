"""Two users on a copy of the site, for the tests of annotations, drawings and the storyboard."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from playwright.sync_api import Locator

from tests.support.demo_server import DemoServer
from tests.support.site_editor import SiteWindow


@dataclass
class Team:
    ada: SiteWindow
    bob: SiteWindow
    server: DemoServer
    project: str

    @property
    def both(self) -> tuple[SiteWindow, SiteWindow]:
        return self.ada, self.bob

    def sql(self, statement: str, *params: Any) -> list[list[Any]]:
        """Run a statement on the server after all edits have arrived, and wait until both windows have its version."""
        for window in self.both:
            window.wait_until_saved()
        answer = run_sql(self.server, self.project, statement, *params)
        for window in self.both:
            window.wait_for_version(answer["version"])
        return list(answer["results"][0]["rows"])

    def version(self) -> int:
        self.sql("SELECT 1")
        return self.ada.version


def run_sql(server: DemoServer, project: str, statement: str, *params: Any) -> Any:
    body = {"statements": [{"sql": statement, "params": params}]}
    status, answer = server.request("POST", f"/v1/projects/{project}/sql", body)
    assert status == 200, answer
    return answer


def button(window: SiteWindow, name: str) -> Locator:
    return window.page.get_by_role("button", name=name, exact=True)


def on_page(window: SiteWindow, x: float, y: float, z: float) -> tuple[float, float]:
    window.wait_until_still()
    left, top = window.probe("onPage", x, y, z)
    return left, top


def centre(element: Locator) -> tuple[float, float]:
    box = element.bounding_box()
    assert box
    return box["x"] + box["width"] / 2, box["y"] + box["height"] / 2
