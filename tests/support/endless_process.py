"""A child process whose requests end only when it is killed or they are cancelled."""

import threading
from typing import Any

from sharelite.processes.worker_process import Request, serve


class Endless:
    def make_chunks(self, request: Request, *_: Any) -> None:
        cancelled = threading.Event()
        request.on_cancel(cancelled.set)
        cancelled.wait()


def main(*_: str) -> None:
    serve(Endless())
