"""Shards in this process, each a single server or a cluster of three, for tests that move slots between them."""

from __future__ import annotations

import asyncio
import logging
import secrets
import threading
from collections.abc import Callable, Collection, Coroutine, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from itertools import count
from pathlib import Path
from typing import Any, TypeVar

import httpx

from sharelite.app import InShard, ShardTable, create_app
from sharelite.cluster.node_messages import AnswerT
from sharelite.common.errors import ShareliteError
from sharelite.common.slots import slot_of_workspace
from sharelite.service.services import Services
from sharelite.shards.shard_client import ShardMessage
from sharelite.shards.shard_table import table_to_toml
from sharelite.shards.slot_moves import ClaimAllSlots, FetchMoves, ReceiveSlots
from tests.support.free_ports import free_port
from tests.support.in_process_cluster import InProcessCluster
from tests.support.in_process_shards import SHARDS_KEY
from tests.support.memory_cluster import MemoryCluster
from tests.support.server_thread import NOTES, TIMEOUT, ServerThread
from tests.support.waiting import wait_for

T = TypeVar("T")
#: The only node of a shard that is no cluster.
ALONE = "a"


class MovingShards:
    """`clusters`: the memory networks of the shards that are clusters. `options` go to `create_app`."""

    def __init__(self, folder: Path, size: int, clusters: dict[int, MemoryCluster], **options: Any) -> None:
        self.folder = folder
        self.options = {"assets": str(folder / "assets"), **options}
        self.clusters = {number: InProcessCluster(folder / str(number), memory) for number, memory in clusters.items()}
        self.urls = {number: {ALONE: f"http://127.0.0.1:{free_port()}"} for number in range(size)}
        for number, cluster in self.clusters.items():
            self.urls[number] = {name: address.url for name, address in cluster.addresses.items()}
        self.serving: dict[tuple[int, str], ServerThread] = {}
        self.table = folder / "shards.toml"
        (folder / "shards.key").write_text(SHARDS_KEY.hex())
        self.table.write_text(table_to_toml({n: list(urls.values()) for n, urls in self.urls.items()}, "shards.key"))
        self._names = count()
        self._used_slots = {slot_of_workspace("default")}
        self._http = httpx.Client(timeout=TIMEOUT)

    def data(self, number: int, node: str = ALONE) -> Path:
        return self.folder / str(number) / node

    def start(self, number: int, *nodes: str, **options: Any) -> None:
        """Start these nodes of a shard together, or all of them."""

        def start(node: str) -> None:
            all_options = {**self.options, "shard": InShard(ShardTable(self.table), number), **options}
            data = self.data(number, node)
            cluster = self.clusters.get(number)
            app = create_app(data, **all_options) if cluster is None else cluster.app(node, **all_options)
            port = int(self.urls[number][node].rpartition(":")[2])
            self.serving[number, node] = ServerThread(data, app, port=port).__enter__()

        with ThreadPoolExecutor() as threads:
            list(threads.map(start, nodes or self.urls[number]))

    def stop(self, number: int, node: str = ALONE) -> None:
        self.serving.pop((number, node)).stop()
        if number in self.clusters:
            self.clusters[number].memory.restart(node)

    def close(self) -> None:
        self._http.close()
        while self.serving:
            self.serving.popitem()[1].stop()

    def leader(self, number: int) -> str:
        nodes = [node for shard, node in self.serving if shard == number]
        return wait_for(lambda: next((node for node in nodes if self.services(number, node).node.leading), None))

    def services(self, number: int, node: str | None = None) -> Services:
        """Of a node, by default the leader."""
        services: Services = self.serving[number, node or self.leader(number)].app.state.backend.services
        return services

    def run(self, number: int, work: Callable[[Services], Coroutine[Any, Any, T]]) -> T:
        """Run a coroutine on the leader of a shard."""
        node = self.leader(number)
        loop = self.serving[number, node].loop
        return asyncio.run_coroutine_threadsafe(work(self.services(number, node)), loop).result(TIMEOUT)

    def ask(self, number: int, message: ShardMessage[AnswerT]) -> AnswerT:
        return self.run(number, lambda services: services.shards.request(number, message))

    def state(self, number: int, slot: str) -> str | None:
        record = self.services(number).catalog.slots.get(slot)
        return None if record is None else record.state

    def begin_move(self, slot: str, source: int, target: int) -> None:
        def is_accepted() -> bool:
            try:
                self.ask(target, ReceiveSlots((slot,), source))
            except ShareliteError as problem:
                assert problem.code == "unavailable", problem  # a leader is new
                return False
            return True

        wait_for(is_accepted)

    def wait_for_moves(self, target: int) -> None:
        def is_done() -> bool:
            try:
                return not self.ask(target, FetchMoves())
            except ShareliteError:  # its leader is changing
                return False

        wait_for(is_done)

    def move(self, slot: str, source: int, target: int) -> None:
        self.begin_move(slot, source, target)
        self.wait_for_moves(target)

    def workspace(self) -> tuple[str, str]:
        """The name of a new workspace, and its slot, which no other one uses."""
        names = (f"team-{each}" for each in self._names)
        name = next(name for name in names if slot_of_workspace(name) not in self._used_slots)
        self._used_slots.add(slot_of_workspace(name))
        return name, slot_of_workspace(name)

    def call(self, method: str, path: str, **options: Any) -> httpx.Response:
        """Try all nodes until one gives a final answer, as routers and clients do together."""

        def attempt() -> httpx.Response | None:
            for url in [url for urls in self.urls.values() for url in urls.values()]:
                try:
                    answer = self._http.request(method, url + path, **options)
                except httpx.TransportError:
                    continue
                if answer.status_code not in (421, 503, 504):
                    return answer
            return None

        return wait_for(attempt)

    def json(self, method: str, path: str, body: Any = None) -> Any:
        answer = self.call(method, path, json=body)
        assert answer.is_success, answer.text
        return answer.json() if answer.content else None

    def project(self, workspace: str, **settings: Any) -> str:
        """Create a project, of notes by default."""
        body = settings if "from" in settings else {"contract": NOTES, **settings}
        return str(self.json("POST", f"/v1/workspaces/{workspace}/projects", body)["id"])

    def write(self, project: str, note: str, text: str = "", id: tuple[str, int] | None = None) -> dict[str, Any]:
        """Insert a note. A second insert would be rejected, so a repeated mutation shows."""
        body = {"id": id or (secrets.token_hex(16), 1), "changes": [["i", "note", [note], {"text": text}]]}
        answer: dict[str, Any] = self.json("POST", f"/v1/projects/{project}/mutations", body)
        return answer

    def notes(self, project: str) -> list[str]:
        query = {"statements": ["SELECT id FROM note ORDER BY id"]}
        answer = self.json("POST", f"/v1/projects/{project}/sql?level=linearizable", query)
        return [id for (id,) in answer["results"][0]["rows"]]

    @contextmanager
    def editing(self, *projects: str) -> Iterator[None]:
        """An editor writes to each project during the `with` block. Afterwards it has exactly what was acknowledged."""
        ended = threading.Event()

        def edit(project: str) -> list[str]:
            client = secrets.token_hex(16)
            notes = self.notes(project)
            for counter in count(1):
                is_last = ended.wait(0.01)
                notes.append(f"{client}-{counter}")
                self.write(project, notes[-1], id=(client, counter))
                if is_last:
                    break
            return sorted(notes)

        with ThreadPoolExecutor(len(projects)) as threads:
            editors = [threads.submit(edit, project) for project in projects]
            try:
                yield
            finally:
                ended.set()
            assert [editor.result() for editor in editors] == [self.notes(project) for project in projects]


@contextmanager
def moving_shards(
    folder: Path, size: int = 2, clusters: Collection[int] = (), **options: Any
) -> Iterator[MovingShards]:
    """Running shards, of which shard 0 owns all slots."""
    with ExitStack() as stack:
        networks = {number: stack.enter_context(MemoryCluster("a", "b", "c").running()) for number in clusters}
        shards = MovingShards(folder, size, networks, **options)
        stack.callback(shards.close)
        for number in range(size):
            shards.start(number)
        shards.ask(0, ClaimAllSlots())
        yield shards


#: The log lines of a move, in order.
STEPS = (
    "copying", "copied ahead", "asking the source to give up", "slots given up", "fetching the rest",
    "projects installed", "slots taken", "releasing the source", "deleting the former copy",
)  # fmt: skip


class MoveStep(logging.Handler):
    """Holds the first server that logs a step of a move, until `resume`. Its event loop stands still meanwhile."""

    def __init__(self, step: str) -> None:
        super().__init__()
        self._message = f"move: {step}"
        self._reached = threading.Event()
        self._resumed = threading.Event()
        self._is_failing = False

    def handle(self, record: logging.LogRecord) -> bool:
        if record.msg == self._message and not self._reached.is_set():
            self._reached.set()
            assert self._resumed.wait(TIMEOUT)
            if self._is_failing:
                raise ShareliteError("interrupted by the test")
        return True

    def wait(self) -> None:
        assert self._reached.wait(TIMEOUT)

    def resume(self, *, fail: bool = False) -> None:
        """`fail`: nothing after the step happens, as if the process had died."""
        self._is_failing = self._is_failing or fail
        self._resumed.set()


@contextmanager
def held_at(step: str) -> Iterator[MoveStep]:
    logger = logging.getLogger("sharelite.shards.moves")
    level = logger.level
    handler = MoveStep(step)
    logger.setLevel(logging.DEBUG)
    logger.addHandler(handler)
    try:
        yield handler
    finally:
        handler.resume()
        logger.removeHandler(handler)
        logger.setLevel(level)
