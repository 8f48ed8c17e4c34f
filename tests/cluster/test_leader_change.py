"""A node of a cluster when it becomes the leader, and when it lags behind its responses (SPEC K4)."""

from __future__ import annotations

import asyncio
import json
import threading
from pathlib import Path
from typing import Any

import pytest

from sharelite.catalog.contract_registry import ContractRegistry
from tests.cluster.test_snapshot_copies import followers, leader
from tests.support.in_process_cluster import in_process_cluster
from tests.support.server_thread import NOTES
from tests.support.waiting import wait_for


def test_a_new_leader_is_ready_after_loading_its_contracts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "contracts").mkdir()
    (tmp_path / "contracts" / "notes.schema.json").write_text(json.dumps({"$id": "notes", **NOTES}))
    proceed = threading.Event()
    put = ContractRegistry.put

    async def late(self: ContractRegistry, *args: Any) -> Any:
        while not proceed.is_set():
            await asyncio.sleep(0.01)
        return await put(self, *args)

    monkeypatch.setattr(ContractRegistry, "put", late)
    with in_process_cluster(tmp_path, contracts=tmp_path / "contracts") as created:
        (leader,) = [node for node in "abc" if created.node(node).cluster.leading]
        answer = created[leader].http.get("/readyz")
        assert answer.status_code == 503 and "contracts" in answer.text
        proceed.set()
        wait_for(lambda: created[leader].http.get("/readyz").status_code == 200)
        assert created[leader].http.get("/v1/contracts/notes").status_code == 200


def test_a_node_reads_its_own_writes_even_with_slow_threads(tmp_path: Path) -> None:  # K4
    with in_process_cluster(tmp_path) as created:
        project = created.project()
        first = leader(created)
        other = followers(created)[0]
        put = created.node(first).cluster.put
        take = created.node(other).cluster.on_record
        proceed = threading.Event()
        arrives = threading.Event()

        def put_and_pause(*args: Any, **named: Any) -> None:
            put(*args, **named)
            proceed.wait(60)

        def take_late(*args: Any) -> None:
            arrives.wait(60)
            take(*args)

        created.node(first).cluster.put = put_and_pause  # type: ignore[method-assign]
        created.node(other).cluster.on_record = take_late  # type: ignore[method-assign, assignment]
        seen: list[str] = []

        def rename() -> None:
            assert created[other].http.patch(f"/v1/projects/{project}", json={"name": "new"}).status_code == 200
            seen.append(created[other].http.get(f"/v1/projects/{project}").json()["name"])

        requester = threading.Thread(target=rename)
        requester.start()
        requester.join(1.0)  # A response that comes too early would be here by now.
        arrives.set()
        requester.join(60)
        proceed.set()
        assert seen == ["new"]
