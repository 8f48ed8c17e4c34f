"""Mutations of 100,000 rows in a cluster of real processes (SPEC K4)."""

from __future__ import annotations

import secrets
from pathlib import Path
from typing import Any

import pytest

from tests.support.cluster_processes import cluster_processes

ROWS = 100_000
CONTRACT: dict[str, Any] = {
    "type": "object",
    "properties": {
        "item": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["id"],
                "properties": {"id": {"type": "integer"}, "text": {"type": "string"}},
            },
        }
    },
}


@pytest.mark.long
def test_a_hundred_thousand_rows_are_committed_on_every_node(tmp_path: Path) -> None:  # K4
    client = secrets.token_hex(16)
    with cluster_processes(tmp_path) as cluster:
        follower = next(node for node in cluster.running() if node is not cluster.leader())
        project = follower.create("large", CONTRACT)
        inserts = [["i", "item", [n], {"text": f"row {n}"}] for n in range(ROWS)]
        deletes = [["d", "item", [n]] for n in range(ROWS)]
        for counter, (changes, left) in enumerate([(inserts, ROWS), (deletes, 0)], 1):
            body = {"id": [client, counter], "changes": changes}
            status, answer = follower.request("POST", f"/v1/projects/{project}/mutations", body)
            assert status == 200, answer
            query = {"statements": ["SELECT count(*) FROM item"]}
            for node in cluster.running():
                status, response = node.request("POST", f"/v1/projects/{project}/sql?level=linearizable", query)
                assert (status, response["results"][0]["rows"]) == (200, [[left]]), response
