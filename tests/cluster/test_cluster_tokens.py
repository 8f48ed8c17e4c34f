"""A cluster with keys: the leader sees the identity of a user at any node (SPEC P3)."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

import httpx
import pytest
import sqlalchemy

from sharelite.access.roles import RoleClaim
from sharelite.access.tokens import Grants, issue, load_keys
from tests.http.test_app import key_file
from tests.support.in_process_cluster import InProcessCluster, in_process_cluster
from tests.support.server_thread import LONG_LEASES, NOTES

EDIT = {"changes": [["s", "note", ["n"], {"text": "x"}]]}


class ClusterWithKeys:
    """A cluster whose nodes share one key file."""

    def __init__(self, cluster: InProcessCluster, keys: Any) -> None:
        self.cluster = cluster
        self._key = keys.keys["main"]
        root = issue(self._key, "main", "root", Grants(admin=True), 3600)
        self.project = str(self.request("b", root, "POST", "", json={"name": "p", "contract": NOTES}).json()["id"])
        for node in "abc":
            assert self.request(node, root, "GET", f"/{self.project}?level=strict").status_code == 200
        (leader,) = [node for node in "abc" if cluster.node(node).cluster.leading]
        self.followers = [node for node in "abc" if node != leader]

    def make(self, user: str, projects: Mapping[str, RoleClaim], seconds: int = 600) -> str:
        return issue(self._key, "main", user, Grants(projects=dict(projects)), seconds)

    def request(self, node: str, token: str | None, method: str, path: str, **more: Any) -> httpx.Response:
        headers = {} if token is None else {"authorization": f"Bearer {token}"}
        return httpx.request(method, f"{self.cluster[node].url}/v1/projects{path}", headers=headers, timeout=60, **more)


@pytest.fixture(scope="module")
def secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ClusterWithKeys]:
    folder = tmp_path_factory.mktemp("guarded")
    path = key_file(folder)
    with in_process_cluster(folder, keys=path, limits=LONG_LEASES) as cluster:
        yield ClusterWithKeys(cluster, load_keys(path))


def test_followers_require_the_same_rights_as_the_leader(secured: ClusterWithKeys) -> None:  # P3
    project = secured.project
    reader = secured.make("rita", {project: "reader"})
    outsider = secured.make("sam", {})
    late = secured.make("ada", {project: "editor"}, seconds=-3600)
    for node in secured.followers:
        for method, path, more in (
            ("POST", f"/{project}/mutations", {"json": EDIT}),
            ("POST", f"/{project}/sql", {"json": {"statements": [{"sql": "DELETE FROM note"}]}}),
            ("PATCH", f"/{project}", {"json": {"public": True}}),
            ("DELETE", f"/{project}", {}),
        ):
            codes = [secured.request(node, token, method, path, **more).status_code for token in (None, late)]
            assert codes == [401, 401], path
            assert secured.request(node, reader, method, path, **more).status_code == 403, path
            assert secured.request(node, outsider, method, path, **more).status_code == 404, path
        assert secured.request(node, reader, "GET", f"/{project}/commits?level=strict").json()["version"] == 1


@pytest.mark.parametrize("node", "abc")
def test_readers_can_read_but_not_write_in_transactions(secured: ClusterWithKeys, node: str) -> None:  # P3
    project = secured.project
    reader = secured.make("rita", {secured.project: "reader"})
    at = f"/{project}/transactions"
    assert secured.request(node, reader, "POST", at, json={"mode": "immediate"}).status_code == 403
    transaction = secured.request(node, reader, "POST", at, json={}).json()["transaction"]

    def in_transaction(path: str, token: str = reader, **body: Any) -> httpx.Response:
        return secured.request(node, token, "POST", f"{at}/{transaction}/{path}", json=body)

    assert in_transaction("sql", statements=["SAVEPOINT s", "SELECT 1"]).json()["writing"] is False
    assert in_transaction("sql", statements=["DELETE FROM note"]).status_code == 403
    promoted = secured.make("rita", {project: "editor"})
    assert in_transaction("sql", promoted, statements=["DELETE FROM note"]).json()["error"]["code"] == "forbidden"
    assert [in_transaction("commit", id=["c" * 32, 1]).status_code, in_transaction("commit").status_code] == [403, 200]

    engine = sqlalchemy.create_engine(f"sharelite://:{reader}@127.0.0.1:{secured.cluster[node].port}/{project}")
    with engine.connect() as connection:
        assert connection.execute(sqlalchemy.text("SELECT count(*) FROM note")).scalar() is not None
        connection.commit()
        with pytest.raises(sqlalchemy.exc.OperationalError, match="requires the role editor"):
            connection.execute(sqlalchemy.text("DELETE FROM note"))
    engine.dispose()


def test_a_user_who_loses_write_access_cannot_commit(secured: ClusterWithKeys) -> None:  # P3
    at = f"/{secured.project}/transactions"
    editor = secured.make("eric", {secured.project: "editor"})
    reader = secured.make("eric", {secured.project: "reader"})
    for node in "abc":
        transaction = secured.request(node, editor, "POST", at, json={"mode": "immediate"}).json()["transaction"]
        codes = [
            secured.request(node, token, "POST", f"{at}/{transaction}/commit", json={}).status_code
            for token in (reader, editor)
        ]
        assert codes == [403, 200]


def test_the_rules_of_a_role_apply_through_followers(secured: ClusterWithKeys) -> None:  # P6
    project = secured.project
    for node in secured.followers:
        eva = secured.make("eva", {project: {"role": {"note": {"write": True, "change": ["text"]}}}})
        assert secured.request(
            "a", secured.make("ada", {project: "editor"}), "POST", f"/{project}/mutations", json=EDIT
        ).is_success
        changes = [["u", "note", ["n"], {"text": f"eva at {node}"}]], [["d", "note", ["n"]]]
        responses = [
            secured.request(node, eva, "POST", f"/{project}/mutations", json={"changes": each}) for each in changes
        ]
        assert [answer.status_code for answer in responses] == [200, 403]


def test_writes_through_a_follower_keep_their_author(secured: ClusterWithKeys) -> None:
    project = secured.project
    for node in secured.followers:
        ada = secured.make(f"ada at {node}", {project: "editor"})
        answer = secured.request(node, ada, "POST", f"/{project}/mutations", json=EDIT)
        assert answer.status_code == 200, answer.text
        sql = {"statements": [{"sql": "UPDATE note SET text=?", "params": [node]}]}
        assert secured.request(node, ada, "POST", f"/{project}/sql", json=sql).status_code == 200
        commits = secured.request(node, ada, "GET", f"/{project}/commits").json()["commits"]
        assert [commit["by"] for commit in commits[-1:]] == [f"ada at {node}"]


def test_a_token_is_renewed_at_a_follower(secured: ClusterWithKeys) -> None:  # P8
    project = secured.project
    node = secured.followers[0]
    with secured.cluster[node].open(project, secured.make("eve", {project: "reader"})) as ws:
        ws.push("e", text="x")
        assert ws.receive()["code"] == "forbidden"
        ws.send("auth", token=secured.make("eve", {project: "editor"}))
        assert ws.receive()["type"] == "rights"
        ws.send("push", id=[ws.client, 2], acked=1, changes=[["i", "note", ["e"], {}]])
        assert ws.receive()["commits"][0]["by"] == "eve"
