"""Fixtures: a Chromium, a demo server, and windows on it.

The browser is module-scoped, because Playwright runs an event loop on this thread, and other tests need to run theirs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest
from playwright.sync_api import Browser, Page, expect, sync_playwright

from scripts.browser import FLAGS, find
from tests.support.demo_server import DemoServer
from tests.support.site_application import Site
from tests.support.site_editor import SiteWindow
from tests.support.site_story import Team

#: Pages from this name do not count as HTTPS.
INSECURE_HOST = "--host-resolver-rules=MAP app.example 127.0.0.1"
ENGINES = ("sqlite-wasm", "sqljs")
#: Two or more windows take minutes with software rendering, so only the long run tries them with sql.js.
#: Normal runs cover that engine in test_hello_example, test_dropped_files and test_console_import.
ENGINES_OF_MAPS = ("sqlite-wasm", pytest.param("sqljs", marks=pytest.mark.long))
#: Default timeout in milliseconds, for a busy machine without a GPU.
TIMEOUT = 60_000
#: Without a GPU, antialiasing triples the time of a frame.
NO_ANTIALIASING = """{
    const { getContext } = HTMLCanvasElement.prototype;
    HTMLCanvasElement.prototype.getContext = function (type, options) {
        return getContext.call(this, type, { ...options, antialias: false });
    };
}"""
#: Drawing in software takes nine tenths of the time of a frame. So the demo's canvases stay empty, unless the window is
#: opened with `&pixels`. The demo still builds its scene and shaders, and finds what is under the pointer.
NO_PIXELS = """
if (location.pathname.includes('/demo/'))
    for (const name of ['clear', 'drawArrays', 'drawArraysInstanced', 'drawElements', 'drawElementsInstanced'])
        WebGL2RenderingContext.prototype[name] = () => {};
"""
Open = Callable[[str], Page]


@pytest.fixture(scope="module")
def chromium() -> Iterator[Browser]:
    path = find()
    assert path, "no browser: `make test` finds or installs one"
    expect.set_options(timeout=TIMEOUT)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=path, args=[*FLAGS, INSECURE_HOST])
        yield browser
        browser.close()


@contextmanager
def window_opener(chromium: Browser) -> Iterator[Open]:
    """Opens URLs in separate browser contexts, as different users. An exception in a page fails the test.

    Reduced motion is on: without a GPU, each frame of a camera flight takes all processors."""
    faults: list[str] = []
    contexts = []

    def open_one(address: str) -> Page:
        context = chromium.new_context(viewport={"width": 1100, "height": 640}, reduced_motion="reduce")
        contexts.append(context)
        context.add_init_script("delete Crypto.prototype.randomUUID")  # as on pages without HTTPS
        context.add_init_script(NO_ANTIALIASING)
        if "&pixels" not in address:
            context.add_init_script(NO_PIXELS)
        context.set_default_timeout(TIMEOUT)
        page = context.new_page()
        page.on("pageerror", lambda error: faults.append(f"{address}: {error}"))
        page.goto(address)
        return page

    yield open_one
    for context in contexts:
        context.close()
    assert faults == []


@pytest.fixture
def open_window(chromium: Browser) -> Iterator[Open]:
    with window_opener(chromium) as open_one:
        yield open_one


@pytest.fixture(scope="module", params=ENGINES_OF_MAPS)
def team(request: pytest.FixtureRequest, chromium: Browser, demo: DemoServer) -> Iterator[Team]:
    """Ada's and Bob's windows, which the tests of a module share. The point cloud would take most of each frame."""
    site = Site(demo, demo.new_site())
    site.sql("DELETE FROM layer WHERE kind = 'points'")
    address = f"{site.url}&engine={request.param}"
    with window_opener(chromium) as open_one:
        ada, bob = (SiteWindow(open_one(f"{address}&user={name}")) for name in ("Ada", "Bob"))
        assert ada.find("status").get_attribute("data-engine") == request.param
        yield Team(ada, bob, site)


@pytest.fixture(scope="session")
def demo(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DemoServer]:
    """The site editor with its data, as `make demo` starts it."""
    with DemoServer(tmp_path_factory.mktemp("demo") / "data") as server:
        yield server
