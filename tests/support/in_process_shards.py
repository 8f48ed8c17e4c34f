"""Standalone shards in this process, for tests that need their objects."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any, TypeVar

from sharelite.app import InShard, ShardTable, create_app
from sharelite.catalog.catalog_records import SlotRecord
from sharelite.common.slots import SLOTS, slot_of_workspace
from sharelite.service.services import Services
from sharelite.shards.shard_table import table_to_toml
from tests.support.free_ports import free_port
from tests.support.server_thread import NOTES, TIMEOUT, ServerThread

T = TypeVar("T")
SHARDS_KEY = bytes(range(32, 64))


class InProcessShards:
    """Shards by number, with one store of assets. `options` go to `create_app`; `token` is sent by each `http`."""

    def __init__(self, folder: Path, size: int, token: str = "", **options: Any) -> None:
        self.folder = folder
        self.ports = [free_port() for _ in range(size)]
        self.table = folder / "shards.toml"
        self.serving: dict[int, ServerThread] = {}
        self._token = token
        self._options = {"assets": str(folder / "assets"), **options}
        self._names = count()
        (folder / "shards.key").write_text(SHARDS_KEY.hex())
        addresses = {number: [f"http://127.0.0.1:{port}"] for number, port in enumerate(self.ports)}
        self.table.write_text(table_to_toml(addresses, "shards.key"))

    def start(self, number: int) -> None:
        data = self.folder / f"shard-{number}"
        app = create_app(data, shard=InShard(ShardTable(self.table), number), **self._options)
        self.serving[number] = ServerThread(data, app, self._token, port=self.ports[number]).__enter__()

    def stop(self, number: int) -> None:
        self.serving.pop(number).stop()

    def services(self, number: int) -> Services:
        services: Services = self[number].app.state.backend.services
        return services

    def run(self, number: int, work: Coroutine[Any, Any, T]) -> T:
        """Run a coroutine on the event loop of a shard."""
        return asyncio.run_coroutine_threadsafe(work, self[number].loop).result(TIMEOUT)

    def first_owner(self, slot: str) -> int:
        """The shard that owns a slot before any move."""
        return int(slot, 16) * len(self.ports) // len(SLOTS)

    def workspace(self, number: int) -> str:
        """The name of a new workspace that belongs to a shard before any move."""
        names = (f"team-{each}" for each in self._names)
        return next(name for name in names if self.first_owner(slot_of_workspace(name)) == number)

    def project(self, workspace: str, **settings: Any) -> str:
        """Create a project, of notes by default, on the first owner of a workspace."""
        http = self[self.first_owner(slot_of_workspace(workspace))].http
        answer = http.post(f"/v1/workspaces/{workspace}/projects", json={"contract": NOTES, **settings})
        assert answer.status_code == 201, answer.text
        return str(answer.json()["id"])

    def __getitem__(self, number: int) -> ServerThread:
        return self.serving[number]


@contextmanager
def in_process_shards(folder: Path, size: int = 2, token: str = "", **options: Any) -> Iterator[InProcessShards]:
    """Running shards that own equal ranges of slots."""
    shards = InProcessShards(folder, size, token, **options)
    try:
        for number in range(size):
            shards.start(number)
            records = [SlotRecord(slot, "owned", 1) for slot in SLOTS if shards.first_owner(slot) == number]
            shards.run(number, shards.services(number).catalog.slots.put(records, "test"))
        yield shards
    finally:
        for number in list(shards.serving):
            shards.stop(number)
