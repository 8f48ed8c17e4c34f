"""Forwards TCP connections and counts the bytes that the server sends. Can also slow down or cut the network."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from types import TracebackType
from typing import Self


class CountingProxy:
    """A proxy on a free port of this machine, in a thread of its own."""

    def __init__(self, port: int) -> None:
        self.received = 0
        #: Bytes per second that all connections together receive; None: no limit.
        self.rate: float | None = None
        self._busy_until = 0.0
        self._is_cut = False
        self._held: bytes | None = None
        self._target = port
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever)

    def __enter__(self) -> Self:
        self._thread.start()
        listening = asyncio.start_server(self._forward, "127.0.0.1", 0)
        self._server = asyncio.run_coroutine_threadsafe(listening, self._loop).result()
        self.url = f"http://127.0.0.1:{self._server.sockets[0].getsockname()[1]}"
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._loop.call_soon_threadsafe(self._server.close)
        asyncio.run_coroutine_threadsafe(self._end(), self._loop).result()
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    @contextmanager
    def cut(self) -> Iterator[None]:
        """Close all connections, and new ones for the duration of the `with`."""
        self._is_cut = True
        asyncio.run_coroutine_threadsafe(self._end(), self._loop).result()
        try:
            yield
        finally:
            self._is_cut = False

    @contextmanager
    def hold(self, marker: bytes) -> Iterator[None]:
        """Delay requests that contain `marker` until the end of the `with`."""
        self._held = marker
        try:
            yield
        finally:
            self._held = None

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(asyncio.CancelledError, ConnectionError):  # by `_end`; the server is down
            if self._is_cut:
                return
            answers, requests = await asyncio.open_connection("127.0.0.1", self._target)
            with closing(requests):
                await asyncio.gather(
                    self._copy(reader, requests, counted=False), self._copy(answers, writer, counted=True)
                )

    async def _copy(self, source: asyncio.StreamReader, target: asyncio.StreamWriter, counted: bool) -> None:
        try:
            while data := await source.read(65536):
                self.received += len(data) if counted else 0
                while not counted and (marker := self._held) is not None and marker in data:
                    await asyncio.sleep(0.05)
                if counted and self.rate is not None:
                    self._busy_until = max(self._busy_until, self._loop.time()) + len(data) / self.rate
                    await asyncio.sleep(self._busy_until - self._loop.time())
                target.write(data)
                await target.drain()
        except ConnectionError:
            pass
        finally:
            target.close()

    async def _end(self) -> None:
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
