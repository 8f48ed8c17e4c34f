"""What the scene editor downloads, and when."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pytest
from playwright.sync_api import Browser

from tests.browser.conftest import TIMEOUT
from tests.support.scene_editor import NEAR, Scene
from tests.support.server_process import RunningServer

#: Preloaded by the page itself, not by a script.
EARLY = (".wasm", ".png", ".bin", ".woff2")
#: Maximum uncompressed bytes until the scene is visible, without the project.
FIRST_LOAD = 2_950_000
#: Holds back animation frames while an element with the test id `%s` exists, until a test releases them. The page loads
#: icons one frame after it has shown the panels, and names one frame after it is ready.
HELD = """
const next = window.requestAnimationFrame.bind(window), held = [];
window.requestAnimationFrame = (act) => (document.querySelector('[data-testid=%s]') ? held.push(act) : next(act));
window.__frames = () => { window.requestAnimationFrame = next; held.forEach((act) => next(act)); };
"""
SIZES = "() => performance.getEntriesByType('resource').map((entry) => [entry.name, entry.decodedBodySize])"
ENTRIES = "() => performance.getEntriesByType('resource').map((entry) => [entry.name, entry.initiatorType])"


def test_resources_are_preloaded_and_requested_once(chromium: Browser, demo: RunningServer) -> None:
    page = chromium.new_context().new_page()
    page.set_default_timeout(TIMEOUT)
    requests: Counter[str] = Counter()
    page.on("request", lambda request: requests.update([request.url]))
    page.goto(f"{demo.url}/demo/")
    Scene(page)
    kinds = {name.rsplit("/", 1)[-1]: kind for name, kind in page.evaluate(ENTRIES)}
    assert {kind for name, kind in kinds.items() if name.endswith(EARLY)} == {"link"}
    assert {kind for name, kind in kinds.items() if name.startswith("sqlite-wasm")} == {"other"}, "a link, not a script"
    assert [url for url, times in requests.items() if times > 1] == []
    sizes = {name.rsplit("/", 1)[-1]: size for name, size in page.evaluate(SIZES) if "/demo/" in name}
    assert len(sizes) > 5 and min(sizes.values()) > 0
    assert sum(sizes.values()) <= FIRST_LOAD, sizes
    page.context.close()


def test_the_panels_can_be_used_before_the_scene_is_drawn(chromium: Browser, demo: RunningServer) -> None:
    page = chromium.new_context(reduced_motion="reduce").new_page()
    page.set_default_timeout(TIMEOUT)
    page.add_init_script(HELD % "sidebar")
    page.goto(f"{demo.url}/demo/")
    button = page.get_by_test_id("cities").locator("button").nth(3)
    city = str(button.get_attribute("data-testid")).removeprefix("city:")
    button.click()
    page.get_by_test_id("form").wait_for()
    assert page.evaluate("() => window.__scene.count") == 0

    page.evaluate("() => window.__frames()")
    scene = Scene(page)
    assert scene.evaluate("() => window.__scene.camera().lon") == pytest.approx(scene.drawn(city)["lon"], abs=NEAR)
    page.context.close()


def test_remote_changes_during_startup_are_kept(chromium: Browser, demo: RunningServer) -> None:
    (project,) = (each["id"] for each in demo.request("GET", "/v1/projects")[1]["projects"] if each["name"] == "World")

    def sql(statement: str) -> Any:
        return demo.request("POST", f"/v1/projects/{project}/sql", {"statements": [statement]})[1]["results"][0]

    city = sql("SELECT id FROM annotation ORDER BY population LIMIT 1")["rows"][0][0]
    page = chromium.new_context(reduced_motion="reduce").new_page()
    page.set_default_timeout(TIMEOUT)
    page.add_init_script(HELD % "ready")
    page.goto(f"{demo.url}/demo/")
    page.get_by_test_id("ready").wait_for()
    sql(f"""UPDATE annotation SET "icon.size"=21, name='Elsewhere' WHERE id='{city}'""")
    for _ in range(TIMEOUT // 50):  # `wait_for_function` itself needs frames.
        if page.evaluate("(id) => window.__scene.drawn(id).size", city) == 21:
            break
        page.wait_for_timeout(50)
    page.evaluate("() => window.__frames()")
    scene = Scene(page)
    scene.find("theme").click()  # This redraws everything.
    scene.wait("() => window.__scene.still")
    assert scene.drawn(city)["size"] == 21
    page.context.close()


def test_a_phone_shows_the_whole_globe(chromium: Browser, demo: RunningServer) -> None:
    page = chromium.new_context(viewport={"width": 390, "height": 800}, reduced_motion="reduce").new_page()
    page.set_default_timeout(TIMEOUT)
    page.goto(f"{demo.url}/demo/")
    edges = Scene(page).evaluate("() => [-45, 90].map((lon) => window.__scene.projectPlace(lon, 30))")
    assert all(edge["visible"] and 0 < edge["x"] < 390 for edge in edges), edges
    page.context.close()


def test_a_browser_without_webgl_gets_an_explanation(chromium: Browser, demo: RunningServer) -> None:
    page = chromium.new_context().new_page()
    page.set_default_timeout(TIMEOUT)
    page.add_init_script("HTMLCanvasElement.prototype.getContext = () => null")
    page.goto(f"{demo.url}/demo/")
    message = page.get_by_test_id("failed").inner_text()
    assert "Turn on hardware acceleration" in message and "THREE" not in message, message
    page.context.close()
