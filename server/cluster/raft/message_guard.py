"""Checks every message between PySyncObj and the other nodes, in both directions.

PySyncObj implements most of Raft but has gaps that can lose committed entries;
`tests/simulation/test_pysyncobj_defects.py` demonstrates them. These rules close them without changing the library:

- Votes and acknowledgements are sent only after the journal is synced: votes immediately, acknowledgements on `flush`.
- An acknowledgement carries its term and counts only in that term. A higher term ends leadership.
- Matching entries are never truncated, and an acknowledgement covers only entries that were compared.
- A message commits only entries that it proved to match. A snapshot commits nothing.
- Each peer has one vote per term, and only members' answers count. A node that hears a leader votes for no other.
- A node holds an election only after a majority said it would win (Raft dissertation, section 9.6).
- A node that lacks entries it acknowledged to the current leader has been rolled back, and stops.
- Of several requests to resend, the one for the lowest index counts. Answers to older messages are ignored.

No I/O and no clock of its own. Peers are identified as `node.incarnation`. Single-threaded.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from msgspec import Struct

from ...common.errors import ShareliteError
from .journal import Entry, Journal
from .journal_segments import REJOIN_HINT

if TYPE_CHECKING:
    from .raft_node import RaftNode

Message = dict[str, Any]


class SafetyViolation(ShareliteError):
    """This node's files contradict what it told the cluster, which Raft must never allow."""

    code = "safety_violation"

    def __init__(self, what: str) -> None:
        self.what = what

    def __str__(self) -> str:
        return f"{self.what}; {REJOIN_HINT}"


class RaftTiming(Struct, frozen=True):
    """Timing in seconds and sizes in bytes; the same on every node of a cluster.

    A follower starts an election after `election` to 2 * `election` seconds without a message. The lease lasts `lease`
    * `election`. `batch` limits the entries in one message, `window` the unacknowledged entries per follower.
    """

    heartbeat: float = 0.1
    election: float = 0.5
    lease: float = 0.8
    batch: int = 1 << 20
    window: int = 8 << 20


class MessageGuard:
    def __init__(
        self,
        node: RaftNode,
        journal: Journal,
        send: Callable[[str, Message], None],
        now: Callable[[], float],
        timing: RaftTiming,
    ) -> None:
        self._node = node
        self._journal = journal
        self._send = send
        self._now = now
        self._timing = timing
        #: Also set at the start, because a lease may rely on a promise made before a restart.
        self.last_leader_contact = now()
        self.dropped = 0
        self._acks: dict[str, list[Message]] = {}
        self._ack_at: int | None = None
        #: Whether the message being processed needs an answer only if it is rejected.
        self._quiet = False
        #: Term and send time of the newest message from each leader, by that leader's clock.
        self._rounds: dict[str, tuple[int, float]] = {}
        self._confirmations: tuple[int, dict[str, float]] = (0, {})
        self._voters: tuple[int, set[str]] = (0, set())
        self._pre_votes: tuple[int, float, set[str]] = (0, 0.0, set())
        self._rewound_at: dict[str, float] = {}
        self._transfer_deadline = -math.inf
        self._transferred_term = -1

    # Outgoing messages

    def outgoing(self, peer: str, message: Message) -> None:
        kind = message["type"]
        if kind == "next_node_idx":
            self._hold_ack(peer, message)
            return
        if kind in ("request_vote", "response_vote"):
            self.before_vote()
            if kind == "request_vote":
                message = {**message, "handed": self.is_transfer_target}
        elif kind == "append_entries":
            message = {**message, "round": self._now(), "acked": self._node.match_index(peer)}
        elif kind == "timeout_now":
            self._transferred_term = self._node.term
        else:
            return
        self._send(peer, message)

    def flush(self) -> None:
        """Sync the journal, then send the acknowledgements that depend on it."""
        self.before_ack()
        acks = self._acks
        self._acks = {}
        for peer, waiting in acks.items():
            for ack in merge_acks(waiting):
                self._send(peer, ack)

    def before_vote(self) -> None:
        self._journal.sync()

    def before_ack(self) -> None:
        self._journal.sync()

    @property
    def is_transfer_target(self) -> bool:
        """Whether the leader asked this node to take over; then its election needs no pre-vote."""
        return self._now() < self._transfer_deadline

    # Elections

    def request_pre_votes(self) -> None:
        """Start a pre-vote: ask the others whether this node would win an election."""
        term = self._node.term + 1
        self._pre_votes = (term, self._now(), set())
        message = {
            "type": "pre_vote",
            "term": term,
            "last_log_index": self._journal.last,
            "last_log_term": self._journal.last_term,
        }
        for peer in sorted(self._node.peers()):
            self._send(peer, message)

    def may_campaign(self) -> bool:
        """Whether this node may start an election now."""
        if self.is_transfer_target:
            return True
        term, at, granted = self._pre_votes
        fresh = self._now() - at < self._timing.election
        majority = len(granted) + 1 > (len(self._node.peers()) + 1) // 2
        return fresh and term == self._node.term + 1 and majority

    def has_active_leader(self) -> bool:
        """Whether a leader is active. This node then supports no other candidate, because the leader's lease relies on
        it."""
        if self._node.is_leader():
            return self.has_lease()
        return self._now() - self.last_leader_contact < self._timing.election

    # Leases and confirmation of leadership

    def has_lease(self) -> bool:
        """Whether no other node can have been elected yet. Assumes that no clock runs more than 1 / `lease` times as
        fast as this one."""
        if self._node.term == self._transferred_term:
            return False
        return self._now() < self.quorum_confirmed_at() + self._timing.lease * self._timing.election

    def quorum_confirmed_at(self) -> float:
        """Send time of the newest message that a majority has answered."""
        needed = (len(self._node.peers()) + 1) // 2
        if needed == 0:
            return math.inf
        term, confirmations = self._confirmations
        found = sorted((confirmations.get(peer, -math.inf) for peer in self._node.peers()), reverse=True)
        return found[needed - 1] if term == self._node.term else -math.inf

    # Incoming messages

    def incoming(self, peer: str, message: object) -> None:
        """Process any received message. Raises only SafetyViolation."""
        if not is_well_formed(message):
            self.dropped += 1
            return
        assert isinstance(message, dict)
        # Only members' answers count. Requests are accepted from every node with the key, because a returning node may
        # not know the current members yet (Raft dissertation, section 4.1).
        if message["type"] in RESPONSE_TYPES and peer not in self._node.peers():
            self.dropped += 1
            return
        getattr(self, f"_on_{message['type']}")(peer, message)

    def _on_pre_vote(self, peer: str, message: Message) -> None:
        mine = (self._journal.last_term, self._journal.last)
        theirs = (message["last_log_term"], message["last_log_index"])
        term = self._node.term
        granted = message["term"] > term and theirs >= mine and not self.has_active_leader()
        self._send(peer, {"type": "pre_vote_response", "term": term, "asked": message["term"], "granted": granted})

    def _on_pre_vote_response(self, peer: str, message: Message) -> None:
        if message["term"] > self._node.term:
            self._adopt_term(peer, message["term"])
            return
        term, _, granted = self._pre_votes
        if message["granted"] and message["asked"] == term:
            granted.add(peer)
            if self.may_campaign():
                self._node.campaign()

    def _on_request_vote(self, peer: str, message: Message) -> None:
        if message["term"] > self._node.term and not message["handed"] and self.has_active_leader():
            return
        self._node.receive(peer, message)

    def _on_response_vote(self, peer: str, message: Message) -> None:
        if message["term"] == self._node.term and self.record_vote(peer, message["term"]):
            self._node.receive(peer, message)

    def record_vote(self, peer: str, term: int) -> bool:
        if self._voters[0] != term:
            self._voters = (term, set())
        if peer in self._voters[1]:
            return False
        self._voters[1].add(peer)
        return True

    def _on_timeout_now(self, peer: str, message: Message) -> None:
        if message["term"] == self._node.term and peer == self._node.leader():
            self._transfer_deadline = self._now() + 2 * self._timing.election
            self._node.receive(peer, message)

    def _on_next_node_idx(self, peer: str, message: Message) -> None:
        """Leader: process a follower's acknowledgement."""
        term = self._node.term
        next_index = message["next_node_idx"]
        sent = message["round"]
        if message["at"] > term:
            self._adopt_term(peer, message["at"])
            return
        if message["at"] < term or not self._node.is_leader() or next_index - 1 > self._journal.last:
            return
        if self._confirmations[0] != term:
            self._confirmations = (term, {})
        self._confirmations[1][peer] = max(sent, self._confirmations[1].get(peer, -math.inf))
        if message["success"]:
            before = self._node.next_index(peer)
            self._node.receive(peer, {**message, "reset": False})
            if self._node.next_index(peer) < before:  # PySyncObj goes back to entries that are already sent
                self._node.set_next_index(peer, before)
            return
        reset = message["reset"] and sent >= self._rewound_at.get(peer, -math.inf)
        if reset:
            self._rewound_at[peer] = self._now()
        next_index = max(next_index, self._node.match_index(peer) + 1)
        self._node.receive(peer, {**message, "reset": reset, "next_node_idx": next_index})

    def _on_append_entries(self, peer: str, message: Message) -> None:
        """Follower: process a heartbeat, entries or a snapshot from the leader."""
        if message["term"] < self._node.term:
            self._hold_ack(peer, {"type": "next_node_idx", "next_node_idx": 1, "reset": False, "success": False})
            return
        acked = message.get("acked")
        last = self._journal.last
        if type(acked) is int and acked > last:
            raise SafetyViolation(
                f"the journal ends at entry {last}, but this node acknowledged entry {acked}: its files are an older "
                "copy, or the disk lost synced data"
            )
        self.last_leader_contact = self._now()
        self._rounds[peer] = (message["term"], message["round"])
        self._quiet = message.get("quiet") is True
        try:
            if message.get("snapshot") is not None:
                self.receive_snapshot(peer, message)
            else:
                self.receive_entries(peer, message)
        finally:
            self._quiet = False

    def receive_entries(self, peer: str, message: Message) -> None:
        """Pass only new entries to PySyncObj, so that it never truncates matching ones."""
        journal = self._journal
        prev = message["prevLogIdx"]
        entries = message["entries"]
        if prev < journal.base:
            entries = entries[journal.base - prev :]
            prev = journal.base
        elif journal.term_at(prev) != message["prevLogTerm"]:
            if prev <= self._node.commit:
                raise SafetyViolation(
                    f"entry {prev} is committed here, but the leader of term {message['term']} has a different one"
                )
            self._node.receive(peer, {**message, "entries": [], "commit_index": self._node.commit})
            return
        matching = 0
        while matching < len(entries) and journal.term_at(entries[matching][1]) == entries[matching][2]:
            matching += 1
        self._append_new(peer, message, prev + matching, entries[matching:])

    def _append_new(self, peer: str, message: Message, verified: int, new: list[Entry]) -> None:
        journal = self._journal
        if not new and journal.last > verified:
            self._acknowledge_only(peer, message, verified)
            return
        if new and verified < self._node.commit:
            raise SafetyViolation(
                f"entry {verified + 1} is committed here, but the leader of term {message['term']} has a different one"
            )
        position = {"prevLogIdx": verified, "prevLogTerm": journal.term_at(verified)}
        commit = min(message["commit_index"], verified + len(new))
        self._node.receive(peer, {**message, **position, "entries": new, "commit_index": commit})

    def receive_snapshot(self, peer: str, message: Message) -> None:
        """Install a snapshot only if the local log does not contain its last entry; otherwise only acknowledge it."""
        index, term = message["snapshot"][:2]
        if index <= self._node.commit or self._journal.term_at(index) == term:
            self._acknowledge_only(peer, message, index)
        else:
            self._node.receive(peer, self.snapshot_message(message))

    def snapshot_message(self, message: Message) -> Message:
        header = {key: message[key] for key in ("type", "term")}
        return {**header, "commit_index": self._node.commit, "serialized": message["snapshot"]}

    def _acknowledge_only(self, peer: str, message: Message, verified: int) -> None:
        """Pass a heartbeat to PySyncObj, which truncates nothing, and acknowledge only the entries that were
        compared."""
        heartbeat = {
            "type": "append_entries",
            "term": message["term"],
            "commit_index": min(message["commit_index"], verified),
            "prevLogIdx": self._journal.last,
            "prevLogTerm": self._journal.last_term,
            "entries": [],
        }
        self._ack_at = verified + 1
        try:
            self._node.receive(peer, heartbeat)
        finally:
            self._ack_at = None

    def _hold_ack(self, peer: str, ack: Message) -> None:
        """Keep an acknowledgement until `flush`, with the term and the leader's send time. Times from earlier terms are
        omitted, because a reboot resets the clock."""
        if ack["success"] and self._quiet:
            return
        if ack["success"] and self._ack_at is not None:
            ack = {**ack, "next_node_idx": self._ack_at}
        if ack["reset"] and ack["next_node_idx"] <= self._journal.last:
            lowest = min(ack["next_node_idx"], self._node.commit + 1)  # committed entries match the leader's
            ack = {**ack, "next_node_idx": max(self._journal.base + 1, lowest)}
        at = self._node.term
        term, sent = self._rounds.get(peer, (0, -math.inf))
        self._acks.setdefault(peer, []).append({**ack, "at": at, "round": sent if term == at else -math.inf})

    def _adopt_term(self, peer: str, term: int) -> None:
        """Move PySyncObj to a higher term with a vote request that cannot win."""
        self._node.receive(peer, {"type": "request_vote", "term": term, "last_log_index": 0, "last_log_term": -1})


def merge_acks(acks: list[Message]) -> list[Message]:
    """Merge the acknowledgements to one peer into the highest success and the lowest resend request after it."""
    best: Message | None = None
    other: Message | None = None
    for ack in acks:
        if best is not None and ack["at"] != best["at"]:
            best = None
        if ack["success"]:
            if best is None or ack["next_node_idx"] >= best["next_node_idx"]:
                best = ack
            other = None
        elif other is None or ack["at"] != other["at"] or not other["reset"]:
            other = ack
        elif ack["reset"]:
            other = {**ack, "next_node_idx": min(ack["next_node_idx"], other["next_node_idx"])}
    return [ack for ack in (best, other) if ack is not None]


MESSAGE_FIELDS: dict[str, dict[str, type]] = {
    "pre_vote": {"term": int, "last_log_index": int, "last_log_term": int},
    "pre_vote_response": {"term": int, "asked": int, "granted": bool},
    "request_vote": {"term": int, "last_log_index": int, "last_log_term": int, "handed": bool},
    "response_vote": {"term": int},
    "timeout_now": {"term": int},
    "next_node_idx": {"next_node_idx": int, "reset": bool, "success": bool, "at": int, "round": float},
    "append_entries": {"term": int, "commit_index": int, "round": float},
}
RESPONSE_TYPES = frozenset({"pre_vote_response", "response_vote", "next_node_idx"})


def is_well_formed(message: object) -> bool:
    """Whether a message has a known type with all its fields."""
    if not isinstance(message, dict):
        return False
    kind = message.get("type")
    shape = MESSAGE_FIELDS.get(kind) if isinstance(kind, str) else None
    if shape is None or any(type(message.get(field)) is not expected for field, expected in shape.items()):
        return False
    if kind != "append_entries":
        return True
    if (snapshot := message.get("snapshot")) is not None:
        return type(snapshot) is list and [type(part) for part in snapshot] == [int, int, bytes, bytes]
    prev = message.get("prevLogIdx")
    entries = message.get("entries")
    if type(prev) is not int or type(message.get("prevLogTerm")) is not int or type(entries) is not list:
        return False
    for index, entry in enumerate(entries, prev + 1):
        if type(entry) not in (list, tuple) or len(entry) != 3:
            return False
        if entry[1] != index or type(entry[0]) is not bytes or type(entry[2]) is not int:
            return False
    return True
