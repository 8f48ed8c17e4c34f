"""The number of calls and files that one mutation passes through: a measure of the write path's length."""

from __future__ import annotations

import sys
import threading
import time
from pathlib import Path
from types import FrameType
from typing import Any

import sharelite
from tests.support.server_thread import ServerThread

from .figure import Bench, Figure

SERVER = str(Path(sharelite.__file__).parent)
#: Seconds after the answer in which the server finishes its work.
REST_SECONDS = 0.05


def measure(bench: Bench) -> list[Figure]:
    calls, files = zip(*[one_run(bench) for _ in range(bench.runs)], strict=True)
    return [
        Figure("function calls per websocket mutation", "calls", calls),
        Figure("source files per websocket mutation", "files", files),
    ]


def one_run(bench: Bench) -> tuple[int, int]:
    """The calls and files of one update of an existing row. The smallest of several: timers add some calls."""
    counted: list[str] = []

    def called(frame: FrameType, event: str, argument: Any) -> None:
        if event == "call" and frame.f_code.co_filename.startswith(SERVER):
            counted.append(frame.f_code.co_filename)

    threading.setprofile(called)  # for the threads that the server starts
    try:
        with ServerThread(bench.data()) as server, server.open(server.project()) as ws:
            ws.push("row")
            ws.receive()
            found = []
            for number in range(10):
                counted.clear()
                changes = [["u", "note", ["row"], {"text": str(number)}]]
                ws.send("push", id=[ws.client, number + 2], changes=changes)
                ws.receive()
                time.sleep(REST_SECONDS)
                found.append((len(counted), len(set(counted))))
    finally:
        threading.setprofile(None)
    assert sys.getprofile() is None, "the client is not counted"
    return min(found[1:])
