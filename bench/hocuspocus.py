"""Hocuspocus, a server for Yjs documents, for comparison with the feed: from an edit to another client.

It keeps documents in memory and broadcasts edits before they are on disk; it has neither SQL nor contracts.
"""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path

from tests.support.free_ports import free_port

from .fanout import RATE, SECONDS
from .figure import Bench, Figure, quantile

PROGRAMS = Path(__file__).with_suffix("")
SUBSCRIBERS = 10
INSTALL = ["npm", "install", "--silent", "--no-audit", "--no-fund", "--no-package-lock"]


def measure(bench: Bench) -> list[Figure]:
    """Returns no figures if npm cannot install it."""
    folder = bench.data()
    shutil.copytree(PROGRAMS, folder)
    if subprocess.run(INSTALL, cwd=folder, capture_output=True).returncode:
        return []
    runs = [delays(folder) for _ in range(bench.runs)]
    name = f"Hocuspocus: delivery latency, {SUBSCRIBERS} subscribers, {RATE} edits/s"
    return [
        Figure(f"{name}, p50", "ms", tuple(quantile(run, 0.5) for run in runs)),
        Figure(f"{name}, p99", "ms", tuple(quantile(run, 0.99) for run in runs)),
    ]


def delays(folder: Path) -> list[float]:
    """Milliseconds of each edit to each subscriber."""
    port = free_port()
    server = subprocess.Popen(["node", "server.js", str(port)], cwd=folder, stdout=subprocess.PIPE)
    try:
        assert server.stdout is not None and server.stdout.readline() == b"listening\n"
        words = [str(number) for number in (port, SUBSCRIBERS, RATE, SECONDS)]
        done = subprocess.run(["node", "client.js", *words], cwd=folder, capture_output=True, check=True, timeout=120)
        measured: list[float] = json.loads(done.stdout)
        return measured
    finally:
        server.kill()
        server.wait()
