"""The Raft process: a single-threaded loop with one node, its journal, its sockets and a pipe to the serving process.

It exits when its pipe closes or its parent ends.
If the journal is damaged or cannot be written, it reports the reason and exits.
"""

from __future__ import annotations

import gc
import logging
import os
import random
import socket
import sys
import traceback
from collections import deque
from collections.abc import Callable
from contextlib import closing, suppress
from typing import Any

import msgspec

from ...common.errors import ShareliteError
from ...platforms import system
from ...processes.child_process import SocketWriter
from ..peer_tls import PeerCredentials
from ..raft_port import Member, MembershipRejected, RaftNotLeader, Status
from . import members, pysyncobj_engine
from .journal import Journal
from .journal_disk import SystemDisk
from .journal_segments import JournalIdentity
from .owner_events import DeliveryCursor, JournalManifest, ReadBarriers, RoleTracker
from .poller import READ, WRITE, Poller
from .process_pipe import PipeMessage, Setup, pack_message, unpack_messages
from .raft_node import RaftNode
from .transport import Transport

logger = logging.getLogger("sharelite.cluster.raft.raft_process")

#: Maximum seconds a tick waits for events.
TICK_SECONDS = 0.05
#: Maximum bytes sent to the owner and not yet processed by it, and bytes in one message.
MAX_IN_TRANSIT = 8 << 20
IO_BYTES = 256 << 10
#: Seconds between a leader's pings to its serving process, and seconds without an answer until it hands over
#: leadership.
PING_SECONDS = 0.5
UNRESPONSIVE_SECONDS = 2.0
#: Seconds between calls of `Journal.expire`. The first comes sooner, for nodes that are restarted every day.
EXPIRY_SECONDS = 86_400.0
FIRST_EXPIRY_SECONDS = 3600.0
#: Exit status after a reported failure.
EXIT_FAILURE = 70


class PipeClosed(Exception):
    """The pipe is closed, or the owner asked this process to stop."""


class RaftProcess:
    def __init__(self, sock: socket.socket, setup: Setup, received: bytearray, parent: int) -> None:
        """`received`: data already received from the owner. `parent`: the owner's process id.

        Raises the errors that prevent a start, such as a damaged journal or an address in use.
        """
        self._sock = sock
        self._outbox = SocketWriter(sock)
        self._received = received
        self._parent = parent
        self._poller = Poller()
        founders = members.pack(setup.founders) if setup.founders else b""
        identity = JournalIdentity(setup.cluster, setup.me.node, setup.me.incarnation)
        journal = Journal(SystemDisk(), setup.folder, identity, setup.sizes, members.CONFIG, founders)
        secrets = PeerCredentials(setup.key, setup.cluster, setup.me)
        self._transport = Transport(secrets, self._poller, pysyncobj_engine.now)
        self.node = RaftNode(
            setup.me, journal, self._transport, setup.timing, random.Random(), lambda: self._roles.on_leadership_lost()
        )
        self.node._poller = self._poller
        self._delivery = DeliveryCursor(self.node)
        self._roles = RoleTracker(self.node, self._delivery)
        self._barriers = ReadBarriers(self.node, 2 * setup.timing.election)
        self._confirmed_barriers: deque[tuple[int, int]] = deque()
        self._changes: deque[tuple[int, int, int]] = deque()
        self._transfers: dict[int, tuple[str | None, float]] = {}
        self._in_transit = 0
        #: Messages that are not urgent and are sent together with the next one.
        self._deferred = b""
        self._pinged_at: float | None = None
        self._next_ping = 0.0
        self._next_expiry = pysyncobj_engine.now() + FIRST_EXPIRY_SECONDS
        self._timeout = 2 * setup.timing.election
        self._poll_mask = 0
        sock.setblocking(False)
        self._update_subscription()
        self._send(PipeMessage.ROLE, False, 0, None)
        self.node.on_commit.append(self._deliver)

    def run(self) -> None:
        """Run until the pipe closes. Errors that must end the node propagate."""
        logging.basicConfig(level=logging.INFO, handlers=[PipeLogHandler(self._send)])
        logging.getLogger("pysyncobj").setLevel(logging.WARNING)
        if torn := self.node.journal.torn_bytes:
            logger.warning("removed %d bytes of an incomplete record from the end of the journal", torn)
        self._process_messages()
        # The pipe alone is not enough: a child of the parent may keep its other end open.
        while os.getppid() == self._parent:
            self.node.doTick(TICK_SECONDS)
            self._transport.tick()
            self._deliver()
            self._finish_changes()
            self._finish_transfers()
            self._watch_owner()
            if (now := pysyncobj_engine.now()) >= self._next_expiry:
                self._next_expiry = now + EXPIRY_SECONDS
                self.node.journal.expire()

    def close(self) -> None:
        self._transport.close()
        self.node.journal.close()

    # To the owner

    def _deliver(self) -> None:
        """Send everything due, in order, as far as the owner keeps up."""
        while self._in_transit < MAX_IN_TRANSIT and (event := self._delivery.take(IO_BYTES)) is not None:
            if isinstance(event, JournalManifest):
                self._in_transit += len(event.manifest)
                self._send(PipeMessage.MANIFEST, event.index, event.term, event.manifest)
            elif event.records:
                size = sum([len(record[2]) + 64 for record in event.records])
                self._in_transit += size
                self._send(PipeMessage.RECORDS, event.records, event.upto, size)
        for role in self._roles.take():
            self._send(PipeMessage.ROLE, role.leader, role.term, role.leader_node)
        self._barriers.poll()
        while self._confirmed_barriers and self._confirmed_barriers[0][0] <= self._delivery.cursor:
            index, call = self._confirmed_barriers.popleft()
            self._send(PipeMessage.ANSWER, call, index)

    def _send(self, *message: Any) -> None:
        deferred = self._deferred
        self._deferred = b""
        try:
            if not self._outbox.send(deferred + pack_message(*message)):
                self._update_subscription()
        except OSError:
            raise PipeClosed from None

    def _reject(self, call: int, problem: ShareliteError) -> None:
        detail = str(problem)
        if isinstance(problem, RaftNotLeader):
            leader = self.node.leader()
            detail = leader.rpartition(".")[0] if leader and leader != self.node.me.id else ""
        self._send(PipeMessage.REJECTION, call, problem.code, detail)

    # From the owner

    def _update_subscription(self) -> None:
        mask = READ | (WRITE if self._outbox.waiting else 0)
        if mask != self._poll_mask:
            self._poll_mask = mask
            self._poller.subscribe(self._sock.fileno(), self._on_socket_event, mask)

    def _on_socket_event(self, _: int, events: int) -> None:
        try:
            if events & WRITE:
                self._outbox.flush()
                self._update_subscription()
            if events & READ:
                data = self._sock.recv(1 << 20)
                if not data:
                    raise PipeClosed
                self._received += data
                self._process_messages()
        except (BlockingIOError, InterruptedError):
            return
        except OSError:
            raise PipeClosed from None

    def _process_messages(self) -> None:
        """Append consecutive proposals together and answer them together."""
        proposed: list[tuple[int, list[bytes]]] = []
        for message in unpack_messages(self._received):
            if message[0] == PipeMessage.PROPOSE:
                proposed.append((message[1], message[2]))
                continue
            self._propose(proposed)
            proposed.clear()
            try:
                self._process(message)
            except (RaftNotLeader, MembershipRejected) as problem:
                self._reject(message[1], problem)
        self._propose(proposed)

    def _propose(self, proposed: list[tuple[int, list[bytes]]]) -> None:
        if not proposed:
            return
        appended = self.node.propose([payload for _, payloads in proposed for payload in payloads])
        calls = [(first, len(payloads)) for first, payloads in proposed]
        if appended is None:
            self._send(PipeMessage.NOT_LED, calls)
        else:
            self._deferred += pack_message(PipeMessage.APPENDED, calls, *appended)

    def _process(self, message: list[Any]) -> None:
        """Process one message. Raises RaftNotLeader, MembershipRejected."""
        node = self.node
        match message:
            case [PipeMessage.TAKEN, size]:
                self._in_transit -= size
            case [PipeMessage.AWAKE]:
                self._pinged_at = None
                self._next_ping = pysyncobj_engine.now() + PING_SECONDS
            case [PipeMessage.BARRIER, call, strict]:
                self._barriers.request(strict, lambda index: self._answer_barrier(call, index))
            case [PipeMessage.TRIM, upto, manifest]:
                if upto <= self._delivery.cursor:
                    node.journal.trim(upto, manifest)
            case [PipeMessage.STATUS, call]:
                self._send(PipeMessage.ANSWER, call, msgspec.msgpack.encode(self._status()))
            case [PipeMessage.STOP]:
                raise PipeClosed
            case _ if not node.is_leader():
                raise RaftNotLeader(None)
            case [PipeMessage.ADD, call, *member]:
                index = node.change_members(members.with_member(node.members(), Member(*member)))
                self._changes.append((call, index, node.term))
            case [PipeMessage.REMOVE, call, name]:
                index = node.change_members(members.without_member(node.members(), name, node.me.node))
                self._changes.append((call, index, node.term))
            case [PipeMessage.TRANSFER, call, name]:
                ids = {member.node: member.id for member in node.members()}
                if name == node.me.node:
                    raise MembershipRejected(f"node {name} is already the leader")
                if name is not None and name not in ids:
                    raise MembershipRejected(f"there is no member {name}; the cluster has {', '.join(sorted(ids))}")
                node.transfer_leadership(ids.get(name))
                self._transfers[call] = (ids.get(name), pysyncobj_engine.now() + self._timeout)

    def _answer_barrier(self, call: int, index: int | None) -> None:
        """Answer a read barrier once everything up to its index was delivered."""
        if index is None:
            self._reject(call, RaftNotLeader(None))
        else:
            self._confirmed_barriers.append((index, call))

    def _status(self) -> Status:
        node = self.node
        journal = self.node.journal
        connected = frozenset(peer.rpartition(".")[0] for peer in node.connected())
        matched = {peer.rpartition(".")[0]: index for peer, index in node.match_indexes().items()}
        return Status(
            node.me.node, self._roles.reported, node.members(), connected, journal.base + 1, journal.last, node.commit,
            self._delivery.cursor, journal.snapshot.index, matched, self._transport.incarnations, journal.size,
        )  # fmt: skip

    def _finish_changes(self) -> None:
        """Answer membership changes: done if committed, unknown if leadership ended before that."""
        node = self.node
        while self._changes:
            call, index, term = self._changes[0]
            if node.commit >= index and node.journal.term_at(index) in (term, None):
                self._send(PipeMessage.ANSWER, call, None)
            elif node.term != term or not node.is_leader():
                self._send(PipeMessage.REJECTION, call, "unknown", "")
            else:
                return
            self._changes.popleft()

    def _finish_transfers(self) -> None:
        for call, (target, until) in list(self._transfers.items()):
            if not self.node.is_leader():
                del self._transfers[call]
                self._send(PipeMessage.ANSWER, call, None)
            elif pysyncobj_engine.now() > until:
                del self._transfers[call]
                self._reject(call, MembershipRejected("no node took over in time; this node is still the leader"))
            else:
                with suppress(MembershipRejected):
                    self.node.transfer_leadership(target)

    def _watch_owner(self) -> None:
        """Hand over leadership if the serving process of this leader does not respond."""
        now = pysyncobj_engine.now()
        if not self.node.is_leader():
            self._pinged_at = None
        elif self._pinged_at is None and now >= self._next_ping:
            self._pinged_at = now
            self._send(PipeMessage.PING)
        elif self._pinged_at is not None and now - self._pinged_at > UNRESPONSIVE_SECONDS:
            with suppress(MembershipRejected):
                self.node.transfer_leadership(None)


class PipeLogHandler(logging.Handler):
    """Sends log records to the serving process."""

    def __init__(self, send: Callable[..., None]) -> None:
        super().__init__()
        self._send = send

    def emit(self, record: logging.LogRecord) -> None:
        with suppress(PipeClosed):
            self._send(PipeMessage.LOG, record.levelno, record.name, record.getMessage()[:2000])


def main(parent: str) -> None:
    """`parent`: the process id of the server."""
    sock = system.inherited_socket()  # stays open until the exit: when it closes, the server kills this process
    system.ignore_stop_signals()
    status = 0
    try:
        pysyncobj_engine.check_version()
        pysyncobj_engine.disable_pickle()
        pysyncobj_engine.use_sleep_aware_clock()
        received = bytearray()
        while (setup := next(unpack_messages(received), None)) is None:
            if not (data := sock.recv(1 << 16)):
                raise PipeClosed
            received += data
        with closing(RaftProcess(sock, Setup.unpack(setup[1]), received, int(parent))) as process:
            gc.freeze()
            process.run()
    except PipeClosed:
        pass
    except Exception as problem:  # report every error to the serving process
        status = EXIT_FAILURE
        why = str(problem)
        if not isinstance(problem, (ShareliteError, OSError)):
            traceback.print_exc()
            why = f"{type(problem).__name__}: {problem}"
        with suppress(OSError):
            sock.settimeout(1.0)
            sock.sendall(pack_message(PipeMessage.FAILURE, why))
    sys.stdout.flush()
    os._exit(status)
