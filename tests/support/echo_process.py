"""A child process for the tests of `worker_process`."""

import logging
import os
import time
from collections.abc import Callable

from sharelite.common.errors import Damaged
from sharelite.processes.worker_process import CONTINUE, Request, serve


class EchoFailed(Exception):
    """An error that only this module defines."""


class Echo:
    def echo(self, request: Request, content: object) -> object:
        return content

    def zeros(self, request: Request, size: int) -> bytes:
        return bytes(size)

    def count(self, request: Request, numbers: int) -> str:
        for number in range(numbers):
            request.send(number)
        return "done"

    def sleep(self, request: Request, seconds: float) -> None:
        time.sleep(seconds)

    def fail(self, request: Request) -> None:
        raise Damaged("chunks/ab", "is too short")

    def fail_here(self, request: Request) -> None:
        raise EchoFailed("no echo")

    def fail_strangely(self, request: Request) -> None:
        raise type("Local", (Exception,), {})("no class of the server")

    def log(self, request: Request) -> None:
        logging.getLogger("sharelite.echo").warning("low on %s", "space")

    def exit(self, request: Request) -> None:
        raise SystemExit(3)

    def function(self, request: Request) -> Callable[..., object]:
        return os.system

    def interrupt(self, request: Request) -> BaseException:
        return KeyboardInterrupt()

    def flood(self, request: Request) -> None:
        """Send parts without waiting until the server has processed the previous ones."""
        while True:
            request.control(CONTINUE)
            request.send(b"more")


def main() -> None:
    serve(Echo())
