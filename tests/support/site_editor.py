"""The site editor as a user operates it, and what it really draws (`window.__site`, demo/src/view/showSite.ts)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from playwright.sync_api import Locator, Page


class SiteWindow:
    """One window of the demo."""

    def __init__(self, page: Page) -> None:
        self.page = page
        self.find("ready").wait_for()
        self.wait_until_still()

    def find(self, test_id: str) -> Locator:
        return self.page.get_by_test_id(test_id)

    def wait(self, condition: str, *arguments: Any) -> None:
        """Wait until a condition holds in the page, checked once per frame."""
        self.page.wait_for_function(condition, arg=list(arguments))

    def probe(self, name: str, *arguments: Any) -> Any:
        return self.page.evaluate("([name, ...rest]) => window.__site[name](...rest)", [name, *arguments])

    def wait_until_still(self) -> None:
        self.wait("() => window.__site?.isStill()")

    def on_page(self, point: Sequence[float], viewport: int = 0) -> tuple[float, float]:
        """Where a position in the scene is drawn, once the cameras stand still."""
        self.wait_until_still()
        x, y = self.probe("onPage", *point, viewport)
        return x, y

    @property
    def version(self) -> int:
        return int(self.find("status").get_attribute("data-version") or 0)

    def wait_until_saved(self) -> None:
        """Wait until all edits are acknowledged."""
        self.page.locator('[data-testid=status][data-connection=online][data-pending="0"]').wait_for()

    def wait_for_version(self, version: int) -> None:
        self.wait("([v]) => Number(document.querySelector('[data-testid=status]').dataset.version) >= v", version)
