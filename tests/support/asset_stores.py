"""The places where a server keeps assets, with their faults: a folder, and in the long run a real S3 server."""

from __future__ import annotations

import os
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import cached_property
from pathlib import Path

import pytest

from sharelite.storage.folder_store import open_store
from sharelite.storage.object_store import ObjectStore
from tests.support.counting_proxy import CountingProxy


class StoreUnderTest(ExitStack, ABC):
    """An empty store in `folder` for the duration of the `with`. `address` is the value for `--assets`."""

    address: str

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder = folder

    @cached_property
    def objects(self) -> ObjectStore:
        return open_store(self.address)

    def names(self, prefix: str = "") -> list[str]:
        return sorted(stored.name for stored in self.objects.names(prefix))

    @abstractmethod
    def down(self) -> AbstractContextManager[None]:
        """Every use of the store fails for the duration of the `with`."""

    @abstractmethod
    def hanging(self, name: str) -> AbstractContextManager[None]:
        """Reads of one object block for the duration of the `with`. Their results are undefined."""


class FolderUnderTest(StoreUnderTest):
    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self._root = folder / "objects"
        self._root.mkdir(parents=True)
        self.address = str(self._root)

    @contextmanager
    def down(self) -> Iterator[None]:
        moved = self._root.rename(self.folder / "moved")
        while not self._root.is_symlink():
            try:
                self._root.symlink_to(self._root.name)  # a loop, so that even root gets an error
            except FileExistsError:  # the server has just created the folder again
                self._root.rename(self.folder / os.urandom(8).hex())
        try:
            yield
        finally:
            self._root.unlink()
            moved.rename(self._root)

    @contextmanager
    def hanging(self, name: str) -> Iterator[None]:
        path = self._root / name
        original = path.rename(self.folder / "original")
        os.mkfifo(pipe := self.folder / "pipe")
        path.symlink_to(pipe)  # opening a pipe blocks until it has a writer
        try:
            yield
        finally:
            original.replace(path)
            self.callback(os.close, os.open(pipe, os.O_RDWR))


class BucketUnderTest(StoreUnderTest):
    def __init__(self, folder: Path) -> None:
        from tests.support.minio_server import bucket_address, minio_server  # importing boto3 takes half a second

        super().__init__(folder)
        self._proxy = self.enter_context(CountingProxy(self.enter_context(minio_server(folder)).port))
        self.address = bucket_address(self._proxy.url)

    def down(self) -> AbstractContextManager[None]:
        return self._proxy.cut()

    def hanging(self, name: str) -> AbstractContextManager[None]:
        return self._proxy.hold(name.encode())


#: Parameters of a fixture.
STORES = [pytest.param(FolderUnderTest, id="folder"), pytest.param(BucketUnderTest, id="s3", marks=pytest.mark.long)]
