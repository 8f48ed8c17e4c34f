"""Runs the blocking transfers of `transfer/assets/` for the embedded API, on a thread of their own."""

from __future__ import annotations

import asyncio
import math
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Literal, TypeVar

from ..common.cancellation import to_completion
from ..common.errors import NotFound, RateLimited, Unavailable
from ..service.asset_access import AssetAccess, verify_asset_url
from ..service.project_access import ProjectAccess
from ..transfer.assets.asset_transfer import AddedAsset, AssetIncomplete, TryAgain, download, retry, upload
from ..transfer.assets.local_asset import AssetProgress, LocalAsset

T = TypeVar("T")
#: Places for pieces become free much sooner than HTTP clients are told.
BUSY_SECONDS = 0.05


class EmbeddedTransfer:
    """One upload or download: an `AssetTarget` and `AssetOrigin` whose requests run on the server's event loop.

    `access` checks the caller's rights again for each request. `client`: whose limit the pieces count towards.
    `progress` is called on the event loop.
    """

    def __init__(
        self,
        access: Callable[[], Awaitable[ProjectAccess]],
        put_manifest: Callable[[str, bytes], Awaitable[list[int]]],
        client: str,
        progress: AssetProgress,
    ) -> None:
        self._access = access
        self._put_manifest = put_manifest
        self._client = client
        self._progress = progress
        self._loop = asyncio.get_running_loop()
        self._cancelled = threading.Event()
        #: By id. A role that hides something can read files only through the URL of an asset.
        self._signatures: dict[str, str] = {}

    async def add(self, source: Path) -> AddedAsset:
        return await self._run(lambda: upload(self, LocalAsset(source, self._report), self._report, math.inf))

    async def download(self, id: str, folder: Path) -> list[Path]:
        def work() -> list[Path]:
            return download(self, id, retry(lambda: self.files(id), math.inf), folder, self._report, math.inf)

        return await self._run(work)

    async def _run(self, work: Callable[[], T]) -> T:
        """Not on a shared pool: transfers take hours, and wait for work that needs such pools."""
        thread = ThreadPoolExecutor(1, "asset transfer")
        running = self._loop.run_in_executor(thread, work)
        thread.shutdown(wait=False)
        try:
            return await asyncio.shield(running)
        except asyncio.CancelledError:
            self._cancelled.set()
            await to_completion(_ended(running))  # it needs the event loop to clean up
            raise

    def _call(self, request: Callable[[], Awaitable[T]]) -> T:
        async def run() -> T:
            return await request()

        if self._cancelled.is_set():
            raise Unavailable("the transfer was cancelled")
        try:
            return asyncio.run_coroutine_threadsafe(run(), self._loop).result()
        except RateLimited as problem:
            raise TryAgain(problem, BUSY_SECONDS) from None

    def _report(self, phase: Literal["reading", "uploading", "downloading"], done: int, total: int) -> None:
        async def report() -> None:
            self._progress(phase, done, total)

        self._call(report)

    def put_manifest(self, id: str, encoded: bytes) -> list[int]:
        return self._call(lambda: self._put_manifest(id, encoded))

    def put_piece(self, id: str, number: int, content: bytes) -> bool:
        async def read(size: int) -> bytes:
            return content

        async def put() -> bool:
            assets = AssetAccess(await self._access())
            try:
                await assets.put_piece(id, number, self._client, read)
            except NotFound:
                return False
            return True

        return self._call(put)

    def files(self, id: str) -> list[tuple[str, int]]:
        async def find() -> list[tuple[str, int]]:
            info = await AssetAccess(await self._access()).get(id, lambda _: None)
            if info.url is None or info.files is None:
                raise AssetIncomplete(id)
            self._signatures[id] = info.url.split("/")[-3]
            return info.files

        return self._call(find)

    def read(self, id: str, path: str, start: int, length: int) -> bytes:
        async def read() -> bytes:
            access = await self._access()
            assets = AssetAccess(await verify_asset_url(access.services, access.id, id, self._signatures[id]))
            file = await assets.file(id, path)
            content = b""
            while len(content) < length:
                content += await assets.read(file, start + len(content), length - len(content))
            return content

        return self._call(read)


async def _ended(future: asyncio.Future[T]) -> None:
    await asyncio.gather(future, return_exceptions=True)
