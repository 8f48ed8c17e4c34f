"""Diverged replicas: they are detected, the majority decides, and the others copy its state (SPEC K13, K14)."""

from __future__ import annotations

import copy
from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner

from sharelite.__main__ import sharelite
from sharelite.cluster.replica_vote import ReplicaVote, vote
from sharelite.replication.joining import FetchIncarnations
from tests.support.foreign_databases import SAMPLE, database_bytes
from tests.support.import_export import import_file
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.memory_cluster import MemoryCluster
from tests.support.pipeline_internals import PipelineInternals
from tests.support.replicas import corrupt, open_project, pending_comparisons, texts, wait_until_repaired, write
from tests.support.server_thread import NOTES
from tests.support.waiting import wait_for
from tests.support.write_pipelines import row_digest

pytestmark = pytest.mark.portable

X = b"x"
Y = b"y"
Z = b"z"


def verdict(*digests: dict[int, bytes] | None, members: int = 3, seq: int | None = None) -> str:
    """The verdict of node a, given the digests of a, b, c ..."""
    return vote("a", dict(zip("abcde", digests, strict=False)), members, seq).result


def test_the_majority_digest_wins() -> None:  # K13
    assert verdict({7: X}, {7: X}, {7: Y}) == "agrees"
    assert vote("a", {"a": {7: Y}, "b": {7: X}, "c": {7: X}}, 3) == ReplicaVote("differs", frozenset("bc"))
    assert verdict({7: X}, {7: X}) == "agrees"
    assert verdict({7: X}, {7: Y}, {7: Y}, {7: X}, {7: X}, members=5) == "agrees"


def test_a_missing_response_can_leave_the_vote_undecided() -> None:  # K13
    assert verdict({7: X}, {7: Y}) == "undecided"
    assert verdict({7: X}) == "undecided"
    assert verdict(None, {7: X}) == "undecided"


def test_there_is_no_winner_if_no_majority_agrees(  # K14
) -> None:
    assert verdict({7: X}, {7: Y}, {7: Z}) == "no_majority"
    assert verdict({7: X}, {7: X}, {7: Y}, {7: Y}, {7: Z}, members=5) == "no_majority"


def test_a_node_without_a_digest_differs_from_two_that_agree() -> None:  # K13
    assert verdict(None, {7: X}, {7: X}) == "differs"
    assert verdict({6: X}, {6: X, 7: X}, {6: X, 7: X}, seq=7) == "differs"
    assert verdict({8: X}, {7: X}, {7: X}, seq=7) == "undecided"


def test_the_newest_entry_known_to_a_majority_is_compared() -> None:  # K13
    assert verdict({6: X, 7: Y}, {6: X, 7: Y}, {6: X}) == "agrees"
    assert verdict({1: X}, {2: X}, {3: X}) == "undecided"


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[InProcessCluster]:
    with in_process_cluster(tmp_path) as created:
        yield created


def test_a_follower_with_wrong_rows_rebuilds_them_from_its_log(cluster: InProcessCluster) -> None:  # K13
    project = cluster.project()
    write(cluster, "a", project, "one")
    texts(cluster, "c", project, "?level=strict")
    corrupt(cluster, "c", project, log=False)
    write(cluster, "a", project, "two", row="m", counter=2)
    wait_until_repaired(cluster, "c", project)


@pytest.mark.parametrize("node", "bc")
def test_a_follower_with_a_wrong_log_fetches_it_again(cluster: InProcessCluster, node: str) -> None:  # K13
    project = cluster.project()
    write(cluster, "a", project, "one")
    texts(cluster, node, project, "?level=strict")
    corrupt(cluster, node, project, log=True)
    write(cluster, "a", project, "two", row="m", counter=2)
    wait_for(lambda: (cluster.folder / node / "projects" / project / "log.db.diverged").exists())
    wait_until_repaired(cluster, node, project)
    assert texts(cluster, node, project) == ["one", "two"]
    assert row_digest(cluster.folder / node / "projects" / project) == row_digest(
        cluster.folder / "a/projects" / project
    )
    assert write(cluster, node, project, "three", row="k", counter=3) == 4


def test_a_repaired_node_searches_the_correct_rows(cluster: InProcessCluster) -> None:  # K13, T2
    contract = copy.deepcopy(NOTES)
    contract["properties"]["note"]["x-sql"] = {"fulltext": ["text"]}
    project = cluster.project(contract=contract)

    def found(text: str) -> int:
        answer = cluster["c"].http.get(f"/v1/projects/{project}/search", params={"text": text})
        return len(answer.json()["rows"])

    write(cluster, "a", project, "one")
    texts(cluster, "c", project, "?level=strict")
    corrupt(cluster, "c", project, log=True)
    assert found("bad") == 1
    write(cluster, "a", project, "two", row="m", counter=2)
    wait_for(lambda: (cluster.folder / "c" / "projects" / project / "log.db.diverged").exists())
    wait_until_repaired(cluster, "c", project)
    assert (found("bad"), found("one"), found("two")) == (0, 1, 1)


def test_a_diverged_leader_steps_down_and_fetches_the_project(cluster: InProcessCluster) -> None:  # K13
    project = cluster.project()
    write(cluster, "a", project, "one")
    (leader,) = [node for node in "abc" if cluster.node(node).cluster.leading]
    for node in set("abc") - {leader}:
        texts(cluster, node, project, "?level=strict")
    corrupt(cluster, leader, project, log=True)
    write(cluster, leader, project, "two", row="m", counter=2)
    wait_for(lambda: (cluster.folder / leader / "projects" / project / "log.db.diverged").exists())
    wait_for(lambda: not cluster.node(leader).cluster.leading)
    wait_until_repaired(cluster, leader, project)
    assert texts(cluster, leader, project) == ["one", "two"]
    assert write(cluster, leader, project, "three", row="k", counter=3) == 4


def test_a_log_without_a_synced_entry_is_detected_and_fetched(cluster: InProcessCluster) -> None:  # K13
    project = cluster.project()
    write(cluster, "a", project, "one")
    texts(cluster, "c", project, "?level=strict")
    PipelineInternals(cluster.run("c", open_project(cluster, "c", project))).delete_version(2)
    write(cluster, "a", project, "two", row="m", counter=2)
    wait_for(lambda: (cluster.folder / "c" / "projects" / project / "log.db.diverged").exists())
    wait_until_repaired(cluster, "c", project)
    assert texts(cluster, "c", project) == ["one", "two"]


def test_a_project_without_a_majority_is_unavailable_on_every_node(cluster: InProcessCluster) -> None:  # K14
    project = cluster.project()
    other = cluster.project()
    write(cluster, "a", project, "one")
    for node in "bc":
        texts(cluster, node, project, "?level=strict")
        corrupt(cluster, node, project, log=True)
    PipelineInternals(cluster.run("c", open_project(cluster, "c", project))).damage_log((b"bad", b"odd"))
    write(cluster, "a", project, "two", row="m", counter=2)
    for node in "abc":
        wait_for(lambda node=node: cluster[node].http.get("/readyz").status_code == 503)  # type: ignore[misc]
        wait_for(lambda node=node: cluster.node(node).divergence.withdrawn_count == 1)  # type: ignore[misc]
        assert "no majority of the nodes" in cluster[node].http.get("/readyz").text
        assert cluster[node].http.get(f"/v1/projects/{project}/commits").status_code == 503
        assert "sharelite_cluster_differing_projects 1.0" in cluster[node].http.get("/metrics").text
    assert write(cluster, "b", other, "three") == 2


def test_a_node_with_a_diverged_catalog_stops_and_fetches_it_at_the_next_start(
    cluster: InProcessCluster,
) -> None:  # K13
    project = cluster.project()
    ended: list[str] = []
    cluster["c"].app.on_fatal_error.append(ended.append)
    own = cluster.node("c").catalog.own
    assert own is not None
    catalog = PipelineInternals(own)
    catalog.damage_rows("UPDATE project SET name='bad'")
    catalog.damage_log((b"creating", b"cxeating"), (b"ready", b"rexdy"), after=1)
    later = cluster["a"].project()
    wait_for(lambda: ended != [])
    assert "copy it from the others" in ended[0]
    cluster["c"].stop()
    del cluster.serving["c"]
    cluster.memory.restart("c")
    cluster.start("c")
    for each in (project, later):
        assert cluster["c"].http.get(f"/v1/projects/{each}?level=strict").status_code == 200
    assert (cluster.folder / "c" / "catalog" / "log.db.diverged").exists()


def test_nodes_that_have_left_do_not_count(tmp_path: Path) -> None:  # K13
    with MemoryCluster(*"abcde").running() as memory:
        cluster = InProcessCluster(tmp_path, memory, "abcde")
        cluster.start()
        try:
            project = cluster.project()
            write(cluster, "a", project, "one")
            first = next(node for node in "abcde" if cluster.node(node).cluster.leading)
            left = [node for node in "edcba" if node != first][:2]
            for node in left:
                assert cluster[first].http.post("/v1/cluster", json={"remove": node}).status_code == 200
                cluster.serving.pop(node).stop()
            wrong = next(node for node in cluster.serving if node != first)
            texts(cluster, wrong, project, "?level=strict")
            corrupt(cluster, wrong, project, log=True)
            write(cluster, first, project, "two", row="m", counter=2)
            wait_for(lambda: (cluster.folder / wrong / "projects" / project / "log.db.diverged").exists())
            wait_for(lambda: cluster.run(wrong, pending_comparisons(cluster.node(wrong).divergence)) == 0)
            assert texts(cluster, wrong, project, "?level=strict") == ["one", "two"]
            cluster.serving.pop(next(node for node in cluster.serving if node not in (first, wrong))).stop()
            sample = database_bytes(tmp_path / "sample.db", SAMPLE)
            assert import_file(cluster[first].http, sample, "by file")["project"]
        finally:
            cluster.stop()


def test_removing_a_member_again_completes_an_interrupted_removal(cluster: InProcessCluster) -> None:  # K12
    first = next(node for node in "abc" if cluster.node(node).cluster.leading)
    gone = next(node for node in "abc" if node != first)
    wait_for(lambda: gone in cluster.node(first).catalog.nodes)
    cluster.node(first).cluster.port.remove(gone).result(60)
    assert cluster[first].http.post("/v1/cluster", json={"remove": gone}).status_code == 200
    wait_for(lambda: gone not in cluster.node(first).catalog.nodes)


def test_members_know_nodes_that_are_not_registered(cluster: InProcessCluster) -> None:  # K12
    first = next(node for node in "abc" if cluster.node(node).cluster.leading)
    lost, other = (node for node in "abc" if node != first)
    wait_for((cluster.folder / lost / "member").exists)
    cluster.run(first, cluster.node(first).catalog.drop_node(lost))
    wait_for(lambda: lost not in cluster.node(other).catalog.nodes)
    assert cluster.run(first, cluster.node(first).links.request(other, FetchIncarnations(), 10.0))[lost] == 1


def test_a_leadership_transfer_returns_the_new_leader(cluster: InProcessCluster) -> None:  # K11
    successor = next(node for node in "abc" if not cluster.node(node).cluster.leading)
    result = CliRunner().invoke(sharelite, ("cluster", "transfer", successor, "--url", cluster["c"].url))
    assert (result.exit_code, result.output) == (0, f"{successor} is now the leader.\n")
