"""Decides by majority which replicas of a project are correct, from the digests or snapshots that nodes have after the
same entry (SPEC K70, K76).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Literal

from msgspec import Struct

#: A node's log digest and row digest after its recent entries, by seq. Snapshots have the negative seq of the entry
#: that requested them; their value is the SQLite build and the hash.
Digests = Mapping[int, bytes]
#: Length of the SQLite build at the start of a snapshot's value.
BUILD_BYTES = 8

VoteResult = Literal["agrees", "differs", "no_majority", "undecided"]


class ReplicaVote(Struct, frozen=True):
    """The result for one replica. `majority`: the nodes that agree; empty if there is no majority."""

    result: VoteResult
    majority: frozenset[str] = frozenset()


def vote(me: str, by_node: Mapping[str, Digests | None], members: int, seq: int | None = None) -> ReplicaVote:
    """Compare the replica of node `me` with the others.

    `by_node` maps nodes to their digests; None stands for a damaged replica, and nodes that did not answer are missing.
    `members` is the size of the cluster. `seq` is the entry at which a difference was found, negative for snapshots.
    Snapshots are compared at the newest one that a majority has, and only if all of them come from the same SQLite
    build; otherwise the row digests decide.

    The result is `no_majority` if all nodes answered and no majority agrees, or if most replicas are damaged;
    `undecided` if more answers are needed.
    """
    own = by_node.get(me)
    if seq is not None and seq < 0:
        newest = _newest_common(by_node, members, sign=-1) or 0
        builds = {digests[-newest][:BUILD_BYTES] for digests in by_node.values() if digests and -newest in digests}
        seq = -newest if newest and len(builds) == 1 else None
    evicted = seq is None or (own is not None and seq not in own and _is_past(own, seq))
    has_majority = 2 * sum(digests is not None and seq in digests for digests in by_node.values()) > members
    at = seq if has_majority and not evicted else _newest_common(by_node, members)
    if at is None:
        damaged = sum(digests is None for digests in by_node.values())
        return ReplicaVote("no_majority" if 2 * damaged > members else "undecided")
    values = {node: digests[at] for node, digests in by_node.items() if digests is not None and at in digests}
    ((value, count),) = Counter(values.values()).most_common(1)
    if 2 * count > members:
        majority = frozenset(node for node, other in values.items() if other == value)
        evicted = own is not None and at not in own and _is_past(own, at)
        return ReplicaVote("agrees" if me in majority else "undecided" if evicted else "differs", majority)
    return ReplicaVote("no_majority" if len(values) == members else "undecided")


def _is_past(own: Digests, seq: int) -> bool:
    return any(recorded > seq for recorded in own)


def _newest_common(by_node: Mapping[str, Digests | None], members: int, sign: int = 1) -> int | None:
    """The newest seq known to most nodes; it must be known to a majority. `sign` is -1 for snapshots."""
    counts = Counter(sign * seq for digests in by_node.values() for seq in digests or () if sign * seq > 0)
    common = [(count, seq) for seq, count in counts.items() if 2 * count > members]
    return max(common)[1] if common else None
