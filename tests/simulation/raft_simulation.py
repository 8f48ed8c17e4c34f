"""Deterministic simulation of a Raft cluster: virtual clocks, links, disks and faults around the real journal and node.

The seed determines every delay, crash and choice, so a failing seed always fails. The simulation checks at all times:

- A term has one leader, and a voter votes once in it. No node leads while an earlier leader's lease holds.
- Every owner receives the same records in the same order, without gaps or repetitions.
- No acknowledged record is lost, and no read barrier is older than an acknowledgement before it.
- No follower truncates an entry that the leader also has, and no leader overestimates what a follower has.

At the end all faults stop; then all members must catch up and accept a write.
"""

from __future__ import annotations

import heapq
import random
import zlib
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

import pysyncobj.syncobj

from sharelite.cluster.raft import members
from sharelite.cluster.raft.journal import Journal, JournalFailed, JournalIdentity, JournalSizes, JournalSnapshot
from sharelite.cluster.raft.message_guard import RaftTiming, SafetyViolation
from sharelite.cluster.raft.owner_events import (
    CommittedRecords,
    DeliveryCursor,
    JournalManifest,
    ReadBarriers,
    RoleTracker,
)
from sharelite.cluster.raft.raft_node import RaftNode
from sharelite.cluster.raft_port import Member, MembershipRejected
from tests.support.memory_disk import MemoryDisk

FOLDER = Path("/raft")
TICK = 0.02
#: Seconds without progress, after the faults have stopped, that fail the run.
CALM = 20
DEAD_LINK = 1.0
#: Maximum clock drift. Leases tolerate a factor of 1.25 between two clocks.
DRIFT = 0.1


class Violation(AssertionError):
    """A broken invariant. The message names the seed."""


class Plan(NamedTuple):
    """The parameters of a simulated world, drawn from the seed unless a test sets them."""

    nodes: int
    seconds: float
    crash: float
    power: float
    cut: float
    pause: float
    delay: float
    trim: float
    change: float
    load: float
    batch: int
    window: int
    segment: int

    @classmethod
    def drawn(cls, rng: random.Random) -> Plan:
        def rate(*choices: float) -> float:
            return rng.choice(choices)

        return cls(
            nodes=rng.choice((3, 3, 3, 5)),
            seconds=9.0,
            crash=rate(0, 0.3, 1.0),
            power=rate(0, 0.5, 1.0),
            cut=rate(0, 0.3, 1.0),
            pause=rate(0, 0, 0.5),
            delay=rate(0.001, 0.02, 0.15),
            trim=rate(0, 0, 0.5, 2.0),
            change=rate(0, 0, 0.3),
            load=rate(5, 20, 40),
            batch=rate(60, 500, 1 << 20),  # type: ignore[arg-type]
            window=rate(3000, 20_000, 8 << 20),  # type: ignore[arg-type]
            segment=rate(1500, 1 << 20),  # type: ignore[arg-type]
        )


class WatchedJournal(Journal):
    """A journal that reports truncations before they happen."""

    on_cut: Callable[[int], None]

    def deleteEntriesFrom(self, machine: int) -> None:
        self.on_cut(self.base + max(machine, 1))
        super().deleteEntriesFrom(machine)

    def install(self, snapshot: JournalSnapshot) -> None:
        self.on_cut(snapshot.index + 1)
        super().install(snapshot)


@dataclass(slots=True)
class Owner:
    """The state of a node's owner: its last index, and a digest of all records up to there."""

    upto: int = 1
    chain: int = 0


class Clock(NamedTuple):
    """A machine's monotonic clock: it starts anywhere and runs too fast or too slow."""

    on: float
    initial: float
    rate: float

    def at(self, now: float) -> float:
        return self.initial + (now - self.on) * self.rate


@dataclass(slots=True)
class Machine:
    """A member's machine. Its disk and its owner's files outlive the process."""

    member: Member
    disk: MemoryDisk = field(default_factory=MemoryDisk)
    clock: Clock = Clock(0.0, 0.0, 1.0)
    kept: Owner = field(default_factory=Owner)
    founder: bool = True
    retired: bool = False
    running: NodeProcess | None = None
    paused_until: float = 0.0


@dataclass(slots=True)
class NodeProcess:
    """A running node process."""

    node: RaftNode
    delivery: DeliveryCursor
    roles: RoleTracker
    barriers: ReadBarriers
    owner: Owner
    links: SimLinks
    inbox: list[tuple[str, Any]] = field(default_factory=list)
    pending: dict[int, tuple[int, bytes]] = field(default_factory=dict)


class NullPoller:
    def poll(self, timeout: float) -> None:
        return None


class SimLinks:
    """A node's simulated outgoing connections."""

    def __init__(self, world: World, me: str) -> None:
        self._world = world
        self._me = me
        self.up: set[str] = set()
        self.known: dict[str, Member] = {}
        self.on_message: Callable[[str, object], None]
        self.on_up: Callable[[str], None]
        self.on_down: Callable[[str], None]

    def attach(
        self, on_message: Callable[[str, object], None], on_up: Callable[[str], None], on_down: Callable[[str], None]
    ) -> None:
        self.on_message = on_message
        self.on_up = on_up
        self.on_down = on_down

    def send(self, peer: str, message: dict[str, Any]) -> None:
        self._world.observe(self._me, peer, message)
        if peer in self.up:
            self._world.transmit(self._me, peer, message)

    def is_congested(self, peer: str) -> bool:
        return False

    def set_members(self, found: tuple[Member, ...]) -> None:
        self.known = {one.id: one for one in found}
        for gone in self.up - set(self.known):
            self.up.discard(gone)
            self.on_down(gone)

    def close(self) -> None:
        return None


class World:
    def __init__(
        self,
        seed: int,
        plan: Plan | None = None,
        node_class: type[RaftNode] = RaftNode,
        journal_class: type[WatchedJournal] = WatchedJournal,
        honest: bool = True,
        drift: float = DRIFT,
    ) -> None:
        self.seed = seed
        self.rng = random.Random(seed)
        self._drift = drift
        self._clocks = random.Random(f"clocks of {seed}")
        self.plan = plan or Plan.drawn(self.rng)
        self.now = 100.0
        self._node_class = node_class
        self._journal_class = journal_class
        self._events: list[tuple[float, int, Callable[[], None]]] = []
        self._numbers = 0
        self._cuts: set[tuple[str, str]] = set()
        self._fifo: dict[tuple[str, str], float] = {}
        self._leaders: dict[int, str] = {}
        self._votes: dict[tuple[str, int], str] = {}
        self._chains: dict[int, int] = {}
        self.records: dict[int, bytes] = {}
        self._acked: dict[bytes, int] = {}
        self._newest_ack = 0
        self._calm = False
        self._names = 0
        self._last_write = 0
        self._here: Machine | None = None
        self.counts: dict[str, int] = defaultdict(int)
        self.places: dict[str, Machine] = {}
        founders = [Member(f"n{number}", 1, f"sim:{number}") for number in range(self.plan.nodes)]
        self._founders = members.pack(founders)
        for member in founders:
            self.places[member.id] = Machine(member, MemoryDisk(honest))
        self._newcomers = self.plan.nodes

    def fail(self, what: str) -> None:
        raise Violation(f"seed {self.seed} at {self.now - 100:.2f} s: {what}")

    # The run

    def run(self) -> World:
        with clock(self._time):
            for machine in list(self.places.values()):
                self.start(machine)
            self._every(lambda: 1 / self.plan.load, self._propose)
            self._every(lambda: 0.3, self._read)
            plan = self.plan
            for rate, fault in (
                (plan.crash, self._crash),
                (plan.crash / 5, self._crash_all),
                (plan.cut, self._cut),
                (plan.pause, self._pause),
                (plan.trim, self._trim),
                (plan.change, self._change),
                (plan.change, self._transfer_leadership),
            ):
                if rate:
                    self._every(lambda rate=rate: self.rng.expovariate(rate), fault)  # type: ignore[misc]
            self._until(100.0 + plan.seconds)
            self._converge()
        return self

    def _converge(self) -> None:
        self._calm = True
        self._cuts.clear()
        for machine in self.places.values():
            machine.paused_until = 0.0
            machine.disk.fail_at = None
            if machine.running is None and not machine.retired:
                self.start(machine)
        deadline = self.now + CALM
        known = 0
        while self.now < deadline:
            self._until(self.now + 0.5)
            self._replace_wiped()
            if self._is_converged():
                return
            if (gone_on := self._appended()) > known:  # Slow links need more time.
                deadline = self.now + CALM
                known = gone_on
        state = {name: self._described(machine) for name, machine in self.places.items()}
        self.fail(f"nothing went on for {CALM} s, and not all are level: {state}")

    def _appended(self) -> int:
        """The sum of the owners' positions. Unlike the length of the logs, it does not grow with elections."""
        running = [machine.running for machine in self.places.values() if machine.running is not None]
        return sum(each.owner.upto for each in running)

    def _replace_wiped(self) -> None:
        """Finish the operator's work: replace every wiped member by its new incarnation."""
        leader = self._leader()
        if leader is None or leader.running is None:
            return
        node = leader.running.node
        inside = {member.id for member in node.members()}
        for machine in list(self.places.values()):
            if machine.member.incarnation > 1 and machine.member.id not in inside and not machine.retired:
                try:
                    self._admit(node, machine, inside)
                except MembershipRejected:
                    self.counts["rejected"] += 1

    def _is_converged(self) -> bool:
        """Whether there is one leader, all members are at the same position, and a new write has succeeded."""
        leading = [
            machine
            for machine in self.places.values()
            if machine.running and machine.running.node.is_established_leader()
        ]
        if not leading:
            return False
        leader = max(leading, key=lambda machine: machine.running.node.term)  # type: ignore[union-attr]
        assert leader.running is not None
        inside = [self.places[member.id] for member in leader.running.node.members()]
        ends = {(machine.running.owner.upto, machine.running.owner.chain) for machine in inside if machine.running}
        if len(ends) != 1 or any(machine.running is None for machine in inside):
            return False
        upto = ends.pop()[0]
        if upto < self._newest_ack:
            self.fail(f"all nodes are level at {upto}, but {self._newest_ack} was acknowledged")
        self._check_acked(upto)
        if not self._last_write or self._newest_ack < self._last_write:
            self._last_write = self._propose_at(leader)
            return False
        return True

    def _check_acked(self, upto: int) -> None:
        for payload, index in self._acked.items():
            if self.records.get(index) != payload:
                self.fail(f"{payload!r} was acknowledged at {index} and is not there")
        if len(set(self.records.values())) != len(self.records):
            self.fail("a record was delivered twice, under two indexes")

    def _described(self, machine: Machine) -> str:
        running = machine.running
        if running is None:
            return "down"
        node = running.node
        role = "leads" if node._isLeader() else "follows"
        return f"{role} term {node.term} last {node.journal.last} commit {node.commit} owner {running.owner.upto}"

    # Time

    def _time(self) -> float:
        """The time by the clock of the machine that is running now."""
        return self.now if self._here is None else self._here.clock.at(self.now)

    @contextmanager
    def _on(self, machine: Machine) -> Iterator[None]:
        """Run the block on this machine, by its clock."""
        before = self._here
        self._here = machine
        try:
            yield
        finally:
            self._here = before

    def _at(self, when: float, event: Callable[[], None]) -> None:
        self._numbers += 1
        heapq.heappush(self._events, (when, self._numbers, event))

    def _every(self, pause: Callable[[], float], event: Callable[[], None]) -> None:
        def again() -> None:
            if not self._calm:
                event()
                self._at(self.now + pause(), again)

        self._at(self.now + pause(), again)

    def _until(self, end: float) -> None:
        while self._events and self._events[0][0] <= end:
            self.now, _, event = heapq.heappop(self._events)
            event()
        self.now = end

    # Processes

    def start(self, machine: Machine) -> None:
        """Start a process. Its machine was restarted, so its clock may show less than before."""
        initial = self._clocks.choice((0.0, 1.0)) * self._clocks.uniform(0, 10_000)
        machine.clock = Clock(self.now, initial, self._clocks.uniform(1 - self._drift, 1 + self._drift))
        with self._on(machine):
            self._start(machine)

    def _start(self, machine: Machine) -> None:
        member = machine.member
        plan = self.plan
        sizes = JournalSizes(segment=plan.segment, grow=512, cache=2000, keep=plan.segment)
        identity = JournalIdentity("sim", member.node, member.incarnation)
        founders = self._founders if machine.founder else b""
        try:
            journal = self._journal_class(machine.disk, FOLDER, identity, sizes, members.CONFIG, founders)
        except Exception as problem:
            self.fail(f"{member.id} does not start: {problem!r}")
        links = SimLinks(self, member.id)
        pace = RaftTiming(batch=plan.batch, window=plan.window)
        roles: list[RoleTracker] = []
        node = self._node_class(
            member, journal, links, pace, random.Random(self.rng.random()), lambda: roles[0].on_leadership_lost()
        )
        node._poller = NullPoller()
        journal.on_cut = lambda first: self._watch_cut(machine, journal, first)
        delivery = DeliveryCursor(node)
        roles.append(RoleTracker(node, delivery))
        owner = Owner(machine.kept.upto, machine.kept.chain)
        machine.running = NodeProcess(node, delivery, roles[0], ReadBarriers(node, 1.0), owner, links)
        self._tick(machine, machine.running)

    def _tick(self, machine: Machine, running: NodeProcess) -> None:
        if machine.running is not running:
            return
        if self.now >= machine.paused_until:
            with self._on(machine):
                self._connect(machine, running)
                self._work(machine, running)
        self._at(self.now + TICK * (0.5 + self.rng.random()), lambda: self._tick(machine, running))

    def _work(self, machine: Machine, running: NodeProcess) -> None:
        """One wake-up of a process: handle messages, tick once, deliver to the owner."""
        inbox = running.inbox
        running.inbox = []
        try:
            for sender, message in inbox:
                running.links.on_message(sender, message)
            running.node.doTick(0.0)
        except JournalFailed:
            self._kill(machine, power=True)
            self._restart(machine)
            return
        except SafetyViolation as problem:
            self.fail(f"{machine.member.id}: {problem}")
        if running.node._isLeader():
            self._watch_leader(machine, running.node)
        self._notify_owner(running)

    def _watch_leader(self, machine: Machine, node: RaftNode) -> None:
        first = self._leaders.setdefault(node.term, machine.member.id)
        if first != machine.member.id:
            self.fail(f"{first} and {machine.member.id} both lead term {node.term}")
        for name, matched in node.match_indexes().items():
            other = self.places[name].running
            if (
                other is None
                or other.node.term != node.term
                or matched <= max(node.journal.base, other.node.journal.base)
            ):
                continue
            if other.node.journal.term_at(matched) != node.journal.term_at(matched):
                self.fail(f"{machine.member.id} believes that {name} has its entry {matched}")
        if node.is_established_leader():
            for other_machine in self.places.values():
                other = other_machine.running
                if other is not None and other.node.term < node.term and other.node.is_established_leader():
                    with self._on(other_machine):
                        holds = other.node.guard.has_lease()
                    if holds:
                        self.fail(f"{machine.member.id} leads while the lease of {other_machine.member.id} holds")

    def _watch_cut(self, machine: Machine, journal: Journal, first: int) -> None:
        """Fail if a follower truncates an entry that the leader also has."""
        leader = machine.running.node.leader() if machine.running is not None else None
        there = self.places[leader].running if leader in self.places else None
        if there is None or there.node.term != machine.running.node.term or first > journal.last:  # type: ignore[union-attr]
            return
        if first > there.node.journal.base and there.node.journal.term_at(first) == journal.term_at(first):
            self.fail(f"{machine.member.id} cuts entry {first}, which {leader} has too")

    def _notify_owner(self, running: NodeProcess) -> None:
        while (event := running.delivery.take(500)) is not None:
            if isinstance(event, JournalManifest):
                self._install(running.owner, event)
            else:
                self._deliver(running, event)
        for role in running.roles.take():
            if not role.leader:
                running.pending.clear()
        running.barriers.poll()

    def _deliver(self, running: NodeProcess, event: CommittedRecords) -> None:
        owner = running.owner
        for index, term, payload in event.records:
            if self.records.setdefault(index, payload) != payload:
                self.fail(f"record {index} is {self.records[index]!r} here and {payload!r} there")
            if index > owner.upto:
                owner.chain = zlib.crc32(payload, owner.chain + index & 0xFFFFFFFF)
                owner.upto = index
                if self._chains.setdefault(index, owner.chain) != owner.chain:
                    self.fail(f"an owner missed or repeated something before record {index}")
            pending = running.pending.pop(index, None)
            if pending is not None and pending == (term, payload):
                self._acked[payload] = index
                self._newest_ack = max(self._newest_ack, index)
                self.counts["acked"] += 1

    def _install(self, owner: Owner, event: JournalManifest) -> None:
        upto, _, chain = event.manifest.partition(b":")
        if event.manifest and int(upto) > owner.upto:
            owner.upto = int(upto)
            owner.chain = int(chain)
            self.counts["installed"] += 1

    def _kill(self, machine: Machine, power: bool) -> None:
        if machine.running is None:
            return
        self.counts["crashes"] += 1
        machine.running = None
        if power:
            machine.disk.fail_at = None
            machine.disk.lose_power(self.rng)
        for other in self.places.values():
            if other.running is not None and machine.member.id in other.running.links.up:
                other.running.links.up.discard(machine.member.id)
                with self._on(other):
                    other.running.links.on_down(machine.member.id)

    # The network

    def _connect(self, machine: Machine, running: NodeProcess) -> None:
        """Connect to the other members, and detect dead links after a delay."""
        me = machine.member.id
        dialling = {name for name, other in self.places.items() if other.running and me in other.running.links.up}
        for peer in sorted(dialling | running.links.known.keys()):
            there = self.places.get(peer)
            cut = (me, peer) in self._cuts or (peer, me) in self._cuts
            reachable = there is not None and there.running is not None and not cut
            if peer in running.links.up and not reachable and self.rng.random() < TICK / DEAD_LINK:
                running.links.up.discard(peer)
                running.links.on_down(peer)
            elif peer not in running.links.up and reachable and self.rng.random() < 0.3:
                running.links.up.add(peer)
                running.links.on_up(peer)

    def transmit(self, sender: str, receiver: str, message: dict[str, Any]) -> None:
        link = (sender, receiver)
        if link in self._cuts:
            return
        arrival = self.now + self.plan.delay * self.rng.random() * (10 if self.rng.random() < 0.02 else 1)
        arrival = self._fifo[link] = max(arrival, self._fifo.get(link, 0.0) + 1e-6)
        target = self.places[receiver].running
        source = self.places[sender].running

        def arrive() -> None:
            machine = self.places[receiver]
            if target is None or machine.running is not target or link in self._cuts:
                return
            if source is None or receiver not in source.links.up:
                return
            target.inbox.append((sender, message))
            if self.now >= machine.paused_until:
                with self._on(machine):
                    self._work(machine, target)

        self._at(arrival, arrive)

    def observe(self, sender: str, receiver: str, message: dict[str, Any]) -> None:
        if message["type"] == "response_vote":
            vote = self._votes.setdefault((sender, message["term"]), receiver)
            if vote != receiver:
                self.fail(f"{sender} votes for {vote} and for {receiver} in term {message['term']}")

    # Client operations

    def _propose(self) -> None:
        for machine in self.places.values():
            if (
                machine.running is not None
                and machine.running.roles.reported.leader
                and self.now >= machine.paused_until
            ):
                self._propose_at(machine)

    def _propose_at(self, machine: Machine) -> int:
        running = machine.running
        assert running is not None
        self._names += 1
        payload = b"%d." % self._names + b"x" * self.rng.choice((0, 10, 200))
        with self._on(machine):
            appended = running.node.propose([payload])
            if appended is None:
                return 0
            running.pending[appended[0]] = (appended[1], payload)
            if self.rng.random() < 0.5:
                self._work(machine, running)
        return appended[0]

    def _read(self) -> None:
        newest = self._newest_ack
        for machine in self.places.values():
            if machine.running is not None and self.now >= machine.paused_until:

                def on_barrier(index: int | None, newest: int = newest, name: str = machine.member.id) -> None:
                    if index is not None and index < newest:
                        self.fail(f"{name} answered a read at {index}, {newest} was acknowledged before it")
                    self.counts["reads"] += index is not None

                with self._on(machine):
                    machine.running.barriers.request(self.rng.random() < 0.5, on_barrier)

    # Faults

    def _crash(self) -> None:
        up = [machine for machine in self.places.values() if machine.running is not None]
        if up:
            machine = self.rng.choice(up)
            if self.rng.random() < 0.2:
                machine.disk.fail_at = machine.disk.steps + self.rng.randint(1, 6)
            else:
                self._kill(machine, self.rng.random() < self.plan.power)
                self._restart(machine)

    def _crash_all(self) -> None:
        for machine in self.places.values():
            self._kill(machine, self.rng.random() < self.plan.power)
            self._restart(machine)

    def _restart(self, machine: Machine) -> None:
        def back() -> None:
            if machine.running is None and not machine.retired:
                self.start(machine)

        self._at(self.now + self.rng.uniform(0.05, 2.5), back)

    def _cut(self) -> None:
        names = sorted(self.places)
        style = self.rng.random()
        if style < 0.4:
            name = self.rng.choice(names)
            cuts = {pair for other in names for pair in ((name, other), (other, name))}
        elif style < 0.6:
            cuts = {(self.rng.choice(names), self.rng.choice(names)) for _ in range(2)}
        elif style < 0.8:
            one, other = self.rng.sample(names, 2)
            cuts = {(one, other), (other, one)}
        else:
            side = set(self.rng.sample(names, len(names) // 2))
            cuts = {(a, b) for a in names for b in names if (a in side) != (b in side)}
        self._cuts |= cuts
        self._at(self.now + self.rng.uniform(0.2, 4.0), lambda: self._cuts.difference_update(cuts))

    def _pause(self) -> None:
        machine = self.rng.choice(sorted(self.places.values(), key=lambda one: one.member))
        machine.paused_until = self.now + self.rng.uniform(0.2, 3.0)

    def _trim(self) -> None:
        """Owners sync their state and let the log discard the entries that it covers."""
        up = [machine for machine in self.places.values() if machine.running is not None]
        for machine in up:
            running = machine.running
            if running is None or self.rng.random() < 0.4 or self.now < machine.paused_until:
                continue
            owner = running.owner
            machine.kept = Owner(owner.upto, owner.chain)
            upto = min(running.delivery.cursor, owner.upto)
            try:
                running.node.journal.trim(upto, b"%d:%d" % (owner.upto, owner.chain))
            except JournalFailed:
                self._kill(machine, power=True)
                self._restart(machine)

    def _leader(self) -> Machine | None:
        found = [
            machine
            for machine in self.places.values()
            if machine.running and machine.running.node.is_established_leader()
        ]
        return self.rng.choice(found) if found else None

    def _transfer_leadership(self) -> None:
        leader = self._leader()
        if leader is not None and leader.running is not None:
            try:
                with self._on(leader):
                    leader.running.node.transfer_leadership(None)
            except MembershipRejected:
                self.counts["rejected"] += 1

    def _change(self) -> None:
        """Add a node, remove one, or wipe one so that it returns with a new incarnation."""
        leader = self._leader()
        if leader is None or leader.running is None:
            return
        node = leader.running.node
        inside = {member.id for member in node.members()}
        waiting = [machine for name, machine in self.places.items() if name not in inside and not machine.retired]
        try:
            if waiting:
                self._admit(node, waiting[0], inside)
            elif len(inside) < self.plan.nodes or self.rng.random() < 0.3:
                if len(inside) < 6:
                    self._newcomers += 1
                    self._arrive(Member(f"n{self._newcomers}", 1, f"sim:{self._newcomers}"))
            else:
                self._remove_member(node, self.rng.choice(sorted(inside - {leader.member.id})))
        except MembershipRejected:
            self.counts["rejected"] += 1

    def _arrive(self, member: Member) -> None:
        machine = self.places[member.id] = Machine(member, founder=False)
        self.start(machine)

    def _admit(self, node: RaftNode, machine: Machine, inside: set[str]) -> None:
        former = f"{machine.member.node}.{machine.member.incarnation - 1}"
        if former in inside:
            changed = members.without_member(node.members(), machine.member.node, node.me.node)
        else:
            changed = members.with_member(node.members(), machine.member)
        with self._on(self.places[node.me.id]):
            node.change_members(changed)
        self.counts["changes"] += 1

    def _remove_member(self, node: RaftNode, name: str) -> None:
        machine = self.places[name]
        if self.rng.random() < 0.5:
            with self._on(self.places[node.me.id]):
                node.change_members(members.without_member(node.members(), machine.member.node, node.me.node))
            self.counts["changes"] += 1
            self._retire_when_removed(machine)
        elif all(one.running is not None for one in self.places.values() if not one.retired):
            self._kill(machine, power=False)  # The disk is lost, too.
            machine.retired = True
            member = machine.member
            self._arrive(Member(member.node, member.incarnation + 1, member.address))
            self.counts["wiped"] += 1

    def _retire_when_removed(self, machine: Machine) -> None:
        """Stop a removed node once its removal is committed; until then it belongs to the cluster."""

        def poll() -> None:
            leader = self._leader()
            if leader is not None and leader.running is not None:
                node = leader.running.node
                out = machine.member.id not in {member.id for member in node.members()}
                if out and node.journal.config_index <= node.commit:
                    self._kill(machine, power=False)
                    machine.retired = True
                    return
                if not out and node.journal.config_index <= node.commit:
                    return
            self._at(self.now + 0.2, poll)

        self._at(self.now + 0.2, poll)


@contextmanager
def clock(now: Callable[[], float]) -> Any:
    """Make PySyncObj use this clock."""
    original = pysyncobj.syncobj.monotonicTime
    pysyncobj.syncobj.monotonicTime = now
    try:
        yield
    finally:
        pysyncobj.syncobj.monotonicTime = original
