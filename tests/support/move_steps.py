"""`sharelite`, which reports each step of a move to a test and waits for it. So the test can kill at an exact step.

Its first argument is the port of the test's `StepListener`.
"""

from __future__ import annotations

import logging
import socket
import socketserver
import sys
import threading
from collections.abc import Callable, Sequence
from pathlib import Path

from sharelite.__main__ import main
from sharelite.cluster.node_messages import decode_request
from sharelite.shards.shard_links import ShardLinks
from sharelite.storage.files import Files
from sharelite.storage.snapshots.snapshot_store import ARRIVING_FOLDER

MESSAGES = ("OpenStream", "FetchPage", "FetchProjectLog", "FetchProjectChunks", "GiveUpSlots", "ReleaseSlots")


class StepListener(socketserver.TCPServer):
    """The side of the test. It handles one step at a time."""

    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _StepHandler)
        self.awaited: list[str] = []
        self.action: Callable[[], None] = lambda: None
        self.is_done = threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def at(self, steps: Sequence[str], action: Callable[[], None]) -> threading.Event:
        """After these steps in this order, call `action` while the last one waits. The event is set afterwards."""
        self.action = action
        self.is_done = threading.Event()
        self.awaited = list(steps)
        return self.is_done

    def close(self) -> None:
        self.shutdown()
        self.server_close()


class _StepHandler(socketserver.StreamRequestHandler):
    server: StepListener

    def handle(self) -> None:
        listener = self.server
        if listener.awaited[:1] == [self.rfile.readline().decode().strip()]:
            del listener.awaited[0]
            if not listener.awaited:
                listener.action()
                listener.is_done.set()


def report(step: str) -> None:
    with socket.create_connection(("127.0.0.1", int(sys.argv[1]))) as test:
        test.sendall(f"{step}\n".encode())
        test.recv(1)


class _LoggedSteps(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        if record.getMessage().startswith("move: "):
            report(record.getMessage().removeprefix("move: "))


answer = ShardLinks.answer
rename = Files.rename


async def answer_and_report(links: ShardLinks, request: bytes) -> bytes:
    """The step is that a message has had its effect, and its answer is not sent yet."""
    reply = await answer(links, request)
    if (name := decode_request(request).name) in MESSAGES:
        report(name)
    return reply


def rename_and_report(files: Files, source: Path, target: Path) -> None:
    rename(files, source, target)
    if source.parent.name == ARRIVING_FOLDER:
        report("one project installed")


if __name__ == "__main__":
    moves = logging.getLogger("sharelite.shards.moves")
    moves.setLevel(logging.DEBUG)
    moves.addHandler(_LoggedSteps())
    ShardLinks.answer = answer_and_report  # type: ignore[method-assign, assignment]
    Files.rename = rename_and_report  # type: ignore[method-assign, assignment]
    main(sys.argv[2:])
