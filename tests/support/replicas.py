"""Writing to, reading from and damaging the replicas of a project in an in-process cluster."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from sharelite.cluster.node_links import MessageT
from sharelite.project.project import Project
from sharelite.replication.divergence import Divergence
from tests.support.in_process_cluster import InProcessCluster
from tests.support.pipeline_internals import PipelineInternals
from tests.support.waiting import wait_for


def push(text: str, row: str = "n", client: str = "1" * 32, counter: int = 1) -> dict[str, Any]:
    return {"id": [client, counter], "changes": [["s", "note", [row], {"text": text}]]}


def write(cluster: InProcessCluster, node: str, project: str, *args: Any, **named: Any) -> int:
    answer = cluster[node].http.post(f"/v1/projects/{project}/mutations", json=push(*args, **named))
    assert answer.status_code == 200, answer.text
    return int(answer.json()["version"])


def texts(cluster: InProcessCluster, node: str, project: str, query: str = "") -> list[str]:
    answer = cluster[node].http.get(f"/v1/projects/{project}/commits{query}")
    assert answer.status_code == 200, answer.text
    return [commit["changes"][0][3]["text"] for commit in answer.json()["commits"][1:]]


def wait_until_deleted(cluster: InProcessCluster, node: str, project: str) -> None:
    pause = threading.Event()
    for _ in range(1000):
        there = (cluster.folder / node / "projects" / project).exists()
        if not there and cluster[node].http.get(f"/v1/projects/{project}").status_code == 404:
            return
        pause.wait(0.01)
    raise AssertionError(f"{project} is still at {node}")


async def pending_comparisons(divergence: Divergence) -> int:
    return len(divergence._comparisons) + divergence.withdrawn_count


def wait_until_repaired(cluster: InProcessCluster, node: str, project: str) -> None:
    """Wait until a node has nothing to repair and its project equals that of another node."""
    other = "b" if node != "b" else "a"
    divergence = cluster.node(node).divergence
    wait_for(lambda: cluster.run(node, pending_comparisons(divergence)) == 0)
    for each in (node, other):
        answer = cluster[each].http.get(f"/v1/projects/{project}?level=strict")
        assert answer.status_code == 200, answer.text
    assert digests(cluster, node, project) == digests(cluster, other, project)


def digests(cluster: InProcessCluster, node: str, project: str) -> tuple[Any, int]:
    async def read() -> tuple[Any, int]:
        async with cluster.node(node).catalog.hold(project) as opened:
            return opened.position, PipelineInternals(opened).row_digest

    found: tuple[Any, int] = cluster.run(node, read())
    return found


async def open_project(cluster: InProcessCluster, node: str, project: str) -> Project:
    async with cluster.node(node).catalog.hold(project) as found:
        return found


def corrupt(cluster: InProcessCluster, node: str, project: str, *, log: bool) -> None:
    """Change a value in the database of a running replica; with `log`, also in the log that could restore it."""
    pipeline = PipelineInternals(cluster.run(node, open_project(cluster, node, project)))
    pipeline.damage_rows("UPDATE note SET text='bad' WHERE text='one'")
    if log:
        pipeline.damage_log((b"one", b"bad"))


def trim(cluster: InProcessCluster, *nodes: str) -> list[int]:
    return [cluster.run(node, cluster.node(node).catchup.trim()) for node in nodes]


def take_offline(cluster: InProcessCluster, node: str) -> None:
    """Stop a node and discard its copy of the log."""
    cluster[node].stop()
    del cluster.serving[node]
    cluster.memory.restart(node)


@contextmanager
def hold_back(
    cluster: InProcessCluster, message_type: type[MessageT], which: Callable[[MessageT], bool]
) -> Iterator[threading.Event]:
    """Answer requests of this type between nodes only after the block, if `which` is true for them. The event
    is set when the first one waits."""
    waits = threading.Event()
    released = threading.Event()

    def slow(answer: Callable[[str, Any], Any]) -> Callable[[str, Any], Any]:
        async def handle(node: str, content: Any) -> Any:
            while which(content) and not released.is_set():
                waits.set()
                await asyncio.sleep(0.01)
            return await answer(node, content)

        return handle

    for node in cluster.serving:
        links = cluster.node(node).links
        _, handler = links._handlers[message_type.__name__]
        links.handle(message_type, slow(handler))
    try:
        yield waits
    finally:
        released.set()
