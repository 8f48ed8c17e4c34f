"""Display names reach the leader and the other nodes."""

from __future__ import annotations

from pathlib import Path

from tests.http.test_display_names import assert_every_write_has_the_name, assert_presence_and_signals_have_the_name
from tests.support.in_process_cluster import in_process_cluster
from tests.support.tenants import Caller, login


def test_followers_pass_on_display_names(tmp_path: Path) -> None:  # H18
    with in_process_cluster(tmp_path, authenticate=login) as cluster:
        Caller(cluster["a"], "root").create("acme")  # waits for a leader
        one, other = (cluster[name] for name in "abc" if not cluster.node(name).cluster.leading)
        assert_every_write_has_the_name(one)
        assert_presence_and_signals_have_the_name(one, other)
