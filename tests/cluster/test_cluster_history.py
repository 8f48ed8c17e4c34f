"""The history of a project at any node of a cluster: named versions, restores, old versions and forks (SPEC H)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from tests.support.http_project import HttpProject
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster

NOTES = "SELECT id, text FROM note ORDER BY id"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessCluster]:
    with in_process_cluster(tmp_path_factory.mktemp("cluster")) as created:
        yield created


def test_named_versions_restores_and_forks_work_at_any_node(cluster: InProcessCluster) -> None:  # H2, H5, K4
    project = cluster.project()
    a, b, c = (HttpProject.existing(cluster[node], project) for node in "abc")
    first = b.do(["i", "note", ["a"], {"text": "one"}])
    b.do(["u", "note", ["a"], {"text": "two"}], ["i", "note", ["b"], {}])
    assert b.http.post(f"{b.at}/versions", json={"name": "good", "version": first}).status_code == 201
    assert [each["name"] for each in b.get("versions")["versions"]] == ["good"], "visible at once on every node"
    assert c.rollback("good")["changed"] and c.rows(NOTES) == [["a", "one"]]
    names = [plan.get("versions", level="strict")["versions"] for plan in (a, b, c)]
    assert names[0] == names[1] == names[2]
    snapshots = [plan.get("snapshot", version=first, level="strict")["hash"] for plan in (a, b, c)]
    assert len(set(snapshots)) == 1, "the same bytes at every node"

    created = c.http.post("/v1/projects", json={"name": "fork", "from": {"project": project, "version": first}})
    assert created.status_code == 201, created.text
    forks = [HttpProject.existing(cluster[node], created.json()["id"]) for node in "abc"]
    assert a.http.delete(a.at).status_code == 204
    forks[1].do(["u", "note", ["a"], {"text": "forked"}])
    for fork in forks:
        fork.get("versions", level="strict")
        assert fork.rows(NOTES) == [["a", "forked"]]
    digests: set[Any] = {fork.get("snapshot", version=1)["hash"] for fork in forks}
    assert len(digests) == 1


def test_a_project_creation_can_be_repeated_at_another_node(cluster: InProcessCluster) -> None:  # L12
    body = {"name": "created once", "id": ["c" * 32, 1]}
    answers = [cluster[node].http.post("/v1/projects", json=body) for node in "abc"]
    assert [answer.status_code for answer in answers] == [201, 201, 201]
    assert len({answer.json()["id"] for answer in answers}) == 1


def test_merges_work_at_any_node(cluster: InProcessCluster) -> None:  # K4, H9
    project = cluster.project()
    plans = [HttpProject.existing(cluster[node], project) for node in "abc"]
    plans[0].do(["i", "note", ["a"], {"text": "one"}])
    created = plans[1].http.post("/v1/projects", json={"name": "to be merged", "from": {"project": project}})
    assert created.status_code == 201, created.text
    fork = HttpProject.existing(cluster["b"], created.json()["id"])
    fork.do(["u", "note", ["a"], {"text": "forked"}])
    merged = plans[2].http.post(f"{plans[2].at}/merge", json={"from": fork.id})
    assert merged.status_code == 200 and merged.json()["changed"], merged.text
    for plan in plans:
        plan.get("versions", level="strict")
        assert plan.rows(NOTES) == [["a", "forked"]]


def test_a_follower_that_missed_renames_forwards_an_old_edit(cluster: InProcessCluster) -> None:  # C14, E10
    project = cluster["a"].http.post("/v1/projects", json={"name": "renamed"}).json()["id"]
    a, c = (HttpProject.existing(cluster[node], project) for node in "ac")
    a.rows("CREATE TABLE item(id TEXT PRIMARY KEY, name TEXT)")
    first = a.do(["i", "item", ["1"], {"name": "first"}])
    contract = a.get("contract")["hash"]
    cluster.memory.cut("c")
    for change in ("RENAME name TO title", "ADD name TEXT DEFAULT 'new'", "RENAME TO task"):
        a.rows(f"ALTER TABLE item {change}")
    cluster.memory.heal()
    changes = [["u", "item", [id], {"name": "offline"}] for id in "12"]
    push = {"id": ["d" * 32, 1], "contract": contract, "missing": "skip", "changes": changes}
    for plan in (c, a):
        assert plan.http.post(f"{plan.at}/mutations", json=push).json()["skipped"] == [1]
    assert c.rows("SELECT title, name FROM task") == [["offline", "new"]]
    c.rollback(first)
    assert c.rows("SELECT title, name FROM task") == [["first", "new"]]
    assert a.get("snapshot", level="strict")["hash"] == c.get("snapshot", level="strict")["hash"]
