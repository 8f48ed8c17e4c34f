"""Messages between the serving process and its Raft process: msgpack over the socket of `processes/child_process.py`.

to Raft:
    [SETUP, setup]  sent first, so that the key never appears on a command line
    [PROPOSE, first call, [payload, ...]]  [BARRIER, call, strict]  [TRIM, upto, manifest]  [STATUS, call]
    [ADD, call, node, incarnation, address]  [REMOVE, call, node]  [TRANSFER, call, node | nil]
    [TAKEN, bytes]  the owner has processed this many bytes  [AWAKE]  [STOP]

from Raft:
    [APPENDED, [[first call, count], ...], first index, term]  [NOT_LED, [[first call, count], ...]]
    [RECORDS, [[index, term, payload], ...], upto, bytes]  [MANIFEST, index, term, manifest]
    [ROLE, leader, term, leader node | nil]
    [ANSWER, call, anything]  [REJECTION, call, code, text]
    [LOG, level, logger, text]  [PING]  [FAILURE, text]
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import IntEnum
from pathlib import Path
from typing import Any

import msgpack
import msgspec
from msgspec import Struct

from ...processes.child_process import frame_message, split_messages
from ..raft_port import Member
from .journal import JournalSizes
from .message_guard import RaftTiming


class PipeMessage(IntEnum):
    SETUP = 0
    PROPOSE = 1
    BARRIER = 2
    TRIM = 3
    STATUS = 4
    ADD = 5
    REMOVE = 6
    TRANSFER = 7
    TAKEN = 8
    STOP = 9
    AWAKE = 10
    APPENDED = 20
    NOT_LED = 21
    RECORDS = 22
    MANIFEST = 23
    ROLE = 24
    ANSWER = 25
    REJECTION = 26
    LOG = 27
    FAILURE = 28
    PING = 29


class Setup(Struct, frozen=True):
    """Configuration of one node.

    `founders`: the initial members of a new cluster, the same on each of them; empty for a node that joins. An existing
    journal takes precedence. `key`: the cluster's 32-byte secret.
    """

    folder: Path
    cluster: str
    me: Member
    founders: tuple[Member, ...]
    key: bytes
    timing: RaftTiming = RaftTiming()
    sizes: JournalSizes = JournalSizes()

    def __repr__(self) -> str:
        """Omits the key."""
        return f"Setup({self.me.id} of {self.cluster})"

    def pack(self) -> bytes:
        return msgspec.msgpack.encode(self, enc_hook=str)

    @classmethod
    def unpack(cls, packed: bytes) -> Setup:
        return msgspec.msgpack.decode(packed, type=cls, dec_hook=lambda kind, found: kind(found))


def pack_message(*message: Any) -> bytes:
    return frame_message(msgpack.packb(message))


def unpack_messages(buffer: bytearray) -> Iterator[list[Any]]:
    """Remove and yield the complete messages at the start of a buffer. Raises TooLarge."""
    return map(msgpack.unpackb, split_messages(buffer))
