"""A node of a cluster when it becomes the leader (SPEC K78), and when it lags behind its responses (SPEC K56)."""

from __future__ import annotations

import asyncio
import json
import threading
from pathlib import Path
from typing import Any

import pytest

from sharelite.catalog.contract_registry import ContractRegistry
from tests.cluster.test_identical_snapshots import followers, leader
from tests.support.in_process_cluster import in_process_cluster
from tests.support.replicas import eventually
from tests.support.server_thread import NOTES


def test_a_new_leader_is_ready_after_loading_its_contracts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # K78
    (tmp_path / "contracts").mkdir()
    (tmp_path / "contracts" / "notes.schema.json").write_text(json.dumps({"$id": "notes", **NOTES}))
    proceed, put = threading.Event(), ContractRegistry.put

    async def late(self: ContractRegistry, *args: Any) -> Any:
        while not proceed.is_set():
            await asyncio.sleep(0.01)
        return await put(self, *args)

    monkeypatch.setattr(ContractRegistry, "put", late)
    with in_process_cluster(tmp_path, contracts=tmp_path / "contracts") as made:
        (leader,) = [node for node in "abc" if made.node(node).cluster.leading]
        answer = made[leader].http.get("/readyz")
        assert answer.status_code == 503 and "contracts" in answer.text
        proceed.set()
        eventually(lambda: made[leader].http.get("/readyz").status_code == 200)
        assert made[leader].http.get("/v1/contracts/notes").status_code == 200


def test_a_node_reads_its_own_writes_even_with_slow_threads(tmp_path: Path) -> None:  # K56
    with in_process_cluster(tmp_path) as made:
        project, first, other = made.project(), leader(made), followers(made)[0]
        put, take = made.node(first).cluster.put, made.node(other).cluster.on_record
        proceed, arrives = threading.Event(), threading.Event()

        def put_and_stand_still(*args: Any, **named: Any) -> None:
            put(*args, **named)
            proceed.wait(60)

        def take_late(*args: Any) -> None:
            arrives.wait(60)
            take(*args)

        made.node(first).cluster.put = put_and_stand_still  # type: ignore[method-assign]
        made.node(other).cluster.on_record = take_late  # type: ignore[method-assign, assignment]
        seen: list[str] = []

        def rename() -> None:
            assert made[other].http.patch(f"/v1/projects/{project}", json={"name": "new"}).status_code == 200
            seen.append(made[other].http.get(f"/v1/projects/{project}").json()["name"])

        asking = threading.Thread(target=rename)
        asking.start()
        asking.join(1.0)  # A response that comes too early would be here by now.
        arrives.set()
        asking.join(60)
        proceed.set()
        assert seen == ["new"]
