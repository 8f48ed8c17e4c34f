"""Tests and servers in a Python for another platform: scripts/windows.py and scripts/arm.py."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from sharelite.cluster.cluster_config import ClusterConfig
from tests.compat.test_any_platform import snapshot, sql
from tests.support.cluster_processes import ClusterProcesses, NodeProcess
from tests.support.server_process import ROOT, TIMEOUT
from tests.support.server_thread import NOTES
from tests.support.waiting import wait_for


def run_tests(python: Sequence[str], *arguments: str) -> None:
    """Run tests with the installed wheel instead of the checkout's server."""
    options = ["-q", "--tb=short", "-p", "no:cacheprovider", "-o", "pythonpath=.", "-o", "faulthandler_timeout=1200"]
    command = [*python, "-X", "utf8", "-m", "pytest", *options, *arguments]
    environment = {name: value for name, value in os.environ.items() if name != "SHARELITE_LONG"}
    done = subprocess.run(command, cwd=ROOT, env=environment, input="", capture_output=True, errors="replace")
    # A process that crashes under Wine can have the exit status 0.
    assert done.returncode == 0 and " passed" in done.stdout, done.stdout + done.stderr


def check_mixed_cluster(folder: Path, emulated: type[NodeProcess]) -> None:
    """Two native nodes and an emulated one take turns as the leader, and have the same snapshots of all versions."""
    cluster = ClusterProcesses(folder)
    cluster.nodes["c"] = emulated(folder, ClusterConfig(cluster.cluster, "c", b"", cluster.addresses))

    def is_leader(name: str) -> bool:
        cluster.leader().request("POST", "/v1/cluster", {"transfer": name})
        return cluster.leader().name == name and cluster[name].request("GET", "/readyz")[0] == 200

    def agree(version: int) -> bool:
        return len({snapshot(node, project, version) for node in cluster.nodes.values()}) == 1

    try:
        cluster.start()
        project = cluster.leader().create("plan", NOTES)
        for name in "acb":
            wait_for(partial(is_leader, name), TIMEOUT)
            numbers = "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 500)"
            rows = f"SELECT '{name}' || i, '牛奶' || (i / 7.0) FROM n"
            sql(cluster[name], project, f"{numbers} INSERT INTO note(id, text) {rows}")
        for version in (2, 3, 4):
            wait_for(partial(agree, version), TIMEOUT)
        assert list(folder.rglob("*.diverged")) == [], "no node had to copy the files of another"
    finally:
        cluster.stop()
