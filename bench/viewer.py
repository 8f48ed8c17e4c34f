"""A viewer in headless Chromium on a static host: 900,000 nodes, 225,000 links, 60,000 documents, 1,500 pictures.

The host counts bytes and requests, which are the same in every run.
"""

from __future__ import annotations

from typing import Any

from playwright.sync_api import Browser, Page, sync_playwright

from scripts.browser import FLAGS, find
from tests.support import large_project
from tests.support.server_process import ROOT
from tests.support.static_file_host import FileHost, serve_files

from .figure import Bench, Figure

QUERIES = (
    "viewer.fetch('node/n0456789')",
    "viewer.query('SELECT * FROM node WHERE parent = ?', ['n0012345'])",
    "viewer.query('SELECT id, name, x, y FROM node WHERE name >= ? AND name < ?', ['node 0300000', 'node 0301000'])",
    "viewer.query('SELECT max(x), min(y), count(color) FROM (SELECT * FROM node ORDER BY rowid LIMIT 5000)')",
    "viewer.query('SELECT n.name FROM link l JOIN node n ON n.id = l.target WHERE l.source = ?', ['n0000123'])",
    "viewer.query('SELECT title, body FROM doc WHERE node = ?', ['n0034567'])",
    "viewer.fetch('picture/p00777')",
)
SCRIPT = """async ([queries]) => {
  const start = performance.now();
  const { openViewer } = await import('/client/viewer.js');
  const viewer = await openViewer({ base: '/published/', pollSeconds: 0 });
  await eval(queries[0]);
  const ms = performance.now() - start;
  const first = viewer.traffic;
  for (const query of queries.slice(1)) await eval(query);
  return { ms, first, all: viewer.traffic };
}"""


def measure(bench: Bench) -> list[Figure]:
    folder = bench.data()
    large_project.publish(folder, nodes=900_000, links=225_000, docs=60_000, pictures=1_500)
    path = find()
    assert path, "no browser found; run `python scripts/install.py --for-tests`"
    with serve_files(client=ROOT / "server/static/client", published=folder) as host, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=path, args=list(FLAGS))
        runs = [run(browser, host) for _ in range(bench.runs)]
        browser.close()

    def of(which: str, what: str, unit: int = 1) -> tuple[float, ...]:
        return tuple(found[which][what] / unit for found in runs)

    return [
        Figure("viewer, 200 MB: read one row by key", "KiB", of("first", "bytes", 1024), at_most=64),
        Figure("viewer, 200 MB: read one row by key", "requests", of("first", "requests"), at_most=6),
        Figure("viewer, 200 MB: time to first row", "ms", tuple(found["ms"] for found in runs)),
        Figure("viewer, 200 MB: open and run seven queries", "MB", of("all", "bytes", 1_000_000), at_most=1.4),
        Figure("viewer, 200 MB: open and run seven queries", "requests", of("all", "requests"), at_most=48),
    ]


def run(browser: Browser, host: FileHost) -> dict[str, Any]:
    page: Page = browser.new_context().new_page()
    page.goto(host.url)
    host.reset_counters()
    found: dict[str, Any] = page.evaluate(SCRIPT, [list(QUERIES)])
    assert found["all"] == {"bytes": host.sent, "requests": host.requests}
    page.close()
    return found
