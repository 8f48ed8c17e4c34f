"""Webhooks across changes of the leader (SPEC F4 to F8)."""

from __future__ import annotations

from itertools import pairwise
from pathlib import Path

from msgspec.structs import replace

from tests.http.test_webhooks import edit, retitle
from tests.support.in_process_cluster import in_process_cluster
from tests.support.waiting import wait_for
from tests.support.webhook_receiver import QUICK, webhook_receiver


def test_a_receiver_that_fails_hangs_and_redirects_misses_nothing_when_the_leader_changes(tmp_path: Path) -> None:  # F5
    policy = replace(QUICK, quiet_seconds=0.1, max_lag_seconds=0.5, timeout_seconds=2)
    with webhook_receiver() as receiver, in_process_cluster(tmp_path, webhooks=policy) as cluster:
        receiver.script.extend([500, 307, b"nonsense", "hang"])
        receiver.default = 503
        receiver.subscribe(cluster["c"].http)
        projects = [cluster.project("b"), cluster.project("c")]
        for project in projects:
            edit(cluster["c"], project)
            retitle(cluster["c"], project, "Before")
        wait_for(lambda: not receiver.script)

        receiver.script.extend(["hang", 302, 204, 500])
        for project in projects:
            edit(cluster["a"], project)
        cluster.memory.cut("a")
        cluster.memory.elect("b")
        wait_for(lambda: cluster.node("b").leading and cluster.node("c").cluster.role.leader_node == "b")
        for project in projects:
            edit(cluster["c"], project)
            cluster["c"].http.put(f"/v1/projects/{project}/members/bob", json={"role": "reader"}).raise_for_status()
        wait_for(lambda: not receiver.script and receiver.state(cluster["c"].http)["problem"])
        receiver.default = 204

        for project in projects:
            receiver.wait_for(project, "project.changed", to=4)
            cluster["c"].http.delete(f"/v1/projects/{project}").raise_for_status()
            receiver.wait_for(project, "project.deleted")
            events = receiver.accepted(project)
            changes = [each for each in events if each["type"] == "project.changed"]
            others = [each["type"] for each in events if each not in changes]
            assert others == ["project.created", "project.updated", "member.changed", "project.deleted"]
            assert (events[0]["type"], events[-1]["type"], changes[0]["from"]) == (others[0], others[-1], 1)
            assert all(later["from"] <= earlier["to"] <= later["to"] for earlier, later in pairwise(changes))
        assert {each.path for each in receiver.attempts} == {"/hooks?key=1"}
        bodies = {each.id: each.event for each in receiver.attempts}
        assert all(each.event == bodies[each.id] for each in receiver.attempts)
        wait_for(lambda: receiver.state(cluster["c"].http)["pending"] == 0)
        cluster.memory.heal()
