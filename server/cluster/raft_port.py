"""The interface between a node and the replicated log of its cluster.

`raft_client.py` implements it with a separate Raft process; `tests/support/memory_cluster.py` has a deterministic
in-memory version. Records are opaque bytes at this level.

Threads: `RaftPort` methods can be called from any thread, including inside `RaftListener` callbacks, and never block on
the network or the disk. `RaftListener` methods run one at a time on the port's own thread and delay all later
deliveries, so hand long work to another thread. Futures are resolved on that thread too: never wait for one inside a
callback.
"""

from __future__ import annotations

from concurrent.futures import Future
from typing import Literal, Protocol

from msgspec import Struct

from ..common.errors import NotProcessed

#: Outcome of a proposed record. `not_leader`: it was not appended and never will be. `unknown`: leadership or the log
#: was lost after it was appended, so it may still be delivered later.
Proposal = Literal["committed", "not_leader", "unknown"]

#: Maximum size of one record in bytes. Larger entries are split.
RECORD_LIMIT = 1 << 20


class Member(Struct, frozen=True, order=True):
    """A node of the cluster. A node that lost its data returns as a new member with a higher incarnation.

    `address` is the `host:port` at which the other nodes reach its Raft port.
    """

    node: str
    incarnation: int
    address: str

    @property
    def id(self) -> str:
        return f"{self.node}.{self.incarnation}"


class RaftRole(Struct, frozen=True):
    """The node's role in the current term.

    `leader` is True once this node leads `term` and every earlier committed record has been delivered here.
    `leader_node` is the leader's node id, or None if there is no known leader.
    """

    leader: bool
    term: int
    leader_node: str | None


class Status(Struct, frozen=True):
    """Status of one node. Indexes count the records of the log; the records up to `trimmed` are covered by a manifest.

    `matched`: the index up to which each follower is known to match the leader, by node id; empty on followers.
    `incarnations`: the highest incarnation of each node that has contacted this Raft process, by node id.
    """

    node: str
    role: RaftRole
    members: tuple[Member, ...]
    connected: frozenset[str]
    first: int
    last: int
    committed: int
    delivered: int
    trimmed: int
    matched: dict[str, int]
    incarnations: dict[str, int]
    journal_bytes: int


class RaftNotLeader(NotProcessed):
    """Only the leader can do this. `leader_node` is the leader, if known."""

    code = "not_leader"

    def __init__(self, leader_node: str | None) -> None:
        self.leader_node = leader_node

    def __str__(self) -> str:
        leader = f"node {self.leader_node} is" if self.leader_node else "there is none now; try again in a moment"
        return f"this node is not the leader of the cluster; {leader}"


class MembershipRejected(NotProcessed):
    """The membership or leadership change cannot be made now. The message gives the reason and the next step."""

    code = "membership_rejected"


class RaftListener(Protocol):
    """Receives events from a port. If a callback raises, the port ends and calls `on_failure`."""

    def on_record(self, index: int, term: int, payload: bytes) -> None:
        """A committed record. Each is delivered once per start, ordered by `index`; gaps are normal because Raft has
        internal entries. After a restart, every record after the last `trim` is delivered again."""

    def on_role(self, role: RaftRole) -> None:
        """The role changed; also called once with the initial role. `leader=True` follows the delivery of all records
        of earlier terms. When leadership is lost, pending futures resolve to `unknown` before this call."""

    def on_manifest(self, index: int, term: int, manifest: bytes) -> None:
        """Records up to and including `index` are no longer available, here or on the leader. Before returning, the
        owner must have the state that the manifest describes, or raise. It may already be ahead and must never go back.
        After a restart this is called first if the log was ever trimmed."""

    def on_failure(self, why: str) -> None:
        """Raft has stopped because of an I/O error, damage or a killed process. No further events follow, pending
        futures resolve to `unknown`, and the node must stop serving. Called at most once."""


class RaftPort(Protocol):
    """One node's access to the replicated log."""

    @property
    def role(self) -> RaftRole:
        """The role most recently reported to the owner."""

    def start(self, owner: RaftListener) -> None:
        """Start the port. Call it once; later errors are reported through `on_failure`."""

    def propose(self, payload: bytes) -> Future[Proposal]:
        """Replicate one record. The future resolves to `committed` after `on_record` has returned for it on this node.

        Raises TooLarge above RECORD_LIMIT, and Unavailable while too many bytes are in flight. Records of one caller
        are appended in call order. Cancelling the future does not withdraw the record.
        """

    def read_barrier(self, strict: bool) -> Future[int]:
        """Return an index that covers every write acknowledged before this call and has been delivered here.

        The future fails with RaftNotLeader on a follower, or if leadership cannot be confirmed. `strict` confirms it
        with a majority (one round trip); otherwise a valid lease is enough, which assumes that clocks run at nearly the
        same rate.
        """

    def trim(self, upto: int, manifest: bytes) -> None:
        """Allow the log to discard the records up to `upto`, whose effects the owner has synced to its own files.

        `manifest` (at most 1 MiB) tells a node that still needs those records where to get their effects; that node
        receives it in `on_manifest`. Calls that do not advance `upto` are ignored. Some trimmed records are kept for
        nodes that were briefly offline.
        """

    def status(self) -> Future[Status]: ...

    def add(self, member: Member) -> Future[None]:
        """Add a member. It counts towards the majority immediately, so it should be running and nearly up to date. One
        change at a time.

        Resolves when the change is committed; fails with RaftNotLeader, MembershipRejected or MutationOutcomeUnknown.
        """

    def remove(self, node: str) -> Future[None]:
        """Remove a member; fails like `add`. The leader cannot be removed: transfer leadership first."""

    def transfer(self, node: str | None = None) -> Future[None]:
        """Transfer leadership to `node`, or to the most up-to-date follower. Resolves when this node has stopped
        leading; fails with RaftNotLeader, or with MembershipRejected if no node took over in time."""

    def stop(self) -> None:
        """Stop the port and wait for its thread. Pending futures resolve to `unknown`. Safe to call repeatedly and
        after a failure."""
