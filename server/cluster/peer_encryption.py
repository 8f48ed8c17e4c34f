"""Authentication and encryption between nodes (SPEC K14, K15, K57). No I/O.

    initiator -> MAGIC, 32 random bytes
    responder -> MAGIC, 32 random bytes           handshake keys: HKDF(cluster key, both randoms, purpose, cluster id)
    initiator -> sealed [node, incarnation, address, id of the node it wants to reach]
    responder -> sealed [its own id]              session keys: as above, plus both node ids
    both      -> sealed messages

Frames are encrypted with AES-256-GCM. The length is authenticated as associated data, and the nonce is the frame's
number. Frames that are repeated, dropped, reordered, or taken from another session, node or cluster fail to decrypt.
Until the first frame is authenticated, only a bounded length is read.
"""

from __future__ import annotations

import secrets
from typing import NamedTuple

import msgpack
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from ..errors import ShareliteError
from .raft_port import Member

MAGIC = b"SLNODE\x00\x01"
RANDOM_BYTES = 32
HELLO_BYTES = len(MAGIC) + RANDOM_BYTES
KEY_BYTES = 32
LENGTH_BYTES = 4
TAG_BYTES = 16
#: Maximum size in bytes of an encrypted message between Raft processes: a batch of entries or a manifest.
MAX_RAFT_FRAME = 4 << 20
#: Maximum size in bytes of an encrypted handshake message.
MAX_HANDSHAKE_BYTES = 1024


class ConnectionRejected(ShareliteError):
    """The other end cannot be authenticated or breaks the protocol. `why` is logged and not sent to it."""

    code = "connection_rejected"

    def __init__(self, why: str) -> None:
        self.why = why

    def __str__(self) -> str:
        return f"connection closed: {self.why}"


class Secrets(NamedTuple):
    """The cluster's key and id, and this node's identity. `purpose` separates the two kinds of connections; `limit` is
    the maximum size of a received message in bytes."""

    key: bytes
    cluster: str
    me: Member
    purpose: str = "raft"
    limit: int = MAX_RAFT_FRAME

    def __repr__(self) -> str:
        """Omits the key."""
        return f"Secrets({self.me.id} of {self.cluster})"


class Session:
    """Encrypts and decrypts messages, with one key for each direction."""

    def __init__(self, sending: bytes, receiving: bytes, limit: int) -> None:
        self._sending = AESGCM(sending)
        self._receiving = AESGCM(receiving)
        self._limit = limit
        self._sent = self._received = 0

    def seal(self, plain: bytes) -> bytes:
        length = (len(plain) + TAG_BYTES).to_bytes(LENGTH_BYTES, "big")
        sealed = self._sending.encrypt(self._sent.to_bytes(12, "big"), plain, length)
        self._sent += 1
        return length + sealed

    def read_message(self, buffer: bytearray) -> bytes | None:
        """Remove and decrypt the next message; None if it is incomplete. Raises ConnectionRejected."""
        if len(buffer) < LENGTH_BYTES:
            return None
        length = int.from_bytes(buffer[:LENGTH_BYTES], "big")
        if not TAG_BYTES <= length <= self._limit:
            raise ConnectionRejected(f"a frame has {length:,} bytes")
        if len(buffer) < LENGTH_BYTES + length:
            return None
        head = bytes(buffer[:LENGTH_BYTES])
        sealed = bytes(buffer[LENGTH_BYTES : LENGTH_BYTES + length])
        try:
            plain = self._receiving.decrypt(self._received.to_bytes(12, "big"), sealed, head)
        except InvalidTag:
            raise ConnectionRejected("a frame cannot be decrypted; the cluster keys may differ") from None
        del buffer[: LENGTH_BYTES + length]
        self._received += 1
        return plain


class Initiator:
    """The connecting end of the handshake. Send `hello` first, then pass received data to `feed`."""

    def __init__(self, credentials: Secrets, peer_id: str) -> None:
        self._credentials = credentials
        self._peer_id = peer_id
        self._random = secrets.token_bytes(RANDOM_BYTES)
        self._salt = b""
        self._handshake: Session | None = None
        self.hello = MAGIC + self._random
        self.session: Session | None = None

    def feed(self, buffer: bytearray) -> bytes:
        """Process received data; return the answer. Sets `session` when the other end is authenticated. Raises
        ConnectionRejected."""
        answer = b""
        me = self._credentials.me
        if self._handshake is None:
            peer_random = _read_hello(buffer)
            if peer_random is None:
                return answer
            self._salt = self._random + peer_random
            self._handshake = Session(*_derive_keys(self._credentials, self._salt), MAX_HANDSHAKE_BYTES)
            answer = self._handshake.seal(msgpack.packb([me.node, me.incarnation, me.address, self._peer_id]))
        message = self._handshake.read_message(buffer)
        if message is not None:
            if message != self._peer_id.encode():
                raise ConnectionRejected(f"another node answers at the address of {self._peer_id}")
            self.session = Session(
                *_derive_keys(self._credentials, self._salt, me.id, self._peer_id), self._credentials.limit
            )
        return answer


class Responder:
    """The listening end of the handshake. `peer` and `session` are set when the other end is authenticated."""

    def __init__(self, credentials: Secrets) -> None:
        self._credentials = credentials
        self._salt = b""
        self._handshake: Session | None = None
        self.peer: Member | None = None
        self.session: Session | None = None

    def feed(self, buffer: bytearray) -> bytes:
        """Process received data; return the answer. Raises ConnectionRejected."""
        answer = b""
        if self._handshake is None:
            peer_random = _read_hello(buffer)
            if peer_random is None:
                return answer
            own_random = secrets.token_bytes(RANDOM_BYTES)
            self._salt = peer_random + own_random
            self._handshake = Session(*_derive_keys(self._credentials, self._salt)[::-1], MAX_HANDSHAKE_BYTES)
            answer = MAGIC + own_random
        message = self._handshake.read_message(buffer)
        if message is None:
            return answer
        me = self._credentials.me.id
        node, incarnation, address, peer_id = msgpack.unpackb(message)
        peer = Member(node, incarnation, address)
        if peer_id != me or peer.node == self._credentials.me.node:
            raise ConnectionRejected(f"{peer.id} expected {peer_id} at this address, but this is {me}")
        self.peer = peer
        self.session = Session(*_derive_keys(self._credentials, self._salt, peer.id, me)[::-1], self._credentials.limit)
        return answer + self._handshake.seal(me.encode())


def _read_hello(buffer: bytearray) -> bytes | None:
    """The other end's random bytes; None if they are incomplete. Raises ConnectionRejected at the first wrong byte."""
    head = buffer[: len(MAGIC)]
    if head != MAGIC[: len(head)]:
        raise ConnectionRejected("the other end is not a Sharelite node")
    if len(buffer) < HELLO_BYTES:
        return None
    peer_random = bytes(buffer[len(MAGIC) : HELLO_BYTES])
    del buffer[:HELLO_BYTES]
    return peer_random


def _derive_keys(credentials: Secrets, salt: bytes, *ids: str) -> tuple[bytes, bytes]:
    """The keys for messages from the initiator and to the initiator."""
    info = msgpack.packb([f"sharelite {credentials.purpose} 1", credentials.cluster, *ids])
    material = HKDF(SHA256(), 2 * KEY_BYTES, salt, info).derive(credentials.key)
    return material[:KEY_BYTES], material[KEY_BYTES:]
