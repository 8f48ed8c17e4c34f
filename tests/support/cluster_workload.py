"""Clients that write to, read from and follow a cluster under faults, and the checks of what they observed."""

from __future__ import annotations

import http.client
import json
import os
import random
import secrets
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import zip_longest
from pathlib import Path
from typing import Any

import apsw
from websockets.exceptions import WebSocketException
from websockets.sync.client import connect

from tests.support.cluster_processes import ClusterProcesses, cluster_status
from tests.support.linearizability import INFINITE, Operation, linearizable
from tests.support.server_process import TIMEOUT, RunningServer
from tests.support.server_thread import NOTES

#: Errors after which a client resends the same bytes: the mutation was not processed, or its outcome is unknown.
#: `damaged` concerns only the node that responded.
RETRY_CODES = {"damaged", "unavailable", "unknown", "out_of_order", "rate_limited", "unreachable"}
ROWS = 4
#: Seconds between two operations of a writer. Without the pause, writers in the long tests use all processor time, and
#: other steps, such as the start of a node, take several times as long.
PAUSE = 0.0 if os.environ.get("SHARELITE_LONG") else 0.02
CLIENT = "f" * 32


class Writer(threading.Thread):
    """A client that appends its own rows and reads and writes shared rows, at random nodes.

    It resends a mutation with the same id until it is answered, even after the workload stops: none stays in flight.
    """

    def __init__(self, workload: ProjectWorkload, seed: int) -> None:
        super().__init__(name=f"writer-{seed}")
        self.workload = workload
        self.rng = random.Random(seed)
        self.client = secrets.token_hex(16)
        self.counter = 0
        self.acked: dict[int, int] = {}
        self.history: list[tuple[str, Operation]] = []
        self.slowest = 0.0

    def run(self) -> None:
        while not self.workload.stopping.is_set():
            if self.rng.random() < 0.3:
                self.read(f"shared-{self.rng.randrange(ROWS)}")
            else:
                self.write()
            self.workload.stopping.wait(self.workload.pause)

    def write(self) -> None:
        self.counter += 1
        value = f"{self.name}-{self.counter}"
        shared = f"shared-{self.rng.randrange(ROWS)}"
        changes = [["i", "note", [value], {"text": "x"}], ["s", "note", [shared], {"text": value}]]
        called = time.monotonic()
        version = None
        while version is None and not self.workload.aborted.is_set():
            status, answer = self.workload.request(
                self.rng, "mutations", {"id": [self.client, self.counter], "changes": changes}
            )
            if status == 200:
                version = int(answer["version"])
            else:
                assert status == 0 or answer["error"]["code"] in RETRY_CODES, answer
                self.workload.aborted.wait(max(0.01, self.workload.pause))
        returned = time.monotonic() if version is not None else INFINITE
        if version is not None:
            self.acked[self.counter] = version
            self.slowest = max(self.slowest, returned - called)
        self.history.append((shared, Operation(called, returned, "write", value)))

    def read(self, row: str) -> None:
        request = {
            "statements": [{"sql": "SELECT text FROM note WHERE id=?", "params": [row]}],
            "level": "linearizable",
        }
        called = time.monotonic()
        status, answer = self.workload.request(self.rng, "sql", request)
        if status == 200:
            found = answer["results"][0]["rows"]
            operation = Operation(called, time.monotonic(), "read", found[0][0] if found else None)
            self.history.append((row, operation))
        else:
            self.workload.stopping.wait(0.01)


class Listener(threading.Thread):
    """Follows the feed at one node. After a lost connection it resumes from its cursor."""

    def __init__(self, workload: ProjectWorkload, node_name: str) -> None:
        super().__init__(name=f"listener at {node_name}", daemon=True)
        self.workload = workload
        self.node_name = node_name
        self.version = 1
        self.errors: list[str] = []

    def run(self) -> None:
        while not self.is_done():
            try:
                self.listen(self.workload.nodes[self.node_name])
            except (OSError, WebSocketException, TimeoutError):
                self.workload.aborted.wait(0.1)
            except KeyError:
                return  # The node has left the cluster.

    def is_done(self) -> bool:
        return self.workload.aborted.is_set() or self.version == self.workload.last or bool(self.errors)

    def listen(self, node: RunningServer) -> None:
        address = f"ws://127.0.0.1:{node.port}/v1/projects/{self.workload.project}/live"
        with connect(address, sock=node.dial(3.0), compression=None, max_size=None, open_timeout=10) as socket:
            socket.send(json.dumps({"type": "hello", "protocol": 1, "client": CLIENT, "cursor": self.version}))
            while not self.is_done():
                with suppress(TimeoutError):
                    self.receive(json.loads(socket.recv(0.5)))

    def receive(self, message: dict[str, Any]) -> None:
        if message["type"] == "goodbye":
            raise OSError("the node closes")
        if message["type"] == "reset" or message.get("reset"):
            self.errors.append(f"reset at {self.version}: {message}")
        for commit in message.get("commits", []):
            if commit["v"] != self.version + 1:
                self.errors.append(f"version {commit['v']} after {self.version}")
            self.version = commit["v"]


class ProjectWorkload:
    """The writers and listeners of a new project of notes. They use `nodes`: those of a cluster, or routers."""

    def __init__(
        self, nodes: Mapping[str, RunningServer], project: str, writers: int, timeout: float, pause: float = PAUSE
    ) -> None:
        """`timeout`: seconds until a writer gives up on a request and tries a random node again."""
        self.nodes = nodes
        self.timeout = timeout
        self.pause = pause
        self.project = project
        self.stopping = threading.Event()
        self.aborted = threading.Event()
        #: The version at which listeners are complete; set once it is known.
        self.last: int | None = None
        self.writers = [Writer(self, seed) for seed in range(writers)]
        self.listeners = [Listener(self, name) for name in nodes]

    def request(self, rng: random.Random, what: str, body: Any) -> tuple[int, Any]:
        """Send a request to a random node. Returns (0, None) if there was no response."""
        node = rng.choice(list(self.nodes.values()))
        connection = node.connection(self.timeout)
        try:
            headers = {"content-type": "application/json"}
            connection.request("POST", f"/v1/projects/{self.project}/{what}", json.dumps(body), headers)
            answer = connection.getresponse()
            return answer.status, json.loads(answer.read())
        except (OSError, http.client.HTTPException, ValueError):
            return 0, None
        finally:
            connection.close()

    @contextmanager
    def running(self) -> Iterator[None]:
        threads: list[threading.Thread] = [*self.writers, *self.listeners]
        for each in threads:
            each.start()
        try:
            yield
        except BaseException:
            self.aborted.set()
            raise
        finally:
            self.stopping.set()
            for writer in self.writers:
                writer.join(TIMEOUT)

    def acked(self) -> int:
        return sum(len(writer.acked) for writer in self.writers)

    def wait_for_acks(self, more: int, seconds: float = TIMEOUT) -> float:
        """Wait for this many more acknowledged writes. Returns the seconds that it took."""
        started = time.monotonic()
        target = self.acked() + more
        pause = threading.Event()
        while self.acked() < target:
            assert time.monotonic() - started < seconds, f"no write was acknowledged within {seconds} s"
            pause.wait(0.01)
        return time.monotonic() - started

    def check(self) -> None:
        """Check that all nodes have the same commits, each acknowledged write exactly once, in a linearizable order.

        All nodes must be running.
        """
        try:
            self._check()
        finally:
            self.aborted.set()

    def _check(self) -> None:
        assert not [writer.name for writer in self.writers if writer.is_alive()], "a write has no answer"
        commits = [commits_of(node, self.project) for node in self.nodes.values()]
        for name, found in zip(self.nodes, commits, strict=True):
            differs = [pair for pair in zip_longest(commits[0], found) if pair[0] != pair[1]]
            assert not differs, f"{name} differs from the first node: {differs[:3]}"
        assert [commit["v"] for commit in commits[0]] == list(range(1, len(commits[0]) + 1))
        ids = [tuple(commit["id"]) for commit in commits[0] if "id" in commit]
        assert len(ids) == len(set(ids)), "a mutation was applied twice"
        versions = {tuple(commit["id"]): commit["v"] for commit in commits[0] if "id" in commit}
        for writer in self.writers:
            for counter, version in writer.acked.items():
                assert versions.get((writer.client, counter)) == version, f"{writer.name}-{counter} was acknowledged"
        rows: dict[str, list[Operation]] = {}
        for writer in self.writers:
            for row, operation in writer.history:
                rows.setdefault(row, []).append(operation)
        for row, history in rows.items():
            assert linearizable(history), f"the history of {row} is not linearizable"
        self.check_listeners(len(commits[0]))

    def check_listeners(self, last: int) -> None:
        """Every listener received every version once, in order."""
        self.last = last
        for listener in self.listeners:
            if listener.node_name in self.nodes:
                listener.join(TIMEOUT)
                assert listener.version == last and not listener.errors, (
                    listener.name, listener.version, last, listener.errors,
                )  # fmt: skip
        self.aborted.set()


class Workload(ProjectWorkload):
    """The same for a project that it creates in a cluster."""

    def __init__(self, cluster: ClusterProcesses, writers: int = 4, timeout: float = 20.0) -> None:
        project = cluster.leader().create(f"story {secrets.token_hex(4)}", NOTES)
        for node in cluster.running():
            node.wait_for_path(f"/v1/projects/{project}")
        super().__init__(cluster.nodes, project, writers, timeout)
        self.cluster = cluster

    def check_files(self) -> None:
        """After a graceful stop: intact files, and the same position and digests on every node."""
        found = {position(node.data, self.project) for node in self.nodes.values()}
        assert len(found) == 1, found
        for node in self.nodes.values():
            for name in ("data.db", "log.db"):
                connection = apsw.Connection(str(node.data / "projects" / self.project / name))
                assert connection.pragma("integrity_check") == "ok"
                connection.close()


def commits_of(node: RunningServer, project: str) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = []
    while True:
        status, answer = node.request(
            "GET", f"/v1/projects/{project}/commits?level=strict&limit=1000&after={len(found)}"
        )
        assert status == 200, (node.url, answer)
        if not answer["commits"]:
            return found
        found += answer["commits"]


def position(data: Path, project: str) -> tuple[Any, ...]:
    connection = apsw.Connection(str(data / "projects" / project / "data.db"))
    row: Any = connection.execute(
        'SELECT epoch, seq, version, log_digest, row_digest FROM "_sharelite" WHERE id=1'
    ).fetchone()
    connection.close()
    return tuple(row)


def wait_until_converged(cluster: ClusterProcesses, seconds: float = TIMEOUT) -> None:
    """Wait until every node runs and follows the same leader."""
    deadline = time.monotonic() + seconds
    pause = threading.Event()
    while time.monotonic() < deadline:
        statuses = [cluster_status(node) for node in cluster.nodes.values()]
        if all(each is not None and each["leader"] is not None and not each["problems"] for each in statuses):
            return
        pause.wait(0.05)
    raise AssertionError(f"the cluster did not converge: {statuses}")
