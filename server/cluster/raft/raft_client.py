"""Starts the Raft process and implements the port to it.

Methods can be called from any thread. One thread, the port's own, reads from the Raft process and calls the owner.
"""

from __future__ import annotations

import logging
import os
import threading
from collections.abc import Iterator
from concurrent.futures import Future, InvalidStateError
from contextlib import suppress
from typing import Any

import msgpack
import msgspec

from ...common.errors import MutationOutcomeUnknown, ShareliteError, TooLarge, Unavailable
from ...processes.child_process import ChildProcess
from ..raft_port import (
    RECORD_LIMIT,
    Member,
    MembershipRejected,
    Proposal,
    RaftListener,
    RaftNotLeader,
    RaftRole,
    Status,
)
from .process_pipe import PipeMessage, Setup, pack_message

logger = logging.getLogger(__name__)

#: Maximum bytes proposed and not yet answered.
MAX_IN_FLIGHT_BYTES = 64 << 20
#: Bytes processed by the owner between two confirmations to the Raft process.
CONFIRM_BYTES = 1 << 20
#: Seconds for the Raft process to stop before it is killed. It may hang, for example on a disk that does not answer.
STOP_SECONDS = 10.0


class RaftClient:
    """A Port (raft_port.py) backed by a separate Raft process."""

    def __init__(self, setup: Setup) -> None:
        """Does not start the process."""
        self._setup = setup
        self._lock = threading.Lock()
        self._calls = 0
        self._proposals = 0
        self._proposed: dict[int, tuple[Future[Proposal], int]] = {}
        self._appended: dict[int, tuple[int, Future[Proposal], int]] = {}
        self._requests: dict[int, Future[Any]] = {}
        self._in_flight = 0
        self._processed = 0
        self._waiting: list[tuple[int, bytes]] = []
        self._is_sending = False
        self._role: RaftRole | None = None
        self._stopping = False
        self._has_ended = False
        self._failure = ""
        self._process: ChildProcess | None = None
        self._thread: threading.Thread | None = None

    @property
    def role(self) -> RaftRole:
        return self._role or RaftRole(False, 0, None)

    @property
    def pid(self) -> int | None:
        """Process id of the Raft process."""
        return self._process.pid if self._process is not None else None

    def start(self, owner: RaftListener) -> None:
        self._owner = owner
        # The Raft process shares the session, and so its part of the processor, with the server.
        module = f"{__package__}.raft_process"
        self._process = ChildProcess(module, str(os.getpid()), new_session=False)
        self._send(PipeMessage.SETUP, self._setup.pack())
        self._thread = threading.Thread(target=self._serve, name="raft", daemon=True)
        self._thread.start()

    def propose(self, payload: bytes) -> Future[Proposal]:
        if len(payload) > RECORD_LIMIT:
            raise TooLarge("a record", len(payload), RECORD_LIMIT)
        future: Future[Proposal] = Future()
        with self._lock:
            if self._has_ended:
                return _resolve(future, "not_leader")
            if self._in_flight > MAX_IN_FLIGHT_BYTES:
                raise Unavailable(f"{self._in_flight:,} bytes are waiting to be replicated")
            self._proposals += 1
            self._in_flight += len(payload)
            self._proposed[self._proposals] = (future, len(payload))
            self._waiting.append((self._proposals, payload))
            if self._is_sending:
                return future
            self._is_sending = True
        while True:  # also for callers that arrive meanwhile, which gives few messages and keeps the order
            with self._lock:
                waiting = self._waiting
                self._waiting = []
                self._is_sending = bool(waiting)
            if not waiting:
                return future
            self._send(PipeMessage.PROPOSE, waiting[0][0], [payload for _, payload in waiting])

    def read_barrier(self, strict: bool) -> Future[int]:
        return self._request(PipeMessage.BARRIER, strict)

    def trim(self, upto: int, manifest: bytes) -> None:
        if len(manifest) > RECORD_LIMIT:
            raise TooLarge("a manifest", len(manifest), RECORD_LIMIT)
        self._send(PipeMessage.TRIM, upto, manifest)

    def status(self) -> Future[Status]:
        return self._request(PipeMessage.STATUS)

    def add(self, member: Member) -> Future[None]:
        return self._request(PipeMessage.ADD, member.node, member.incarnation, member.address)

    def remove(self, node: str) -> Future[None]:
        return self._request(PipeMessage.REMOVE, node)

    def transfer(self, node: str | None = None) -> Future[None]:
        return self._request(PipeMessage.TRANSFER, node)

    def stop(self) -> None:
        if self._thread is None or self._process is None:
            return
        self._stopping = True
        self._send(PipeMessage.STOP)
        if threading.current_thread() is not self._thread:
            self._thread.join(STOP_SECONDS)
            self._process.kill()
            self._thread.join()

    # Requests to the Raft process

    def _request(self, kind: PipeMessage, *message: Any) -> Future[Any]:
        future: Future[Any] = Future()
        with self._lock:
            if self._has_ended:
                future.set_exception(Unavailable(f"the Raft process has ended: {self._failure or 'stopped'}"))
                return future
            self._calls += 1
            call = self._calls
            self._requests[call] = future
        self._send(kind, call, *message)
        return future

    def _send(self, *message: Any) -> None:
        assert self._process is not None
        self._process.send(pack_message(*message))

    # Events from the Raft process, on the port's thread

    def _serve(self) -> None:
        assert self._process is not None
        try:
            status = self._process.read(self._receive)
            why = "" if self._stopping else self._failure or f"the Raft process exited with status {status}"
        except Exception as problem:  # any error raised by the owner ends the port
            logger.exception("processing a record of the Raft log failed")
            why = f"processing a record of the Raft log failed: {problem!r}"
        with self._lock:
            self._has_ended = True
            self._failure = why
            proposed = list(self._proposed.values())
            self._proposed = {}
            requests = list(self._requests.values())
            self._requests = {}
        for future, _ in proposed:
            _resolve(future, "unknown")
        self._abandon_appended()
        for answer in requests:
            with suppress(InvalidStateError):
                answer.set_exception(MutationOutcomeUnknown())
        if why:
            self._owner.on_failure(why)

    def _receive(self, message: bytes) -> None:
        match msgpack.unpackb(message):
            case [PipeMessage.RECORDS, records, _, size]:
                for index, term, payload in records:
                    self._owner.on_record(index, term, payload)
                    if index in self._appended:
                        with self._lock:
                            appended_term, future, length = self._appended.pop(index)
                            self._in_flight -= length
                        _resolve(future, "committed" if appended_term == term else "unknown")
                self._confirm(size)
            case [PipeMessage.APPENDED, calls, index, term]:
                with self._lock:
                    for position, call in enumerate(_expand_calls(calls), index):
                        self._appended[position] = (term, *self._proposed.pop(call))
            case [PipeMessage.NOT_LED, calls]:
                with self._lock:
                    rejected = [self._proposed.pop(call) for call in _expand_calls(calls)]
                    self._in_flight -= sum(size for _, size in rejected)
                for future, _ in rejected:
                    _resolve(future, "not_leader")
            case [PipeMessage.MANIFEST, index, term, manifest]:
                self._owner.on_manifest(index, term, manifest)
                self._confirm(len(manifest))
            case [PipeMessage.ROLE, leader, term, leader_node]:
                if not leader:
                    self._abandon_appended()
                if (role := RaftRole(leader, term, leader_node)) != self._role:
                    self._role = role
                    self._owner.on_role(role)
            case [PipeMessage.ANSWER, call, answer]:
                with self._lock:
                    request = self._requests.pop(call)
                with suppress(InvalidStateError):
                    request.set_result(msgspec.msgpack.decode(answer, type=Status) if type(answer) is bytes else answer)
            case [PipeMessage.REJECTION, call, code, text]:
                problems: dict[str, ShareliteError] = {
                    RaftNotLeader.code: RaftNotLeader(text or None),
                    MembershipRejected.code: MembershipRejected(text),
                }
                with self._lock:
                    request = self._requests.pop(call)
                with suppress(InvalidStateError):
                    request.set_exception(problems.get(code, MutationOutcomeUnknown()))
            case [PipeMessage.LOG, level, name, text]:
                logging.getLogger(name).log(level, "%s", text)
            case [PipeMessage.PING]:
                self._send(PipeMessage.AWAKE)
            case [PipeMessage.FAILURE, why]:
                self._failure = why

    def _confirm(self, size: int) -> None:
        self._processed += size
        if self._processed >= CONFIRM_BYTES:
            self._send(PipeMessage.TAKEN, self._processed)
            self._processed = 0

    def _abandon_appended(self) -> None:
        """End proposals that were appended but not delivered; their outcome is unknown."""
        with self._lock:
            lost = list(self._appended.values())
            self._appended = {}
            self._in_flight -= sum(size for _, _, size in lost)
        for _, future, _ in lost:
            _resolve(future, "unknown")


def _resolve(future: Future[Proposal], result: Proposal) -> Future[Proposal]:
    with suppress(InvalidStateError):
        future.set_result(result)
    return future


def _expand_calls(calls: list[tuple[int, int]]) -> Iterator[int]:
    """Expand (first, count) pairs into call numbers."""
    return (first + index for first, count in calls for index in range(count))
