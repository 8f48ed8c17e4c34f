"""The size of the demo's database of about 25,000 annotations, as a browser loads it."""

from __future__ import annotations

from tests.support.server_process import RunningServer

from . import common
from .figure import Bench, Figure


def measure(bench: Bench) -> list[Figure]:
    with RunningServer(bench.data(), command="demo") as server:
        status, answer = server.request("GET", "/v1/projects")
        assert status == 200, answer
        size = len(common.download(server, f"/v1/projects/{answer['projects'][0]['id']}/db"))
    return [Figure("demo: database size, 25,000 annotations", "MB", (size / 1e6,), at_most=6)]
