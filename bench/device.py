"""Several windows of one user, each a process of headless Chromium: the first edit, a slider, and takeovers."""

from __future__ import annotations

import os
import signal
import statistics
import time
from pathlib import Path

from tests.support.server_process import RunningServer
from tests.support.window_processes import BrowserProcess, Window, frozen, leader_of, running_browser

from .browser import nodes
from .figure import Bench, Figure, quantile

SCRIPT = (Path(__file__).parent / "device.js").read_text()
UPDATES = 600
EDITS = 21
FRAME_MS = 1000 / 60
#: By the key in the results of a run: name, unit and gate.
FIGURES = {
    "first": ("first edit after opening", "ms", None),
    "first / later": ("first edit, relative to later edits", "x baseline", None),
    "alone": ("slider, main-thread time per update, one in-memory window", "ms", None),
    "shared / alone": ("slider, three windows, relative to one in-memory window", "x baseline", None),
    "behind": ("slider, lag of the other windows, p95", "frames", 2),
    "frozen": ("failover time after the leader window freezes", "s", 3),
    "killed": ("failover time after the leader window is killed", "s", 0.5),
}


def measure(bench: Bench) -> list[Figure]:
    runs = []
    for _ in range(bench.runs):
        folder = bench.data()
        with (
            running_browser("chromium", folder) as browser,
            RunningServer(folder / "data", "--origin", browser.origin) as server,
        ):
            runs.append(run_once(browser, server.url, nodes(server)))
    return [
        Figure(f"device: {name}", unit, tuple(run[key] for run in runs), at_most=gate)
        for key, (name, unit, gate) in FIGURES.items()
    ]


def run_once(browser: BrowserProcess, url: str, project: str) -> dict[str, float]:
    def opened(device: bool) -> Window:
        window = browser.open().open_store(url=url, project=project, device=device)
        window.run(f"{SCRIPT}; subscribe()")
        return window

    in_memory = opened(device=False)
    in_memory.run(f"drag({UPDATES})")  # lets the browser compile the code
    alone = work_per_update(in_memory)
    in_memory.run("store.close()")

    windows = [opened(device=True)]
    first, *later = windows[0].run(f"edits({EDITS})")
    windows += [opened(device=True), opened(device=True)]
    *others, panel = windows
    panel.run(f"drag({UPDATES})")
    for window in others:
        window.wait("store.drafts.length === 0")
        window.run("void (window.ages = watch())")
    shared = work_per_update(panel)
    behind = max(quantile(window.run("ages"), 0.95) for window in others) / FRAME_MS

    leader = leader_of(windows)
    with frozen(leader.find_process()):
        after_freeze = seconds_to_confirm(windows, leader)
    windows[0].run("sleep(2000)")  # until the former leader has noticed
    leader = leader_of(windows)
    os.kill(leader.find_process(), signal.SIGKILL)
    return {
        "killed": seconds_to_confirm(windows, leader),
        "frozen": after_freeze,
        "first": first,
        "first / later": first / statistics.median(later),
        "alone": alone,
        "shared / alone": shared / alone,
        "behind": behind,
    }


def work_per_update(window: Window) -> float:
    """Milliseconds of processor time of the main thread, including timers and messages."""
    pid = window.find_process()
    times = Path(f"/proc/{pid}/task/{pid}/schedstat")
    before = int(times.read_text().split()[0])
    window.run(f"drag({UPDATES})")
    return (int(times.read_text().split()[0]) - before) / 1e6 / UPDATES


def seconds_to_confirm(windows: list[Window], failed: Window) -> float:
    """Until each of the other windows has had an edit confirmed."""
    start = time.monotonic()
    for window in windows:
        if window is not failed:
            assert window.run("store.set('node/n8/x', Math.random()).confirmed")["kind"] == "committed"
    return time.monotonic() - start
