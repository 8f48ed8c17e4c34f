"""Sending edits that were made offline, in headless Chromium, with `device` and undo, while a colleague edits."""

from __future__ import annotations

from pathlib import Path

from tests.support.server_process import RunningServer
from tests.support.window_processes import BrowserProcess, running_browser

from .browser import nodes
from .figure import Bench, Figure

SCRIPT = (Path(__file__).parent / "backlog.js").read_text()
SHORT = 2_000
LONG = 20_000


def measure(bench: Bench) -> list[Figure]:
    figures = []
    for kind in ("updates", "inserts"):
        runs = []
        for _ in range(bench.runs):
            folder = bench.data()
            with (
                running_browser("chromium", folder) as browser,
                RunningServer(folder / "data", "--origin", browser.origin) as server,
            ):
                runs.append(run_once(browser, server.url, nodes(server), kind))
        seconds, ratio, pause = zip(*runs, strict=True)
        name = f"backlog of {LONG:,} {kind}"
        figures += [
            Figure(f"{name}: main-thread time to send it", "s", seconds),
            Figure(f"{name}: relative to {SHORT:,}", "x baseline", ratio, at_most=15),
            Figure(f"{name}: longest pause of the page", "ms", pause, at_most=500),
        ]
    return figures


def run_once(browser: BrowserProcess, url: str, project: str, kind: str) -> tuple[float, float, float]:
    window = browser.open()
    colleague = browser.open()
    for each in (window, colleague):
        each.run(f"{SCRIPT}; undefined")
        each.open_store(url=url, project=project, device=each is window)
    window.run("void sharelite.createUndoManager(store)")
    pid = window.find_process()
    colleague.run("keepEditing()")

    def main_thread_seconds() -> float:
        return int(Path(f"/proc/{pid}/task/{pid}/schedstat").read_text().split()[0]) / 1e9

    def send(count: int) -> float:
        window.run("disconnect()")
        for _ in range(count // 1000):
            window.run(f"edit({kind!r}, 1000)")
        before = main_thread_seconds()
        window.run("reconnect()")
        for pending in reversed(range(0, count, 1000)):
            window.run(f"sentUntil({pending})")
        assert window.run("[store.rejected.list, errors]") == [[], []]
        return main_thread_seconds() - before

    send(SHORT)  # lets the browser compile the code
    short = send(SHORT)
    long = send(LONG)
    return long, long / short, window.run("longestPause")
