"""Editors that stay connected through routers while shards fail and slots move, and the checks of what they saw."""

from __future__ import annotations

import asyncio
import json
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from websockets.asyncio.client import ClientConnection, connect
from websockets.exceptions import InvalidStatus, WebSocketException

from tests.support.cluster_workload import commits_of
from tests.support.resending_client import Writer
from tests.support.server_process import TIMEOUT, RunningServer
from tests.support.waiting import wait_for

#: After a `goodbye` with one of these, the browser client reconnects. After some others, it stays offline.
RETRY_CODES = {"unavailable", "unknown", "restart"}
RECONNECT_SECONDS = 0.5


class Editor(Writer):
    """Like the browser client, it reconnects and resumes its feed. It fails where that would stay offline or reload."""

    def __init__(self, seed: int, router: RunningServer, project: str, pause: float) -> None:
        """`pause`: seconds between its edits."""
        super().__init__(seed, lambda: None)
        self.router = router
        self.project = project
        #: Every error that it has recovered from.
        self.interruptions: list[str] = []
        self._url = f"ws://127.0.0.1:{router.port}/v1/projects/{project}/live"
        self._pause = pause
        self._digest: str | None = None

    async def edit(self, stopping: threading.Event) -> None:
        """Returns when `stopping` is set and all edits are acknowledged."""
        while not stopping.is_set() or self.unanswered:
            try:
                await self._edit_until_interrupted(stopping)
            except (OSError, WebSocketException) as problem:
                assert not isinstance(problem, InvalidStatus) or problem.response.status_code == 503, problem
                self.interruptions.append(repr(problem))
                await asyncio.sleep(RECONNECT_SECONDS)

    async def _edit_until_interrupted(self, stopping: threading.Event) -> None:
        async with connect(self._url, compression=None, open_timeout=TIMEOUT, ping_interval=None) as socket:
            await self._handshake(socket)
            for counter in self.unanswered:
                await socket.send(self.bytes[counter])
            while True:
                while self.unanswered:
                    self._read(json.loads(await socket.recv()))
                await asyncio.sleep(self._pause)
                if stopping.is_set():
                    return
                await self._fill(socket, lambda: len(self.unanswered) < 2)

    async def _handshake(self, socket: ClientConnection) -> None:
        position = {"cursor": self._cursor, "epoch": self._epoch, "digest": self._digest}
        await socket.send(json.dumps({"type": "hello", "protocol": 1, "client": self.client, **position}))
        welcome = json.loads(await socket.recv())
        if welcome["type"] != "welcome":
            self._read(welcome)
        if self._cursor is None:
            self._cursor = welcome["version"]
            self._epoch = welcome["epoch"]
            self._digest = welcome["digest"]
        assert welcome["epoch"] == self._epoch and welcome["version"] >= self._cursor, welcome

    def _read(self, message: dict[str, Any]) -> None:
        is_retryable = message["type"] == "rejected" and message.get("retry_after") is not None
        if is_retryable or (message["type"] == "goodbye" and message["code"] in RETRY_CODES):
            raise ConnectionError(f"{message['code']}: {message['message']}")
        if message["type"] != "presence":
            super()._read(message)
        if message["type"] == "commits":
            self._digest = message["digest"]

    def check(self) -> None:
        """Each acknowledged edit is in the log once, at its version, and in the rows. Others are in neither."""
        outcomes = {kind for kind, _ in self.answers.values()}
        assert outcomes <= {"committed", "no_op", "invalid"}, outcomes
        committed = {counter: version for counter, (kind, version) in self.answers.items() if kind == "committed"}
        log = [commit for commit in commits_of(self.router, self.project) if commit.get("id", [""])[0] == self.client]
        assert [(commit["id"][1], commit["v"]) for commit in log] == sorted(committed.items())

        changes = [change for counter in committed for change in json.loads(self.bytes[counter])["changes"]]
        query = {"sql": "SELECT id FROM note WHERE id LIKE ?", "params": [f"{self.client}-%"]}
        request = {"statements": [query], "level": "linearizable"}
        status, answer = self.router.request("POST", f"/v1/projects/{self.project}/sql", request)
        assert status == 200, answer
        assert sorted(answer["results"][0]["rows"]) == sorted(change[2] for change in changes if change[0] == "i")

        # The answers to mutation ids have moved with the project.
        asyncio.run(self.repeat(self._url, list(self.answers)[:: len(self.answers) // 10 + 1]))


class Editors:
    """Runs editors on a thread."""

    def __init__(self, editors: Sequence[Editor]) -> None:
        self.all = editors
        self._stopping = threading.Event()
        self._aborted = threading.Event()
        self._thread = threading.Thread(target=lambda: asyncio.run(self._run()))
        self._failures: list[Exception] = []

    async def _run(self) -> None:
        tasks = [asyncio.create_task(self._edit(editor)) for editor in self.all]
        while not self._aborted.is_set() and (await asyncio.wait(tasks, timeout=0.1))[1]:
            pass

    async def _edit(self, editor: Editor) -> None:
        try:
            await editor.edit(self._stopping)
        except Exception as problem:
            problem.add_note(f"in project {editor.project}, after {editor.interruptions[-3:]}")
            self._failures.append(problem)

    def raise_failure(self) -> None:
        for failure in self._failures:
            raise failure

    def wait_for_edits(self, editors: Sequence[Editor] | None = None) -> None:
        """Wait until each editor has an answer to an edit that it has not made yet."""
        counters = {editor: len(editor.bytes) + 1 for editor in editors or self.all}

        def are_answered() -> bool:
            self.raise_failure()
            return all(counter in editor.answers for editor, counter in counters.items())

        try:
            wait_for(are_answered, TIMEOUT)
        except AssertionError as problem:
            for editor, counter in counters.items():
                if counter not in editor.answers:
                    problem.add_note(f"an editor of {editor.project} waits, after {editor.interruptions[-3:]}")
            raise

    @contextmanager
    def running(self) -> Iterator[None]:
        """At the end, it checks what each editor was told against the project."""
        self._thread.start()
        try:
            self.wait_for_edits()
            yield
            self._stopping.set()
            self._thread.join(TIMEOUT)
            assert not self._thread.is_alive(), "an edit has no answer"
        finally:
            self._aborted.set()
            self._thread.join()
        self.raise_failure()
        for editor in self.all:
            editor.check()
