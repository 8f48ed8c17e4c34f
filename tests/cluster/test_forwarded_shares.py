"""Requests that a follower forwards to the leader use the share of their caller on both nodes."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from sharelite.config import KIB, MIB, Limits
from sharelite.project.workers import REQUEST_THREADS
from tests.support.in_process_cluster import in_process_cluster
from tests.support.server_thread import TIMEOUT
from tests.support.tenants import Caller, login


def test_forwarded_bodies_use_the_share_of_their_workspace(tmp_path: Path) -> None:  # W25
    with in_process_cluster(tmp_path, authenticate=login, limits=Limits(transit_memory=64 * MIB)) as cluster:
        leader, follower = (cluster[node].app.state.backend.catalog for node in "ab")
        ada = Caller(cluster["b"], "ada:acme:owner")
        eve = Caller(cluster["b"], "eve:evil:owner")
        plan = ada.create("acme")
        noise = eve.create("evil")

        proceed = threading.Event()
        for _ in range(REQUEST_THREADS):
            leader.request_threads.of("evil").submit(proceed.wait, TIMEOUT)
        with ThreadPoolExecutor(1) as background:
            waiting = background.submit(eve.write, noise, "x" * 300 * KIB)
            assert ada.write(plan, "x" * 300 * KIB) == 200 and not waiting.done()
            proceed.set()
            assert waiting.result() == 200

        evil = follower.memory.of("evil")
        for user in ("mallory", "trudy"):
            evil.take(user, 24 * MIB)
        large = {"title": "x" * MIB}
        assert (eve.status("PATCH", f"projects/{noise}", large), ada.status("PATCH", f"projects/{plan}", large)) == (
            503,
            422,
        )
