"""How routers and shards recognize each other. Both prove that they have the key of the shard table."""

from __future__ import annotations

import hashlib
import hmac
from functools import lru_cache

from msgspec import Struct

from .shard_client import ShardMessage

#: The client's address and scheme, from a router. Unlike X-Forwarded-For, it needs no list of trusted addresses.
CLIENT_HEADER = b"sharelite-client"
CACHED_CLIENTS = 16_384


class NodeState(Struct, frozen=True):
    proof: bytes
    is_leading: bool
    has_authentication: bool


class ProbeNode(ShardMessage[NodeState], frozen=True):
    """From a router to one node: prove that you belong to this shard."""

    nonce: bytes


def node_proof(key: bytes, shard: int, nonce: bytes) -> bytes:
    return hmac.digest(key, b"sharelite node\n%d\n%b" % (shard, nonce), hashlib.sha256)


@lru_cache(CACHED_CLIENTS)
def sign_client(key: bytes, shard: int, scheme: str, address: str) -> bytes:
    """The value of `CLIENT_HEADER` for one shard."""
    return _signed(key, shard, f"{scheme} {address}".encode())


def verify_client(key: bytes, shard: int, value: bytes) -> tuple[str, str] | None:
    """The scheme and the address in `CLIENT_HEADER`. None unless a router has signed it for this shard."""
    return _verify_client(key, shard, value) if len(value) < 200 else None


@lru_cache(CACHED_CLIENTS)
def _verify_client(key: bytes, shard: int, value: bytes) -> tuple[str, str] | None:
    client = value.rpartition(b" ")[0]
    if not hmac.compare_digest(_signed(key, shard, client), value):
        return None
    scheme, _, address = client.decode().partition(" ")
    return scheme, address


def _signed(key: bytes, shard: int, client: bytes) -> bytes:
    mac = hmac.digest(key, b"sharelite client\n%d\n%b" % (shard, client), hashlib.sha256)
    return b"%b %b" % (client, mac[:16].hex().encode())
