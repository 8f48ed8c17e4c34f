"""Time to open the scene editor with its 25,000 places, in a browser with an empty cache and again from the device."""

from __future__ import annotations

from random import randint
from typing import Any

from playwright.sync_api import Browser, BrowserContext, sync_playwright

from scripts.browser import FLAGS, find
from tests.support.counting_proxy import CountingProxy
from tests.support.server_process import RunningServer

from .figure import Bench, Figure

PLACES = 25_000
#: Number of runs: the results on two cores with software WebGL vary a lot.
RUNS = 7
#: Megabits per second of a mobile network, as in the preset "Fast 4G" of Chrome's DevTools.
MBITS = 9
#: Injected before the page's own scripts; checks every frame.
WATCH = """
(places) => {
  const seen = window.__seen = {};
  const look = () => {
    const now = performance.now(), scene = window.__scene;
    // What exists in this callback is painted before the next task.
    if (document.querySelector('[data-testid=cities] li')) setTimeout(() => { seen.listed ??= performance.now(); });
    if (!seen.drawn && scene && scene.count >= places && scene.frames > 0) seen.drawn = now;
    const status = document.querySelector('[data-testid=status]');
    if (!seen.online && status && status.dataset.connection === 'online') seen.online = now;
    requestAnimationFrame(look);
  };
  requestAnimationFrame(look);
}
"""
#: Edits by others between two visits, and the time in which a page finishes storing its files.
EDITS = 10
QUIET_MS = 2000
IS_STORED = "() => document.querySelector('[data-testid=status]')?.dataset.storage === 'device'"
DONE = "() => window.__seen.listed && window.__seen.drawn && window.__seen.online"
FOUND = """() => ({
  ...window.__seen, painted: performance.getEntriesByName('first-contentful-paint')[0].startTime,
  engine: performance.getEntriesByType('resource').find((entry) => entry.name.endsWith('.wasm'))?.responseEnd,
})"""


def measure(bench: Bench) -> list[Figure]:
    path = find()
    assert path, "no browser; `make install` finds or installs one with --for-tests"
    with (
        RunningServer(bench.data(), command="demo") as server,
        CountingProxy(server.port) as proxy,
        sync_playwright() as playwright,
    ):
        browser = playwright.chromium.launch(executable_path=path, args=list(FLAGS))
        runs = [opened_twice(browser, server, proxy) for _ in range(max(bench.runs, RUNS))]
        proxy.rate = MBITS * 1e6 / 8
        slow = [opened_twice(browser, server, proxy) for _ in range(bench.runs)]
        browser.close()
    painted, engine = (tuple(first[name] for first, _ in runs) for name in ("painted", "engine"))
    whole = tuple(max(first["drawn"], first["online"]) for first, _ in runs)
    return [
        Figure(f"demo: all {PLACES:,} points drawn and online", "ms", whole, at_most=2000),
        Figure("demo: first paint", "ms", painted),
        Figure("demo: SQLite engine downloaded", "ms", engine),
        Figure("demo: panels shown with data, second visit", "ms", tuple(second["listed"] for _, second in runs)),
        Figure("demo: points drawn, second visit", "ms", tuple(second["drawn"] for _, second in runs)),
        Figure("demo: panels shown, second visit / first visit", "", ratios(runs, "listed")),
        Figure(f"demo: panels shown, second visit / first visit at {MBITS} Mbit/s", "", ratios(slow, "listed")),
        Figure("demo: points drawn, second visit / first visit", "", ratios(runs, "drawn")),
        Figure(f"demo: points drawn, second visit / first visit at {MBITS} Mbit/s", "", ratios(slow, "drawn")),
        Figure(
            f"demo: bytes of the second visit, after {EDITS} edits by others", "%",
            tuple(100 * second["bytes"] / first["bytes"] for first, second in runs), at_most=1,
        ),
    ]  # fmt: skip


def ratios(runs: list[tuple[dict[str, Any], dict[str, Any]]], moment: str) -> tuple[float, ...]:
    return tuple(second[moment] / first[moment] for first, second in runs)


def opened_twice(
    browser: Browser, server: RunningServer, proxy: CountingProxy
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Milliseconds since the navigation started, and bytes, of a first and a second visit."""
    context = browser.new_context(viewport={"width": 1100, "height": 640})
    first = opened(context, proxy)
    project = server.request("GET", "/v1/projects")[1]["projects"][0]["id"]
    for number in range(EDITS):
        size = {"sql": 'UPDATE annotation SET "icon.size" = ? WHERE rowid = ?', "params": [randint(10, 60), number + 1]}
        status, answer = server.request("POST", f"/v1/projects/{project}/sql", {"statements": [size]})
        assert status == 200, answer
    second = opened(context, proxy)
    context.close()
    return first, second


def opened(context: BrowserContext, proxy: CountingProxy) -> dict[str, Any]:
    before = proxy.received
    page = context.new_page()
    page.add_init_script(f"({WATCH})({PLACES})")
    page.goto(f"{proxy.url}/demo/")
    page.wait_for_function(DONE, timeout=120_000)
    found: dict[str, Any] = page.evaluate(FOUND)
    page.wait_for_function(IS_STORED, timeout=120_000)
    page.evaluate("async () => { await navigator.serviceWorker.ready }")
    page.wait_for_timeout(QUIET_MS)
    page.close()
    return found | {"bytes": proxy.received - before}
