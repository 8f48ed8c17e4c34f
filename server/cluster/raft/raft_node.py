"""A Raft node: PySyncObj with its messages checked by MessageGuard and its state stored in Journal.

Differences from PySyncObj: committed entries are not applied inside the tick but read by the owner at its own pace, so
they cannot block or fail it. Sending is paced, snapshots are manifests, the owner decides on compaction, and membership
changes contain the complete list. All methods must be called on the thread that calls `doTick`.
"""

from __future__ import annotations

import math
import random
import zlib
from collections.abc import Callable
from typing import Any, Protocol

from pysyncobj import SyncObj, SyncObjConf
from pysyncobj.node import Node as EngineNode
from pysyncobj.transport import Transport

from ..raft_port import Member, MembershipRejected
from . import members, pysyncobj_engine
from .journal import Entry, Journal, JournalSnapshot
from .message_guard import Message, MessageGuard, RaftTiming

#: Minimum seconds between two snapshots to the same follower.
SNAPSHOT_INTERVAL = 1.0


class PeerLinks(Protocol):
    """Connections to the other nodes. `attach` is called once, before any other method."""

    def attach(self, on_message: OnMessage, on_up: OnChange, on_down: OnChange) -> None: ...
    def send(self, peer: str, message: Message) -> None:
        """Send a message completely and in order, or drop it. Never blocks."""

    def is_congested(self, peer: str) -> bool: ...
    def set_members(self, members: tuple[Member, ...]) -> None:
        """Set the other members."""

    def close(self) -> None: ...


OnMessage = Callable[[str, object], None]
OnChange = Callable[[str], None]


class Peer(EngineNode):  # type: ignore[misc]
    """A member as a PySyncObj node. The hash is stable between runs, so that simulations are reproducible."""

    def __hash__(self) -> int:
        return zlib.crc32(self.id.encode())


class GuardedTransport(Transport):  # type: ignore[misc]
    """PySyncObj's transport, which passes outgoing messages to the guard. Does not accept PySyncObj's admin
    commands."""

    def __init__(self, outgoing: Callable[[str, Message], None]) -> None:
        super().__init__(None, None, [])
        self._outgoing = outgoing

    def send(self, node: Peer, message: Message) -> bool:
        self._outgoing(node.id, message)
        return True


class JournalSnapshots:
    """Replaces PySyncObj's serializer: a snapshot fits in one message."""

    def __init__(self) -> None:
        self.arrived: JournalSnapshot | None = None

    def setTransmissionData(self, packed: list[Any]) -> bool:
        self.arrived = JournalSnapshot(*packed)
        return True

    def cancelTransmisstion(self, node: Peer) -> None:
        return None


class RaftNode(SyncObj):
    """`on_leadership_lost` is called immediately when leadership is lost, in the middle of a tick."""

    guard_class = MessageGuard
    _SyncObj__otherNodes: set[Peer]

    def __init__(
        self,
        me: Member,
        journal: Journal,
        links: PeerLinks,
        timing: RaftTiming,
        rng: random.Random,
        on_leadership_lost: Callable[[], None],
    ) -> None:
        self.me = me
        self.journal = journal
        self.links = links
        self._timing = timing
        self._rng = rng
        self.on_leadership_lost = on_leadership_lost
        #: Called when a tick has updated the commit index, before it waits for messages.
        self.on_commit: list[Callable[[], None]] = []
        self._joined = False
        self._applied_members = b""
        self._last_sent = (0, 0)
        self._snapshot_sent: dict[str, float] = {}
        self._transfer_deadline: float | None = None
        bridge = GuardedTransport(lambda peer, message: self.guard.outgoing(peer, message))
        super().__init__(Peer(me.id), [], _configuration(timing), transport=bridge)
        self._SyncObj__serializer = JournalSnapshots()
        self._SyncObj__raftLog = journal
        self._SyncObj__raftCurrentTerm = max(journal.term, journal.last_term)
        self._SyncObj__votedForNodeId = journal.vote
        self._SyncObj__raftCommitIndex = self._SyncObj__raftLastApplied = journal.commit
        self.guard: MessageGuard = self.guard_class(self, journal, links.send, pysyncobj_engine.now, timing)
        links.attach(self.guard.incoming, self._on_connect, self._on_disconnect)
        self.update_members()

    # State and commands

    @property
    def term(self) -> int:
        return int(self._SyncObj__raftCurrentTerm)

    @property
    def commit(self) -> int:
        return int(self._SyncObj__raftCommitIndex)

    def is_leader(self) -> bool:
        return bool(self._isLeader())

    def leader(self) -> str | None:
        """The member id of the known leader."""
        found: Peer | None = self._SyncObj__raftLeader
        return found.id if found is not None else None

    def active_leader(self) -> str | None:
        """The leader; None after two election timeouts without a message from it."""
        silent = (
            not self.is_leader() and pysyncobj_engine.now() - self.guard.last_leader_contact > 2 * self._timing.election
        )
        return None if silent else self.leader()

    def is_established_leader(self) -> bool:
        """Whether this node leads and has committed an entry of its own term, so that it knows all committed
        entries."""
        return self.is_leader() and self.journal.term_at(self.commit) == self.term

    def connected(self) -> frozenset[str]:
        return frozenset(peer.id for peer in self._SyncObj__connectedNodes)

    def peers(self) -> frozenset[str]:
        """The other members; empty on a node that has not joined yet."""
        return frozenset(peer.id for peer in self._SyncObj__otherNodes)

    def match_indexes(self) -> dict[str, int]:
        """On the leader, the index up to which each follower is known to match."""
        return {peer: self.match_index(peer) for peer in self.peers()} if self.is_leader() else {}

    def match_index(self, peer: str) -> int:
        return int(self._SyncObj__raftMatchIndex.get(Peer(peer), 0))

    def next_index(self, peer: str) -> int:
        return int(self._SyncObj__raftNextIndex.get(Peer(peer), 0))

    def set_next_index(self, peer: str, index: int) -> None:
        self._SyncObj__raftNextIndex[Peer(peer)] = index

    def campaign(self) -> None:
        """Start an election on the next tick."""
        self._SyncObj__raftElectionDeadline = 0.0

    def members(self) -> tuple[Member, ...]:
        return members.unpack(self.journal.members)

    def propose(self, payloads: list[bytes]) -> tuple[int, int] | None:
        """Append records. Returns the first index and the term, or None if this node may not append."""
        if not self.is_established_leader() or self.is_transferring():
            return None
        first = self.journal.last + 1
        term = self.term
        journal = self.journal
        for index, payload in enumerate(payloads, first):
            journal.add(members.RECORD + payload, index, term)
        return first, term

    def change_members(self, changed: list[Member]) -> int:
        """Append a new list of members, effective immediately. Returns its index. Raises MembershipRejected."""
        if not self.is_established_leader() or self.is_transferring():
            raise MembershipRejected("a leadership change is in progress; try again")
        if self.journal.config_index > self.commit:
            raise MembershipRejected("another change of members is in progress; try again when it is finished")
        index = self.journal.last + 1
        self.journal.add(members.CONFIG + members.pack(changed), index, self.term)
        self.update_members()
        return index

    def confirm_leadership(self) -> None:
        """Confirm leadership with all members on the next tick."""
        self._last_sent = (0, 0)

    def transfer_leadership(self, target: str | None) -> None:
        """Transfer leadership to a member, or to the most up-to-date one. Call it repeatedly until it succeeds.

        Raises MembershipRejected.
        """
        peers = [peer for peer in self._SyncObj__otherNodes if peer in self._SyncObj__connectedNodes]
        if target is not None:
            peers = [peer for peer in peers if peer.id == target]
        if not self.is_established_leader() or not peers:
            raise MembershipRejected("no other node is connected that could become the leader; try again when one is")
        self._transfer_deadline = self._transfer_deadline or pysyncobj_engine.now() + 2 * self._timing.election
        best = max(peers, key=lambda peer: (self._SyncObj__raftMatchIndex[peer], peer.id))
        self.transferLeadership(best, None)

    def is_transferring(self) -> bool:
        """Whether a transfer is in progress. Nothing is appended meanwhile, so that the new leader can catch up."""
        if self._transfer_deadline is not None and pysyncobj_engine.now() > self._transfer_deadline:
            self._transfer_deadline = None
        return self._transfer_deadline is not None

    # Overridden parts of PySyncObj

    def _onTick(self, timeToWait: float = 0.0) -> None:
        self._send_updates()  # send first, so that the followers sync while this node does
        self.guard.flush()  # only synced entries count towards the majority
        self._hold_elections()
        super()._onTick(timeToWait)

    def _checkCommandsToApply(self) -> None:
        """Runs between the decisions of a tick and its wait for messages. PySyncObj's own command queue is not used."""
        for listener in self.on_commit:
            listener()
        self._send_updates()
        self.guard.flush()

    def _SyncObj__applyLogEntries(self) -> bool:
        self._SyncObj__raftLastApplied = max(self._SyncObj__raftLastApplied, self._SyncObj__raftCommitIndex)
        return False

    def _SyncObj__tryLogCompaction(self) -> None:
        return None

    def _SyncObj__generateRaftTimeout(self) -> float:
        return self._timing.election * (1 + self._rng.random())

    def _SyncObj__setState(self, newState: int) -> None:
        led = self.is_leader()
        super()._SyncObj__setState(newState)
        if led and not self.is_leader():
            self._transfer_deadline = None
            self.on_leadership_lost()

    def _SyncObj__loadDumpFile(self, clearJournal: bool) -> None:
        arrived = self._SyncObj__serializer.arrived
        assert arrived is not None
        self.journal.install(arrived)
        self._SyncObj__raftLastApplied = self._SyncObj__raftCommitIndex = arrived.index
        self.update_members()

    def _SyncObj__sendAppendEntries(self) -> None:
        self._send_to_all(quiet=False)

    def _send_to_all(self, quiet: bool) -> None:
        """`quiet`: messages without entries need no answer."""
        self._SyncObj__newAppendEntriesTime = pysyncobj_engine.now() + self._timing.heartbeat
        self._last_sent = (self.journal.last, self.commit)
        for peer in sorted(self._SyncObj__otherNodes, key=lambda one: str(one.id)):
            if peer in self._SyncObj__connectedNodes:
                self._replicate(peer, quiet)

    def _send_updates(self) -> None:
        """Send new entries and commit indexes to all followers, and older entries to those that are behind."""
        if not self.is_leader():
            return
        if (self.journal.last, self.commit) != self._last_sent:
            self._send_to_all(quiet=self.journal.last == self._last_sent[0])
            return
        for peer, next_index in list(self._SyncObj__raftNextIndex.items()):
            behind = self.journal.base < next_index <= self.journal.last
            if behind and peer in self._SyncObj__connectedNodes and self._may_send(peer):
                self._replicate(peer)

    def _may_send(self, peer: Peer) -> bool:
        sent = self.journal.bytes_between(self._SyncObj__raftMatchIndex[peer], self._SyncObj__raftNextIndex[peer])
        return sent < self._timing.window and not self.links.is_congested(peer.id)

    def _replicate(self, peer: Peer, quiet: bool = False) -> None:
        """Send at least one message as a heartbeat, and more if the follower is behind."""
        if self._SyncObj__raftNextIndex[peer] <= self.journal.base:
            self._send_snapshot(peer)
            return
        while True:
            next_index = self._SyncObj__raftNextIndex[peer]
            entries = self.journal.batch(next_index, self._timing.batch) if self._may_send(peer) else []
            self._send_entries(peer, next_index - 1, entries, quiet and not entries)
            if not entries:
                return
            self._SyncObj__raftNextIndex[peer] = entries[-1][1] + 1
            if entries[-1][1] == self.journal.last:
                return

    def _send_entries(self, peer: Peer, prev: int, entries: list[Entry], quiet: bool = False) -> None:
        message = {
            "type": "append_entries",
            "term": self.term,
            "commit_index": self.commit,
            "prevLogIdx": prev,
            "prevLogTerm": self.journal.term_at(prev),
            "entries": entries,
            "quiet": quiet,
        }
        self.guard.outgoing(peer.id, message)

    def _send_snapshot(self, peer: Peer) -> None:
        snapshot = self.journal.snapshot
        if pysyncobj_engine.now() - self._snapshot_sent.get(peer.id, -math.inf) < SNAPSHOT_INTERVAL:
            self._send_entries(peer, self.journal.last, [])  # a heartbeat; the answer shows how far the follower is
            return
        self._snapshot_sent[peer.id] = pysyncobj_engine.now()
        packed = [snapshot.index, snapshot.term, snapshot.manifest, snapshot.members]
        message = {"type": "append_entries", "term": self.term, "commit_index": self.commit, "snapshot": packed}
        self.guard.outgoing(peer.id, message)
        self._SyncObj__raftNextIndex[peer] = snapshot.index + 1

    # Elections

    def _hold_elections(self) -> None:
        """PySyncObj starts an election at its deadline. The deadline is postponed until a pre-vote succeeds."""
        if self.is_leader():
            return
        if not self._joined:
            self._SyncObj__raftElectionDeadline = math.inf
        elif self._SyncObj__raftElectionDeadline == math.inf:
            self._SyncObj__raftElectionDeadline = pysyncobj_engine.now() + self._SyncObj__generateRaftTimeout()
        elif self._SyncObj__otherNodes and self._SyncObj__raftElectionDeadline < pysyncobj_engine.now():
            if not self.guard.may_campaign():
                self._SyncObj__raftElectionDeadline = pysyncobj_engine.now() + self._SyncObj__generateRaftTimeout()
                self.guard.request_pre_votes()

    # Members and connections

    def update_members(self) -> None:
        """Update PySyncObj's members from the log, immediately after any change to it."""
        if self.journal.members == self._applied_members:
            return
        self._applied_members = self.journal.members
        found = self.members()
        self._joined = any(member.id == self.me.id for member in found)
        peers = {Peer(member.id) for member in found if member.id != self.me.id}
        for removed in self._SyncObj__otherNodes - peers:
            self._SyncObj__raftNextIndex.pop(removed, None)
            self._SyncObj__raftMatchIndex.pop(removed, None)
            self._SyncObj__lastResponseTime.pop(removed, None)
        for new in peers - self._SyncObj__otherNodes:
            self._SyncObj__raftNextIndex[new] = self.journal.last + 1
            self._SyncObj__raftMatchIndex[new] = 0
            self._SyncObj__lastResponseTime[new] = pysyncobj_engine.now()
        self._SyncObj__otherNodes = peers
        self.links.set_members(tuple(member for member in found if member.id != self.me.id))

    def receive(self, peer: str, message: Message) -> None:
        """Pass a checked message to PySyncObj."""
        self._SyncObj__onMessageReceived(Peer(peer), message)
        self.update_members()

    def _on_connect(self, peer: str) -> None:
        """Resend what was not acknowledged, because messages may have been lost with the former connection."""
        self._SyncObj__connectedNodes.add(Peer(peer))
        matched = self._SyncObj__raftMatchIndex.get(Peer(peer), 0)
        if self.is_leader() and matched:
            self._SyncObj__raftNextIndex[Peer(peer)] = matched + 1

    def _on_disconnect(self, peer: str) -> None:
        """If the leader disconnects, hold a pre-vote as soon as the other nodes are allowed to answer it."""
        self._SyncObj__connectedNodes.discard(Peer(peer))
        if peer == self.leader() and not self.is_leader():
            silent = max(pysyncobj_engine.now(), self.guard.last_leader_contact + self._timing.election)
            soon = silent + self._timing.election / 4 * self._rng.random()
            self._SyncObj__raftElectionDeadline = min(self._SyncObj__raftElectionDeadline, soon)


def _configuration(timing: RaftTiming) -> SyncObjConf:
    """PySyncObj's settings, with its own decisions turned off."""
    never = 10**9
    return SyncObjConf(
        autoTick=False,
        raftMinTimeout=timing.election,
        raftMaxTimeout=2 * timing.election,
        appendEntriesPeriod=timing.heartbeat,
        leaderFallbackTimeout=2 * timing.election,
        connectionTimeout=4 * timing.election,
        appendEntriesUseBatch=True,
        commandsWaitLeader=False,
        dynamicMembershipChange=False,
        logCompactionMinEntries=never,
        logCompactionMinTime=never,
    )
