"""Two users on a copy of the site, for the tests of annotations, drawings and the storyboard."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from playwright.sync_api import Locator

from tests.support.site_application import Site
from tests.support.site_editor import SiteWindow


@dataclass
class Team:
    ada: SiteWindow
    bob: SiteWindow
    site: Site

    @property
    def both(self) -> tuple[SiteWindow, SiteWindow]:
        return self.ada, self.bob

    def sql(self, statement: str, *params: Any) -> list[list[Any]]:
        """Run a statement on the server after all edits have arrived, and wait until both windows have its version."""
        for window in self.both:
            window.wait_until_saved()
        rows, version = self.site.run(statement, *params)
        for window in self.both:
            window.wait_for_version(version)
        return rows

    def version(self) -> int:
        self.sql("SELECT 1")
        return self.ada.version


def centre(element: Locator) -> tuple[float, float]:
    box = element.bounding_box()
    assert box
    return box["x"] + box["width"] / 2, box["y"] + box["height"] / 2
