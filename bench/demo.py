"""The site editor: opening it with an empty cache and again from the device, a slider, and streaming a point cloud."""

from __future__ import annotations

import random
from pathlib import Path
from typing import Any
from urllib.parse import quote

from playwright.sync_api import Browser, BrowserContext, ViewportSize, sync_playwright

from scripts.browser import FLAGS, find
from sharelite.cli.demo_projects import folder_project
from tests.support.counting_proxy import CountingProxy
from tests.support.demo_server import DemoServer
from tests.support.site_editor import SiteWindow

from . import common
from .figure import Bench, Figure, quantile

ANNOTATIONS = 25_000
BATCH = 2_500
#: Number of runs: the results on two cores with software WebGL vary a lot.
RUNS = 7
WINDOW = ViewportSize(width=1100, height=640)
#: Leaves about 800 by 500 pixels for the view.
WIDE_WINDOW = ViewportSize(width=1400, height=660)
#: Megabits per second of a mobile network, as in the preset "Fast 4G" of Chrome's DevTools.
MBITS = 9
#: Injected before the page's own scripts; checks every frame.
WATCH = """
(annotations) => {
  const seen = window.__seen = {};
  const look = () => {
    const now = performance.now(), site = window.__site;
    // What exists in this callback is painted before the next task.
    if (document.querySelector('[role=treeitem]')) setTimeout(() => { seen.listed ??= performance.now(); });
    if (site?.frames()[0] > 0 && site.annotationCount() >= annotations) seen.building ??= now;
    if (seen.building && site.isStill()) seen.drawn ??= now;
    if (document.querySelector('[data-testid=status]')?.dataset.connection === 'online') seen.online ??= now;
    requestAnimationFrame(look);
  };
  requestAnimationFrame(look);
}
"""
#: Milliseconds of each step of a slider in a draft, with all subscribers that it calls.
SLIDE = """async () => {
  const draft = __site.store().draft();
  const times = [];
  for (let step = 0; step < 200; step++) {
    await new Promise(requestAnimationFrame);
    const start = performance.now();
    draft.set('annotation/pour/icon/size', 20 + step / 2);
    times.push(performance.now() - start);
  }
  draft.cancel();
  return times;
}"""
#: Edits by others between two visits, and the time in which a page finishes storing its files.
EDITS = 10
QUIET_MS = 2000
TIMEOUT_MS = 120_000
IS_STORED = "() => document.querySelector('[data-testid=status]')?.dataset.storage === 'device'"
DONE = "() => window.__seen.listed && window.__seen.drawn && window.__seen.online"

#: Milliseconds since the navigation started by moment, and `bytes`.
Visit = dict[str, float]


def measure(bench: Bench) -> list[Figure]:
    path = find()
    assert path, "no browser; `make install` finds or installs one with --for-tests"
    options = ("--site", str(bench.site.resolve())) if bench.site else ()
    with DemoServer(bench.data(), *options) as server, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=path, args=list(FLAGS))
        figures = [*site_figures(bench, browser, server), *annotation_figures(bench, browser, server)]
        if bench.site:
            figures.append(overview_figure(browser, server, bench.site))
        browser.close()
    return figures


def site_figures(bench: Bench, browser: Browser, server: DemoServer) -> list[Figure]:
    project = server.new_site()
    with CountingProxy(server.port) as proxy:
        runs = [opened_twice(browser, server, proxy, project) for _ in range(max(bench.runs, RUNS))]
        proxy.rate = MBITS * 1e6 / 8
        slow = [opened_twice(browser, server, proxy, project) for _ in range(bench.runs)]
    whole = tuple(max(first["drawn"], first["online"]) for first, _ in runs)
    return [
        Figure("demo: whole site drawn and online", "ms", whole, at_most=2000),
        Figure("demo: building drawn", "ms", tuple(first["building"] for first, _ in runs)),
        Figure("demo: panels shown with data", "ms", tuple(first["listed"] for first, _ in runs)),
        Figure("demo: bytes of the first visit", "MB", tuple(first["bytes"] / 1e6 for first, _ in runs)),
        Figure("demo: panels shown, second visit / first visit", "", ratios(runs, "listed")),
        Figure(f"demo: panels shown, second visit / first visit at {MBITS} Mbit/s", "", ratios(slow, "listed")),
        Figure("demo: site drawn, second visit / first visit", "", ratios(runs, "drawn")),
        Figure(f"demo: site drawn, second visit / first visit at {MBITS} Mbit/s", "", ratios(slow, "drawn")),
        Figure(
            f"demo: bytes of the second visit, after {EDITS} edits by others", "%",
            tuple(100 * each for each in ratios(runs, "bytes")), at_most=1,
        ),
        slider_figure("demo: slider step in the store, site loaded, p50", bench, browser, server, project),
    ]  # fmt: skip


def annotation_figures(bench: Bench, browser: Browser, server: DemoServer) -> list[Figure]:
    project = annotated_site(server)
    size = len(common.download(server, f"/v1/projects/{project}/db"))
    times = []
    with CountingProxy(server.port) as proxy:
        for _ in range(bench.runs):
            with browser.new_context(viewport=WINDOW) as context:
                times.append(opened(context, proxy, project, ANNOTATIONS)["drawn"])
    name = f"{ANNOTATIONS:,} annotations"
    return [
        Figure(f"demo: database size, {name}", "MB", (size / 1e6,), at_most=6),
        Figure(f"demo: whole site drawn, {name}", "ms", tuple(times)),
        slider_figure(f"demo: slider step in the store, {name}, p50", bench, browser, server, project),
    ]


def annotated_site(server: DemoServer) -> str:
    """The building site with an annotation on each of many survey points."""
    project = server.new_site()
    chance = random.Random(1)

    def row(number: int) -> list[Any]:
        position = {"position.x": chance.uniform(-70, 270), "position.y": chance.uniform(-50, 40), "position.z": 1}
        icon = {"icon.color": chance.choice(["#f2b35d", "#7fb2ff", "#9ad36a"]), "icon.size": chance.randint(6, 14)}
        return ["i", "annotation", [f"p{number:05}"], {"name": f"Survey point {number}", **position, **icon}]

    for start in range(0, ANNOTATIONS, BATCH):
        changes = [row(number) for number in range(start, start + BATCH)]
        status, answer = server.request("POST", f"/v1/projects/{project}/mutations", {"changes": changes})
        assert status == 200, answer
    return project


def slider_figure(name: str, bench: Bench, browser: Browser, server: DemoServer, project: str) -> Figure:
    """The annotation is selected, so the panel shows it."""
    with browser.new_context(viewport=WINDOW, reduced_motion="reduce") as context:
        window = open_site(context, f"{server.url}/demo/?project={project}")
        window.page.get_by_role("navigation").get_by_role("searchbox").fill("Next pour")
        window.page.locator('[data-row="annotation/pour"]').click()
        window.page.get_by_role("heading", name="Next pour").wait_for()
        window.wait_until_still()
        runs = tuple(quantile(window.page.evaluate(SLIDE), 0.5) for _ in range(bench.runs))
    return Figure(name, "ms", runs, at_most=1)


def overview_figure(browser: Browser, server: DemoServer, folder: Path) -> Figure:
    """What the page reads of the largest point cloud in a folder, until that fills the view."""
    cloud = max(folder.glob("*.copc.laz"), key=lambda file: file.stat().st_size)
    sizes: list[int] = []
    with browser.new_context(viewport=WIDE_WINDOW, reduced_motion="reduce") as context:
        context.on(
            "response",
            lambda each: sizes.append(int(each.headers["content-length"])) if cloud.name in each.url else None,
        )
        window = open_site(context, f"{server.url}/demo/?project=name:{quote(folder_project(folder).name)}")
        window.page.get_by_role("treeitem", name=cloud.name.split(".")[0]).click()
        window.page.get_by_role("button", name="Zoom to selection").click()
        window.wait_until_still()
    name = f"demo: overview of a point cloud of {cloud.stat().st_size / 1e6:.1f} MB"
    return Figure(name, "MB", (sum(sizes) / 1e6,), at_most=4)


def open_site(context: BrowserContext, url: str) -> SiteWindow:
    context.set_default_timeout(TIMEOUT_MS)
    page = context.new_page()
    page.goto(url)
    return SiteWindow(page)


def ratios(runs: list[tuple[Visit, Visit]], what: str) -> tuple[float, ...]:
    return tuple(second[what] / first[what] for first, second in runs)


def opened_twice(browser: Browser, server: DemoServer, proxy: CountingProxy, project: str) -> tuple[Visit, Visit]:
    with browser.new_context(viewport=WINDOW) as context:
        first = opened(context, proxy, project)
        for number in range(EDITS):
            edit = {"sql": "UPDATE element SET cost = cost + 100 WHERE rowid = ?", "params": [number + 1]}
            status, answer = server.request("POST", f"/v1/projects/{project}/sql", {"statements": [edit]})
            assert status == 200, answer
        return first, opened(context, proxy, project)


def opened(context: BrowserContext, proxy: CountingProxy, project: str, annotations: int = 1) -> Visit:
    before = proxy.received
    page = context.new_page()
    page.add_init_script(f"({WATCH})({annotations})")
    page.goto(f"{proxy.url}/demo/?project={project}")
    page.wait_for_function(DONE, timeout=TIMEOUT_MS)
    found: Visit = page.evaluate("window.__seen")
    page.wait_for_function(IS_STORED, timeout=TIMEOUT_MS)
    page.evaluate("async () => { await navigator.serviceWorker.ready }")
    page.wait_for_timeout(QUIET_MS)
    page.close()
    return found | {"bytes": proxy.received - before}
