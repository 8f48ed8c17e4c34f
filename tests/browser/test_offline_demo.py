"""The demo starts, shows the world and accepts edits while there is no server."""

from __future__ import annotations

from pathlib import Path

from playwright.sync_api import Browser

from tests.browser.conftest import TIMEOUT
from tests.support.scene_editor import Scene
from tests.support.server_process import RunningServer


def test_the_demo_starts_without_a_server(chromium: Browser, tmp_path: Path) -> None:  # B2, B10
    context = chromium.new_context(viewport={"width": 1100, "height": 640}, reduced_motion="reduce")
    context.set_default_timeout(TIMEOUT)

    def opened() -> Scene:
        page = context.new_page()
        page.goto(f"{server.url}/demo/?user=Ada")
        return Scene(page)

    with RunningServer(tmp_path / "data", command="demo") as server:
        first = opened()
        first.wait_until_saved()
        first.page.evaluate("async () => { await navigator.serviceWorker.ready }")
        first.wait("() => document.querySelector('[data-testid=status]').dataset.storage === 'device'")
        first.page.close()
        server.kill()

        offline = opened()
        city = offline.city(2)
        offline.select(f"city:{city}")
        offline.slide("icon.size", 33)
        offline.shows(city, "size", 33)
        offline.page.close()

        again = opened()
        again.shows(city, "size", 33)
        server.start()
        again.wait_until_saved()
        (world,) = server.request("GET", "/v1/projects")[1]["projects"]
        statement = {"sql": 'SELECT "icon.size" FROM annotation WHERE id = ?', "params": [city]}
        status, found = server.request("POST", f"/v1/projects/{world['id']}/sql", {"statements": [statement]})
        assert (status, found["results"][0]["rows"]) == (200, [[33.0]])
    context.close()
