"""One client, one update at a time: from sending a push to receiving its durable commit."""

from __future__ import annotations

import time

from tests.support.server_process import RunningServer

from . import common
from .figure import Bench, Figure, quantile
from .raw import BlockingWebSocket, new_client, push

COMMITS = 2000


def measure(bench: Bench) -> list[Figure]:
    with RunningServer(bench.data()) as server:
        project = common.project(server, "sequential")
        runs = [latencies(server, project) for _ in range(bench.runs)]
    return [
        Figure("commit latency, one client, p50", "ms", medians(runs, 0.5), at_most=1.2),
        Figure("commit latency, one client, p99", "ms", medians(runs, 0.99)),
    ]


def medians(runs: list[list[float]], share: float) -> tuple[float, ...]:
    return tuple(quantile(run, share) * 1000 for run in runs)


def latencies(server: RunningServer, project: str) -> list[float]:
    """Seconds of each commit of one run."""
    client = new_client()
    measured = []
    ws = BlockingWebSocket(server.port, project, client)
    for counter in range(1, COMMITS + 1):
        frame = push(client, counter, common.set_value(counter, 3, counter))
        mine = f'"id":["{client}",{counter}]'.encode()
        start = time.perf_counter()
        ws.send(frame)
        while mine not in (message := ws.receive()):
            pass
        measured.append(time.perf_counter() - start)
        assert message.startswith(b'{"type":"commits"'), message
    ws.close()
    return measured
