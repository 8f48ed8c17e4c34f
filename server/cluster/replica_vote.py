"""Decides by majority which replicas of a project are correct, from their digests after the same entry (SPEC K13)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Literal

from msgspec import Struct

#: A node's log digest and row digest after its recent entries, by seq.
Digests = Mapping[int, bytes]

VoteResult = Literal["agrees", "differs", "no_majority", "undecided"]


class ReplicaVote(Struct, frozen=True):
    """The result for one replica. `majority`: the nodes that agree; empty if there is no majority."""

    result: VoteResult
    majority: frozenset[str] = frozenset()


def vote(me: str, by_node: Mapping[str, Digests | None], members: int, seq: int | None = None) -> ReplicaVote:
    """Compare the replica of node `me` with the others.

    `by_node` maps nodes to their digests; None stands for a damaged replica, and nodes that did not answer are missing.
    `members` is the size of the cluster. `seq` is the entry at which a difference was found.

    The result is `no_majority` if all nodes answered and no majority agrees, or if most replicas are damaged;
    `undecided` if more answers are needed.
    """
    own = by_node.get(me)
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


def _newest_common(by_node: Mapping[str, Digests | None], members: int) -> int | None:
    """The newest seq known to most nodes; it must be known to a majority."""
    counts = Counter(seq for digests in by_node.values() for seq in digests or () if seq > 0)
    common = [(count, seq) for seq, count in counts.items() if 2 * count > members]
    return max(common)[1] if common else None
