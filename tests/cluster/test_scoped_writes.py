"""A follower forwards the role and the selection with each mutation (SPEC P37, P38)."""

from __future__ import annotations

from pathlib import Path
from random import Random

from tests.support.in_process_cluster import in_process_cluster
from tests.support.random_scope_edits import (
    DOCUMENT,
    RemoteProject,
    authenticate,
    check_inverse,
    check_twins,
    random_rows,
)


def test_edits_through_a_follower_can_be_undone_and_reveal_nothing(tmp_path: Path) -> None:  # P37, P38
    random = Random(100)
    with in_process_cluster(tmp_path, authenticate=authenticate) as cluster:
        for node in "abc":
            cluster[node].http.headers["authorization"] = "Bearer ada"
        http = next(cluster[node].http for node in "abc" if not cluster.node(node).cluster.leading)
        project = RemoteProject(http, cluster.project(contract=DOCUMENT), random_rows(random))
        answers = check_inverse(project, random, 60)
        assert answers.keys() >= {"undone", "forbidden", "outside_selection"}, answers
        twin = RemoteProject(http, cluster.project(contract=DOCUMENT), {})
        assert check_twins(project, twin, random, 40)["none"] > 20
