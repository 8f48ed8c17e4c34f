"""One websocket: a receiving task, a sending task, and the session between them.

The sender has only a cursor into the changefeed, so a slow client does not delay others. A mutation needs no task of
its own. Neither does a message to a client that keeps up, if the ASGI server has the extension `TRY_SEND`.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from contextlib import AsyncExitStack, suppress
from functools import partial
from typing import TYPE_CHECKING

import msgspec
from msgspec import Raw
from starlette.websockets import WebSocket, WebSocketDisconnect

from ...access.auth import rate_limit_key
from ...common.errors import CursorGone, MutationOutcomeUnknown, PartlyHidden, ShareliteError
from ...common.model import Outcome
from ...processes.budget import Reservation
from ...service.download_access import DownloadAccess
from ...service.feed_access import FeedAccess
from ...service.permissions import ProjectAction
from ...service.project_access import ProjectAccess
from ...sync.sessions.client_session import ClientSession
from ...sync.sessions.session_actions import (
    AdmitMutation,
    Authenticate,
    CloseSession,
    Greeting,
    ReadLog,
    RefuseMutation,
    SessionRights,
    WakeSessions,
)
from ...sync.sessions.session_messages import Sender

if TYPE_CHECKING:
    from ...project.project import Project
    from .project_room import ProjectRoom
    from .websockets import WebSockets

logger = logging.getLogger(__name__)
#: An ASGI extension of our HTTP server. Its function `send(text)` sends a message at once and returns True, or does
#: nothing and returns False if ASGI's `send` would wait or fail.
TRY_SEND = "sharelite.websocket.try_send"


def try_send_of(websocket: WebSocket) -> Callable[[str], bool]:
    """The function of `TRY_SEND`. On other servers, it never sends."""
    extension = (websocket.scope.get("extensions") or {}).get(TRY_SEND)
    return extension["send"] if extension else lambda _: False


class CannotOpen(ShareliteError):
    message = "the server could not open the project; see its log"


class LiveConnection:
    """One websocket with its session."""

    def __init__(self, sockets: WebSockets, websocket: WebSocket, project: str) -> None:
        self._loop = asyncio.get_running_loop()
        self.session = ClientSession(sockets.settings.limits, self._loop.time())
        #: Set when the client has been admitted.
        self.user = self.counted_as = ""
        self.user_name: str | None = None
        #: Those of the last token and `hello` that the session has accepted.
        self._access: ProjectAccess | None = None
        self._only: str | None = None
        self.task: asyncio.Task[object] | None = None
        self._sockets = sockets
        self._websocket = websocket
        self._id = project
        self._project: Project | None = None
        #: Counts the connection and keeps the project open, from the greeting until the connection ends.
        self._stack = AsyncExitStack()
        self._room: ProjectRoom | None = None
        self._scope_memory: Reservation | None = None
        self._try_send = try_send_of(websocket)
        #: Pending while the sender is idle. Its result is an item that `flush` has taken and could not send.
        self._waiter: asyncio.Future[str | ReadLog | CloseSession | None] | None = None
        self._capacity: asyncio.Future[None] | None = None
        self._sending_since = 0.0
        self._dropped = False

    async def run(self) -> None:
        self.task = asyncio.current_task()
        sender = asyncio.create_task(self._send_all())
        sender.add_done_callback(self._on_sender_done)
        try:
            # In a separate task, so that a message wakes only this loop and not all middleware around it.
            await asyncio.create_task(self._receive_all())
        except asyncio.CancelledError:
            if not self._dropped:
                raise
        finally:
            self.session.mark_closed()
            sender.cancel()
            if self._room is not None:
                self._sockets.leave(self, self._room)
            self._release_memory()
            await self._stack.aclose()

    def wake(self) -> None:
        """Let the sender check for new messages."""
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)

    def flush(self) -> None:
        """Like `wake`, but send at once what needs no waiting. Waking a task for each client doubles the cost."""
        waiter = self._waiter
        try_send = self._try_send
        if waiter is None or waiter.done():
            return
        try:
            while type(item := self.session.take()) is str and try_send(item):
                pass
        except Exception as problem:  # it ends this connection, and the caller goes on to the others
            waiter.set_exception(problem)
            return
        self._resume_reading()
        if item is not None:
            waiter.set_result(item)

    def tick(self, now: float) -> None:
        if type(self.session.tick(now)) is WakeSessions:
            self._wake_all()
        if self.session.state == "closing" or self.session.is_behind:
            self.wake()
        if self._sending_since and now - self._sending_since > self._sockets.settings.limits.slow_seconds:
            self._sockets.metrics.sockets_closed.labels("slow").inc()
            self.drop()

    def drop(self) -> None:
        """Disconnect a client that does not read, without a goodbye message."""
        if self.task is not None and not self._dropped:
            self._dropped = True
            self.task.cancel()

    def update_rights(self) -> None:
        """Update the user's rights. The caller wakes the other clients, which may see a change of presence."""
        assert self._access is not None
        try:
            self.session.set_rights(self._current_rights(self._access, self.session.rights))
        except ShareliteError as problem:
            self.session.goodbye(problem)
        self._reserve_client_id()
        self.wake()

    def _current_rights(self, access: ProjectAccess, known: SessionRights | None = None) -> SessionRights:
        """Resets a feed whose selection is no longer valid."""
        assert self._project is not None
        rights, gone = FeedAccess(access).session_rights(self._project, self._only, known)
        if rights is not known:
            self._reserve_memory(access, rights)
        if gone is not None and self.session.is_live:
            self.session.reset(gone)
        return rights

    def _reserve_memory(self, access: ProjectAccess, rights: SessionRights) -> None:
        """Count the scope of the session, in place of its earlier one. Raises Unavailable."""
        self._release_memory()
        if rights.scope is not None:
            self._scope_memory = Reservation(access.memory, f"scoped sessions of {access.id}")
            self._scope_memory.add(rights.scope.memory_bytes)

    def _release_memory(self) -> None:
        if self._scope_memory is not None:
            self._scope_memory.release()

    def _reserve_client_id(self) -> None:
        """Apply the session's current rights to the reservation of its client id."""
        if self._room is not None:
            self._room.reserve(self.session, self.session.sender)

    def _wake_all(self) -> None:
        """Wake this client's sender, and those of the other clients."""
        self.wake()
        if self._room is not None:
            self._room.wake()

    async def _receive_all(self) -> None:
        websocket = self._websocket
        session = self.session
        time_ = self._loop.time
        while True:
            message = await websocket.receive()
            if message["type"] == "websocket.disconnect":
                return
            text = message.get("text")
            if text is None:
                session.receive_bytes()
                self.wake()
                continue
            if self._access is not None:
                await self._access.share.pace_message(len(text))
            action = session.receive(text, time_())
            if type(action) is AdmitMutation:
                self._admit(action)
            elif type(action) is RefuseMutation:
                await self._refuse(action)
            elif type(action) is Authenticate:
                await self._authenticate(action)
                self._wake_all()
            elif type(action) is WakeSessions:
                self._wake_all()
            else:
                self.wake()
            if session.is_full:
                self._capacity = self._loop.create_future()
                await self._capacity
                self._capacity = None

    def _admit(self, admit: AdmitMutation) -> None:
        assert self._project is not None
        try:
            future = self._project.submit(admit.mutation)
        except ShareliteError as problem:
            self._queue_answer(admit, problem)
        else:
            future.add_done_callback(partial(self._on_outcome, admit))

    async def _refuse(self, refuse: RefuseMutation) -> None:
        assert self._access is not None and self._project is not None
        answer: Outcome | ShareliteError
        try:
            answer = await FeedAccess(self._access).refuse(self._project, refuse.id)
        except ShareliteError as problem:
            answer = problem
        self.session.answer(refuse.id, refuse.seen, answer)
        self.wake()

    def _on_outcome(self, admit: AdmitMutation, future: asyncio.Future[Outcome]) -> None:
        problem = None if future.cancelled() else future.exception()
        if future.cancelled() or (problem is not None and not isinstance(problem, ShareliteError)):
            logger.error("mutation ended without an outcome", exc_info=problem, extra={"mutation": admit.id})
            problem = MutationOutcomeUnknown()
        self._queue_answer(admit, future.result() if problem is None else problem)

    def _queue_answer(self, admit: AdmitMutation, answer: Outcome | ShareliteError) -> None:
        self._sockets.count(admit, answer)
        if self.session.answer(admit.id, admit.seen, answer):
            self.wake()
        self._resume_reading()

    def _resume_reading(self) -> None:
        """Continue reading if the client has fewer unanswered pushes again."""
        if self._capacity is not None and not self._capacity.done() and not self.session.is_full:
            self._capacity.set_result(None)

    async def _authenticate(self, action: Authenticate) -> None:
        """Verify a token, then admit the client, extend its session or disconnect it."""
        services = self._sockets.services
        session = self.session
        try:
            identity = await services.authorizer.identify(action.token, self._websocket)
            access = await ProjectAccess.find(services, identity, self._id, ProjectAction.LISTEN)
            remaining = identity.remaining_seconds
            expires = None if remaining is None else self._loop.time() + remaining
            if action.after_hello:
                await self._greet(access, expires)
            else:
                session.renew(self._current_rights(access), expires)
                self._access = access
                self._reserve_client_id()
        except ShareliteError as problem:
            session.goodbye(problem)
        except Exception:
            logger.exception("opening the session failed", extra={"project": self._id})
            session.goodbye(CannotOpen())

    async def _greet(self, access: ProjectAccess, expires: float | None) -> None:
        if self._project is None:
            self._stack.enter_context(access.connection())
            self._project = await self._stack.enter_async_context(access.hold(ProjectAction.LISTEN))
        project = self._project
        identity = access.identity
        feed = FeedAccess(access)
        hello = self.session.hello
        cursor_gone = await feed.resume(project, hello.cursor or 0, hello.digest)
        snapshot = None
        with suppress(PartlyHidden):
            snapshot = await DownloadAccess(access).describe_newest(self._websocket.scope.get("root_path", ""))
        known, contract = await feed.prepare_scope(project, hello.selection) or (None, "")
        # Changes of the rights are sent only to clients in the room. From here on this client is one of them.
        rights, scope_gone = feed.admit(project, hello.selection, hello.loaded, hello.cursor, known)
        self._reserve_memory(access, rights)
        self._access = access
        self._only = hello.selection
        if self._room is None:
            sender = Sender(identity.user, rights.role.name, rights.can_edit, identity.name)
            self._room = self._sockets.enter(self, project, sender, rate_limit_key(identity, self._websocket))
        loads_whole = rights.scope is None and (hello.selection is None or scope_gone is None)
        self.session.greet(
            Greeting(
                project=project.id,
                epoch=project.epoch,
                contract=Raw(contract) if rights is known else self._room.contract(rights.scope),
                contract_hash=project.contract.hash,
                changefeed=project.feed,
                open_feed=partial(self._room.open_feed, self, rights),
                presence=self._room.presence,
                rights=rights,
                user_name=identity.name,
                expires=expires,
                snapshot=Raw(msgspec.json.encode(snapshot if loads_whole else None)),
                gone=scope_gone or cursor_gone,
                workspace=access.record.workspace,
            )
        )
        self._reserve_client_id()  # the rights may have changed since an earlier greeting
        self._room.wake()

    async def _send_all(self) -> None:
        """Send the session's messages as fast as the client reads them."""
        websocket = self._websocket
        take = self.session.take
        while True:
            item = take()
            self._resume_reading()
            if item is None:
                self._waiter = self._loop.create_future()
                item = await self._waiter
            if type(item) is str:
                await self._send(item)
            elif type(item) is ReadLog:
                await self._read_log(item.after)
            elif type(item) is CloseSession:
                self._sockets.metrics.sockets_closed.labels(item.reason).inc()
                await websocket.close(item.code, item.reason)
                return

    async def _send(self, text: str) -> None:
        """Raises WebSocketDisconnect, also if the underlying server has just started to close the connection."""
        self._sending_since = self._loop.time()
        try:
            await self._websocket.send({"type": "websocket.send", "text": text})
        except RuntimeError as closing:
            raise WebSocketDisconnect(1006) from closing
        self._sending_since = 0.0

    async def _read_log(self, after: int) -> None:
        assert self._project is not None
        try:
            commits = await self._project.commits(after, self._sockets.settings.limits.commits)
            self.session.receive_log(commits)
        except CursorGone as gone:
            self.session.reset(gone)
        except ShareliteError as problem:
            self.session.goodbye(problem)

    def _on_sender_done(self, sender: asyncio.Task[None]) -> None:
        """Close the connection when the sender ends. A disconnected client is expected; other errors are logged."""
        problem = None if sender.cancelled() else sender.exception()
        if problem is not None:
            if not isinstance(problem, WebSocketDisconnect):
                logger.error("sending failed", exc_info=problem, extra={"project": self._id})
            self.drop()
