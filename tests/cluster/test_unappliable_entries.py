"""Entries that no node can apply (SPEC K15): every node quarantines the project, and nothing else."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgpack
import pytest

from sharelite.cluster.record_payload import DIGEST_BYTES, ProposedEntry, pack
from sharelite.common.model import EncodedCommit
from sharelite.common.names import CATALOG_ID
from sharelite.sync.log.log_entry import LogEntry, encode
from sharelite.sync.mutations.dry_run import DryRun
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.lanes import long_except
from tests.support.pipeline_internals import PipelineInternals
from tests.support.replicas import open_project, push, take_offline, texts, trim, write
from tests.support.waiting import wait_for


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[InProcessCluster]:
    with in_process_cluster(tmp_path) as created:
        yield created


def commit(version: int, **members: Any) -> bytes:
    return json.dumps({"v": version, "at": 1, "by": "mallory", "kind": "edit", "changes": [], **members}).encode()


def schema(version: int, *steps: str) -> bytes:
    return commit(version, kind="schema", contract={}, contract_hash="0" * 64, steps=steps)


POISON: dict[str, Callable[[int], bytes]] = {
    "missing row": lambda v: commit(v, changes=[["u", "note", ["no"], {"text": "b"}, {"text": "a"}]]),
    "existing row": lambda v: commit(v, changes=[["i", "note", ["n"], {"text": "b"}]]),
    "missing table": lambda v: commit(v, changes=[["i", "nothing", ["n"], {}]]),
    "missing column": lambda v: commit(v, changes=[["u", "note", ["n"], {"no": 1}, {"no": 2}]]),
    "no old value": lambda v: commit(v, changes=[["u", "note", ["n"], {"text": "b"}, {}]]),
    "wrong type": lambda v: commit(v, changes=[["i", "note", ["m"], {"text": {"$b": "AAAA"}}]]),
    "a key of two parts": lambda v: commit(v, changes=[["i", "note", ["m", "k"], {"text": "b"}]]),
    "a number beyond 64 bits": lambda v: commit(v, changes=[["i", "note", ["m"], {"text": {"$i": str(1 << 70)}}]]),
    "unknown change kind": lambda v: commit(v, changes=[["x", "note", ["m"], {"text": "b"}]]),
    "existing table": lambda v: schema(v, 'CREATE TABLE "note"("id" TEXT PRIMARY KEY) STRICT'),
    "not a schema step": lambda v: schema(v, "DELETE FROM note"),
    "invalid JSON": lambda v: b"{",
    "invalid UTF-8": lambda v: b"\xff\xfe",
}


def poison(cluster: InProcessCluster, project: str, body: Callable[[int, int], bytes]) -> None:
    """Commit an entry that no correct leader would create. `body`: creates it from seq and version."""

    async def propose() -> None:
        node = cluster.node(leader)
        held = node.catalog.own if project == CATALOG_ID else await open_project(cluster, leader, project)
        assert held is not None
        await held.apply_delivered(lambda: False)
        position = held.position
        rows = PipelineInternals(held).row_digest.to_bytes(16, "big")
        item = ProposedEntry(
            project, held.epoch, b"t" * 16, position.seq, position.digest[:DIGEST_BYTES], rows, position.seq + 1,
            "commits", position.version + 1, body(position.seq + 1, position.version + 1),
        )  # fmt: skip
        node.cluster.port.propose(pack([item]))

    (leader,) = [node for node in "abc" if cluster.node(node).cluster.leading]
    cluster.run(leader, propose())


def entry(content: Callable[[int], bytes]) -> Callable[[int, int], bytes]:
    def body(seq: int, version: int) -> bytes:
        (record,) = encode(LogEntry(seq, version - 1, 1, (EncodedCommit(version, content(version)),)))
        return record.body

    return body


def assert_quarantined(cluster: InProcessCluster, project: str) -> None:
    """Every node reports that the project is quarantined, and why."""
    for node in "abc":
        wait_for(lambda node=node: cluster.node(node).divergence.withdrawn_count == 1)  # type: ignore[misc]
        answer = cluster[node].http.get(f"/v1/projects/{project}/commits")
        assert answer.status_code == 503 and "until it is repaired" in answer.text, answer.text
        assert cluster[node].http.get("/readyz").status_code == 503


@pytest.mark.parametrize("what", long_except(POISON, "missing row", "wrong type", "not a schema step", "invalid JSON"))
def test_an_unappliable_entry_quarantines_only_its_project(cluster: InProcessCluster, what: str) -> None:  # K15
    project = cluster.project()
    other = cluster.project()
    ended = record_exits(cluster)
    write(cluster, "a", project, "one")
    poison(cluster, project, entry(POISON[what]))
    assert_quarantined(cluster, project)
    assert write(cluster, "b", other, "goes on") == 2
    assert [texts(cluster, node, other, "?level=strict") for node in "abc"] == [["goes on"]] * 3
    assert ended == []


@pytest.mark.parametrize("body", [b"", b"\x93\x01", b"\x80\x04K\x01.", msgpack.packb([2, "commits", 3, 2, 1, [], []])])
def test_an_unreadable_entry_quarantines_only_its_project(cluster: InProcessCluster, body: bytes) -> None:  # K15
    project = cluster.project()
    other = cluster.project()
    ended = record_exits(cluster)
    write(cluster, "a", project, "one")
    poison(cluster, project, lambda seq, version: body)
    assert_quarantined(cluster, project)
    assert write(cluster, "b", other, "goes on") == 2
    assert ended == []


def test_a_cluster_restarts_despite_an_unappliable_entry(cluster: InProcessCluster) -> None:  # K15
    project = cluster.project()
    other = cluster.project()
    write(cluster, "a", project, "one")
    write(cluster, "a", other, "one")
    poison(cluster, project, entry(POISON["missing row"]))
    assert_quarantined(cluster, project)
    for node in "abc":
        take_offline(cluster, node)
    cluster.start()
    ended = record_exits(cluster)
    for node in "abc":  # This opens it, in its old state until the entry is delivered again.
        address = f"/v1/projects/{project}/commits"
        wait_for(lambda node=node, address=address: cluster[node].http.get(address).status_code == 503)  # type: ignore[misc]
    assert_quarantined(cluster, project)
    assert write(cluster, "b", other, "goes on", counter=2) == 3
    assert ended == []


def test_a_node_keeps_running_if_a_fetched_project_cannot_be_opened(cluster: InProcessCluster) -> None:  # K15
    project = cluster.project()
    other = cluster.project()
    write(cluster, "a", project, "one")
    write(cluster, "a", other, "one")
    poison(cluster, project, entry(POISON["missing row"]))
    assert_quarantined(cluster, project)
    take_offline(cluster, "c")
    write(cluster, "a", other, "two", row="m", counter=2)
    assert min(trim(cluster, "a", "b")) > 0
    cluster.start("c")
    assert texts(cluster, "c", other, "?level=strict") == ["one", "two"]
    assert_quarantined(cluster, project)


def test_an_unappliable_catalog_entry_leaves_projects_available(cluster: InProcessCluster) -> None:  # K15
    project = cluster.project()
    ended = record_exits(cluster)
    poison(cluster, CATALOG_ID, entry(POISON["missing row"]))
    for node in "abc":
        wait_for(lambda node=node: CATALOG_ID in cluster[node].http.get("/readyz").text)  # type: ignore[misc]
        assert cluster[node].http.get(f"/v1/projects/{project}/commits").status_code == 200
    assert ended == [] and not list(cluster.folder.rglob("*.diverged"))


def test_a_mutation_that_crashes_its_dry_run_stops_no_node(
    cluster: InProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    # K15
    run = DryRun.run

    def breaks(self: DryRun, mutations: Any, **how: Any) -> Any:
        if any("poison" in str(mutation.body) for mutation in mutations):
            raise KeyError("poison")
        return run(self, mutations, **how)

    project = cluster.project()
    other = cluster.project()
    ended = record_exits(cluster)
    monkeypatch.setattr(DryRun, "run", breaks)
    assert cluster["b"].http.post(f"/v1/projects/{project}/mutations", json=push("poison")).status_code == 503
    assert write(cluster, "b", other, "goes on") == 2
    assert write(cluster, "b", project, "goes on", client="2" * 32) == 2
    assert ended == []


def record_exits(cluster: InProcessCluster) -> list[str]:
    """Records the reasons with which nodes exit from now on."""
    reasons: list[str] = []
    for node in "abc":
        cluster[node].app.on_fatal_error.append(reasons.append)
    return reasons
