"""Interface to the storage of backups and assets: an S3 bucket or a folder (SPEC A1).

Writes are atomic: an object is either complete or absent. `folder_store.py` and `s3_store.py` implement the interface.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Protocol, TypeVar
from urllib.parse import parse_qsl, urlsplit

from msgspec import Struct

from ..common.errors import NotFound, ShareliteError

#: Parallel reads or writes.
CONCURRENCY = 16
OPTIONS = {"endpoint", "region", "path-style"}

T = TypeVar("T")
S = TypeVar("S")


class ObjectStoreError(ShareliteError):
    """The store cannot be used now. The message includes what to do about it."""

    code = "backup"

    def __init__(self, where: str, why: str, advice: str = "") -> None:
        self.where = where
        self.why = why
        self.advice = advice

    def __str__(self) -> str:
        return f"{self.where}: {self.why}" + (f"; {self.advice}" if self.advice else "")


class ObjectNotFound(NotFound):
    """The object does not exist."""

    def __init__(self, name: str) -> None:
        super().__init__("stored object", name)


class StoredObject(Struct, frozen=True):
    """An object: size in bytes, and time of the last write in seconds since 1970 by the storage's clock."""

    name: str
    size: int
    at: float


class StoreAddress(Struct, frozen=True):
    """Location of a store. Without a bucket, it is a folder."""

    address: str
    bucket: str = ""
    prefix: str = ""
    endpoint: str | None = None
    region: str | None = None
    path_style: bool = False


def parse_address(address: str) -> StoreAddress:
    """Parse `s3://bucket/prefix?endpoint=...&region=...&path-style=yes` or a folder. Raises ObjectStoreError."""
    if not address.startswith("s3://"):
        if "://" in address and not address.startswith("file://"):
            raise ObjectStoreError(address, "is neither s3://bucket/prefix nor a folder")
        return StoreAddress(address)
    parts = urlsplit(address)
    options = dict(parse_qsl(parts.query))
    if not parts.netloc or "@" in parts.netloc or options.keys() - OPTIONS:
        example = "s3://bucket/prefix?endpoint=https://...&region=...&path-style=yes"
        raise ObjectStoreError(
            address, "is not a valid address", f"use {example}; credentials belong in the environment"
        )
    endpoint = options.get("endpoint")
    # Self-hosted stores rarely have a host name for each bucket.
    path_style = options.get("path-style", "yes" if endpoint else "no") in ("yes", "true", "1")
    return StoreAddress(address, parts.netloc, parts.path.strip("/"), endpoint, options.get("region"), path_style)


class ObjectStore(Protocol):
    """Thread-safe. All methods raise ObjectStoreError if the storage cannot be reached or rejects a request."""

    @property
    def address(self) -> str:
        """Address as written in the configuration. Contains no secrets."""

    def get(self, name: str) -> bytes:
        """Read an object. Raises ObjectNotFound."""

    def read(self, name: str, start: int, length: int) -> bytes:
        """Read at least one byte of an object; the result is shorter if it ends earlier. Raises ObjectNotFound."""

    def put(self, name: str, content: bytes) -> None:
        """Create or replace an object, durably."""

    def stat(self, name: str) -> StoredObject | None:
        """Return size and time of an object without its content. None if it does not exist."""

    def names(self, prefix: str) -> Iterator[StoredObject]:
        """List objects by name prefix, folder by folder. Expensive for large prefixes."""

    def delete(self, name: str) -> None:
        """Delete an object, if it exists."""


def in_parallel(work: Callable[[S], T], items: Iterable[S], concurrency: int = CONCURRENCY) -> Generator[T]:
    """Apply `work` to items in parallel, yielding results in order. The first exception cancels the rest."""
    with ThreadPoolExecutor(concurrency) as pool:
        pending = []
        try:
            for item in items:
                pending.append(pool.submit(work, item))
                if len(pending) >= 2 * concurrency:
                    yield pending.pop(0).result()
            while pending:
                yield pending.pop(0).result()
        finally:
            for future in pending:
                future.cancel()
