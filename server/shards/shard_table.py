"""The shard table: the addresses of all shards, and the key with which they trust each other.

A TOML file, which all shards and routers share:

    key_file = "shards.key"        # or key = "<64 hexadecimal digits>"; or SHARELITE_SHARDS_KEY

    [shards]
    0 = ["http://10.0.0.1:8080"]
    1 = ["http://10.0.1.1:8080", "http://10.0.1.2:8080", "http://10.0.1.3:8080"]   # a cluster

It names no slots. Each shard knows its own, so a wrong table cannot give a workspace to a shard that lacks it.
"""

from __future__ import annotations

import logging
import os
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from urllib.parse import urlsplit

import msgspec
from msgspec import Struct

from ..cluster.cluster_config import URL, InvalidClusterConfig, new_key, read_key
from ..common.slots import SLOTS
from ..platforms import system
from ..storage.files import Files

logger = logging.getLogger(__name__)
KEY_VARIABLE = "SHARELITE_SHARDS_KEY"
#: How often the file is checked for changes.
CHECK_SECONDS = 0.5

#: The URLs of the nodes of each shard, by its number.
Addresses = Mapping[int, Sequence[str]]


class _TableFile(Struct, forbid_unknown_fields=True):
    shards: dict[int, list[str]]
    key: str | None = None
    key_file: str | None = None


class ShardTable:
    """Follows changes of the addresses in its file, so that adding a shard needs no restart. Raises
    InvalidClusterConfig, OSError."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._text = _read(path)
        file = _parse(path, self._text)
        self.key = read_key(path, file.key, file.key_file, KEY_VARIABLE, os.environ)
        self._addresses = file.shards
        self._checked = time.monotonic()

    @property
    def addresses(self) -> Addresses:
        if time.monotonic() - self._checked > CHECK_SECONDS:
            self._checked = time.monotonic()
            self._reload()
        return self._addresses

    def _reload(self) -> None:
        try:
            text = _read(self.path)
        except OSError:  # editors and Kubernetes replace the file
            text = b""
        if text != self._text:
            self._text = text
            try:
                self._addresses = _parse(self.path, text).shards
            except InvalidClusterConfig as problem:
                logger.warning("the former shard table stays in use: %s", problem)


def _read(path: Path) -> bytes:
    with system.using(path):
        return path.read_bytes()


def _parse(path: Path, text: bytes) -> _TableFile:
    try:
        file = msgspec.toml.decode(text, type=_TableFile, strict=False)
    except ValueError as problem:  # of msgspec, TOML or UTF-8
        raise InvalidClusterConfig(path, str(problem)) from None
    if 0 not in file.shards:
        raise InvalidClusterConfig(path, "shards: shard 0 is missing; it numbers the versions of contracts")
    shard_of: dict[str, int] = {}
    for number, urls in file.shards.items():
        if not 0 <= number < len(SLOTS) or not urls:
            raise InvalidClusterConfig(path, f"shards.{number}: expected a number up to 255 with at least one URL")
        urls[:] = [url.rstrip("/") for url in urls]
        for url in urls:
            if not _is_url(url):
                why = f"expected http://host:port or https://host:port, got {url!r}"
                raise InvalidClusterConfig(path, f"shards.{number}: {why}")
            if shard_of.setdefault(url, number) != number:
                raise InvalidClusterConfig(path, f"shards.{number}: {url} already belongs to shard {shard_of[url]}")
    file.shards = dict(sorted(file.shards.items()))
    return file


def _is_url(url: str) -> bool:
    try:
        return bool(URL.match(url) and urlsplit(url).hostname) and urlsplit(url).port != 0
    except ValueError:  # of the port or an IPv6 address
        return False


def table_to_toml(addresses: Addresses, key_file: str) -> str:
    """The key is in a separate file that only its owner can read."""
    return f"key_file = {msgspec.json.encode(key_file).decode()}\n\n[shards]\n{_lines(addresses)}"


def _lines(addresses: Addresses) -> str:
    return "".join(f"{number} = {msgspec.json.encode(urls).decode()}\n" for number, urls in addresses.items())


def write_table(path: Path, addresses: Addresses) -> None:
    """Write a table, and beside it a key unless there is one. Raises InvalidClusterConfig, OSError."""
    key = path.with_suffix(".key")
    text = table_to_toml(addresses, key.name).encode()
    _parse(path, text)
    files = Files()
    files.make_folder(path.parent)
    if not key.exists() or not key.stat().st_size:  # empty after a crash
        key.touch(0o600)
        key.write_text(new_key() + "\n", "utf-8")
        files.sync(key)
    with system.replacing(path):
        files.write(path, text)


def add_shards(path: Path, addresses: Addresses) -> None:
    """Append to a table, which keeps its comments and permissions. Raises InvalidClusterConfig, OSError."""
    text = _read(path)
    added = b"\n" * (not text.endswith(b"\n")) + _lines(addresses).encode()
    _parse(path, text + added)
    Files().append(path, added)
