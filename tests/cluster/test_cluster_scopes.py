"""Scopes on the nodes of a cluster (SPEC P34, P36)."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.building_site import OWNER, create_site
from tests.support.changing_site import not_empty
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.lanes import seeds
from tests.support.scoped_sockets import check_convergence, follow, load_scope, open_scope
from tests.support.tenants import Caller, login
from tests.support.waiting import wait_for


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessCluster]:
    with in_process_cluster(tmp_path_factory.mktemp("scopes"), authenticate=login) as created:
        yield created


@pytest.mark.parametrize("seed", seeds(1, 10, first=100))
def test_file_and_feed_give_the_rows_of_the_scope_on_every_node(cluster: InProcessCluster, seed: int) -> None:  # P34
    check_convergence(list(cluster.serving.values()), seed, steps=40)


def test_the_content_of_presence_and_signals_stays_hidden_on_other_nodes(cluster: InProcessCluster) -> None:  # P36
    project = create_site(Caller(cluster["a"], OWNER))
    for node in "bc":  # or the commit of the rows could arrive between the messages below
        Caller(cluster[node], "ed").do("GET", f"projects/{project}?level=linearizable")
    with open_scope(cluster["b"], project, "gus") as guest, cluster["c"].open(project, "ed") as editor:
        editor.send("signal", topic="draft", data="secret")
        editor.send("presence", state="secret")
        assert guest.receive()["peers"] == {editor.client: {}}
        guest.send("signal", topic="look", data=1)
        signal = editor.receive()
        assert signal["by"] == {"user": "gus", "role": "guest", "can_edit": True, "name": "Gus"}
        assert signal["writes"] == {"comment": {"change": None, "owners": ["author"]}}


def test_a_feed_continues_when_the_leader_changes(tmp_path: Path) -> None:  # P34
    with in_process_cluster(tmp_path, authenticate=login) as cluster:
        project = create_site(Caller(cluster["a"], OWNER))
        of_old_leader = load_scope(cluster["a"], project, "con")
        owner = Caller(cluster["c"], OWNER)
        owner.do("GET", f"projects/{project}?level=linearizable")
        loaded = load_scope(cluster["c"], project, "con")
        with cluster["c"].open(project, "con", **loaded.hello) as live:
            cluster.memory.cut("a")
            cluster.memory.elect("b")
            wait_for(lambda: cluster.node("b").leading and cluster.node("c").cluster.role.leader_node == "b")
            changes = [["u", "element", ["pipe"], {"layer": "walls"}], ["d", "element", ["roof"]]]
            version = owner.do("POST", f"projects/{project}/mutations", {"changes": changes})["version"]
            rows = follow(live, loaded, version)
        assert rows == not_empty(load_scope(cluster["c"], project, "con").rows) != not_empty(loaded.rows)
        with cluster["b"].open(project, "con", **of_old_leader.hello) as moved:
            assert follow(moved, of_old_leader, version) == rows
