"""The members of a cluster as stored in the log. Each change contains the complete new list."""

from __future__ import annotations

from collections.abc import Sequence

import msgpack

from ..raft_port import Member, MembershipRejected

#: First byte of an entry: a record, or a list of members (PySyncObj's number for membership changes).
RECORD = b"\xc8"
CONFIG = b"\x02"


def pack(members: Sequence[Member]) -> bytes:
    packed: bytes = msgpack.packb([[member.node, member.incarnation, member.address] for member in sorted(members)])
    return packed


def unpack(packed: bytes) -> tuple[Member, ...]:
    return tuple(Member(*member) for member in msgpack.unpackb(packed)) if packed else ()


def with_member(members: Sequence[Member], new: Member) -> list[Member]:
    """The list with a new member. Raises MembershipRejected."""
    for member in members:
        if member == new:
            raise MembershipRejected(f"node {new.node} is already a member")
        if member.node == new.node:
            raise MembershipRejected(
                f"node {new.node} is already a member with incarnation {member.incarnation}; remove it first"
            )
        if member.address == new.address:
            raise MembershipRejected(f"{new.address} is the address of member {member.node}")
    return [*members, new]


def without_member(members: Sequence[Member], node: str, leader: str) -> list[Member]:
    """The list without a member. Raises MembershipRejected."""
    if node == leader:
        raise MembershipRejected("the leader cannot be removed: transfer leadership first")
    rest = [member for member in members if member.node != node]
    if len(rest) == len(members):
        raise MembershipRejected(f"there is no member {node}")
    return rest
