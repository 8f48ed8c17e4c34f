"""SQL over a websocket, for database drivers. Message formats: docs/protocol.md.

Requests are processed one after another. Each connection has at most one transaction, which is rolled back when the
connection ends.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import ExitStack, aclosing, suppress
from typing import Any, Literal, assert_never, get_args

import msgspec
from msgspec import Raw, Struct
from msgspec.structs import asdict
from starlette.websockets import WebSocket, WebSocketDisconnect

from ...access.auth import ANONYMOUS_IDENTITY, rate_limit_key
from ...common.counters import decrement
from ...common.errors import BadRequest, RateLimited, ShareliteError, Unauthenticated, Unavailable
from ...common.json_values import decoded_size
from ...config import Settings
from ...processes.budget import Reservation
from ...processes.request_threads import UsingThreads, offload
from ...project.sql.project_sql import ResponseEnd, StatementRejected
from ...service.fair_share import FairShare
from ...service.permissions import ProjectAction
from ...service.project_access import ProjectAccess
from ...service.services import Services
from ...service.sql_access import SqlSession
from ...sql import sql_requests
from ...sql.transaction_lease import LeaseTerms
from ...sync.sessions.session_actions import close_code
from .live_connection import try_send_of

logger = logging.getLogger(__name__)
#: Requests that are received while another one is processed.
MAX_QUEUED_REQUESTS = 16
#: Longer requests are decoded in a thread, because they would block the event loop. In characters, including the
#: prepared statements that they may use.
LARGE_CHARACTERS = 64 << 10
#: Limits of the prepared statements of a connection: their number, and the characters of all texts together.
MAX_PREPARED = 1000
MAX_PREPARED_TEXT = 4 << 20
SHUTTING_DOWN = "the server is shutting down"
#: The messages that may follow `hello`.
RequestType = Literal["sql", "prepare", "finalize", "begin", "commit", "rollback", "auth", "ping"]
REQUEST_TYPES: tuple[RequestType, ...] = get_args(RequestType)


class _SqlMessage(Struct):
    """Members of all messages, and those of the short ones."""

    type: str
    n: int = 0
    protocol: int = 0
    token: str | None = None
    mode: sql_requests.Mode = "deferred"
    id: Any = None
    tag: str | None = None
    sql: str = ""
    prepared: int = 0
    transaction: str | None = None
    #: The newest version that the client has seen on any node.
    version: int = 0


_decode = msgspec.json.Decoder(_SqlMessage).decode
#: The members of a JSON object, whose values stay encoded.
_members = msgspec.json.Decoder(dict[str, Raw]).decode


class SqlSockets:
    """All SQL websockets of a server."""

    def __init__(self, services: Services, settings: Settings) -> None:
        self.services = services
        self.settings = settings
        #: By project.
        self._open: dict[str, set[SqlConnection]] = {}
        #: The number of connections of each client, see `rate_limit_key`.
        self._clients: dict[str, int] = {}

    async def serve(self, websocket: WebSocket) -> None:
        """Handle one websocket from handshake to close."""
        await websocket.accept()
        project = websocket.path_params["project"]
        sql_socket = SqlConnection(self, websocket, project)
        self._open.setdefault(project, set()).add(sql_socket)
        try:
            await sql_socket.run()
        finally:
            self._open[project].discard(sql_socket)
            if not self._open[project]:
                del self._open[project]

    def disconnect(self, project: str, problem: ShareliteError) -> None:
        """Disconnect all clients of a project that was deleted or cannot be served."""
        for sql_socket in self._open.get(project, ()):
            sql_socket.disconnect(problem)

    def update_rights(self, project: str) -> None:
        """Disconnect the clients of a project that have lost access."""
        for sql_socket in self._open.get(project, ()):
            sql_socket.update_rights()

    def enter(self, client: str) -> None:
        """Count a connection. Raises RateLimited if the client has too many."""
        if self._clients.get(client, 0) >= self.settings.limits.sockets_per_user:
            raise RateLimited("sockets", 30.0)
        self._clients[client] = self._clients.get(client, 0) + 1

    def leave(self, client: str) -> None:
        decrement(self._clients, client)

    async def stop(self) -> None:
        """Roll back open transactions and close all connections."""
        leaving = [sql_socket.leave() for sql_sockets in self._open.values() for sql_socket in sql_sockets]
        await asyncio.gather(*leaving, return_exceptions=True)


class SqlConnection:
    """One SQL websocket."""

    def __init__(self, sql_sockets: SqlSockets, websocket: WebSocket, project: str) -> None:
        self._sql_sockets = sql_sockets
        self._websocket = websocket
        self._try_send = try_send_of(websocket)
        self._id = project
        self._messages: asyncio.Queue[tuple[str | None, int]] = asyncio.Queue(MAX_QUEUED_REQUESTS)
        #: Whose limit the connection counts towards, once it is counted.
        self._client: str | None = None
        #: Counts the connection towards the quota of its workspace.
        self._counted = ExitStack()
        #: Set when the client has been admitted.
        self._session: SqlSession | None = None
        self._prepared: dict[int, str] = {}
        self._last_prepared_id = 0
        self._lease_terms = asdict(LeaseTerms.writing(sql_sockets.settings.limits))
        self._disconnect_reason: ShareliteError | None = None
        address = rate_limit_key(ANONYMOUS_IDENTITY, websocket)
        self._share = FairShare.of_stranger(sql_sockets.services.catalog, address)
        #: For the messages that wait or are processed, prepared statements, and the last message that was sent.
        self._memory = Reservation(self._share.memory, address)
        self._processing_bytes = self._sent_bytes = 0

    async def run(self) -> None:
        tasks = [asyncio.create_task(self._receive()), asyncio.create_task(self._process_messages())]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
            self._memory.release()
            self._counted.close()
            if self._session is not None:
                await self._session.close("its connection was closed")
            if self._client is not None:
                self._sql_sockets.leave(self._client)

    async def leave(self) -> None:
        """Close the connection because the server shuts down."""
        if self._session is not None:
            await self._session.abort(SHUTTING_DOWN)
        await self._close(1012, "restart")

    def update_rights(self) -> None:
        try:
            if self._session is not None:
                self._session.check()
        except ShareliteError as problem:
            self.disconnect(problem)

    def disconnect(self, problem: ShareliteError) -> None:
        """Send a goodbye message after the current response."""
        if self._session is not None:
            self._disconnect_reason = problem
            with suppress(asyncio.QueueFull):  # the queue has messages, so the worker wakes anyway
                self._messages.put_nowait((None, 0))

    async def _receive(self) -> None:
        """Receive ahead of the worker, so that a disconnect interrupts the running statement."""
        while True:
            message = await self._websocket.receive()
            if message["type"] == "websocket.disconnect":
                return
            text = message.get("text")
            await self._share.pace_message(len(text or ""))
            size = decoded_size(text or "")
            if not await self._reserve(size):
                return
            await self._messages.put((text, size))

    async def _reserve(self, size: int) -> bool:
        """Reserve memory, or close the connection. An error message could not say whether a write has taken effect."""
        try:
            self._memory.add(size)
        except Unavailable as problem:
            await self._close(close_code(problem.code), problem.code)
            return False
        return True

    async def _process_messages(self) -> None:
        try:
            session = await self._handshake()
            with UsingThreads(self._share.threads):
                while True:
                    await self._handle_message(session, await self._next_request(session))
        except ShareliteError as problem:
            with suppress(WebSocketDisconnect, RuntimeError, TimeoutError):
                await self._send_message("goodbye", code=problem.code, message=str(problem))
                await self._websocket.close(close_code(problem.code), problem.code)
        except (WebSocketDisconnect, RuntimeError, TimeoutError):
            return  # disconnected, or the client does not read
        except Exception:
            logger.exception("SQL connection failed", extra={"project": self._id})
            await self._close(1011, "internal")

    async def _next_request(self, session: SqlSession) -> str:
        """Raises Unauthenticated if the token or link expires first (SPEC P8)."""
        try:
            async with asyncio.timeout(session.identity.remaining_seconds):
                return await self._next_message()
        except TimeoutError:
            raise Unauthenticated from None

    async def _next_message(self) -> str:
        self._memory.release(self._processing_bytes)
        text, self._processing_bytes = await self._messages.get()
        if self._disconnect_reason is not None:
            raise self._disconnect_reason.with_traceback(None)
        if text is None:
            raise BadRequest("send messages as text, not as bytes")
        return text

    async def _handshake(self) -> SqlSession:
        seconds = self._sql_sockets.settings.limits.hello_seconds
        try:
            async with asyncio.timeout(seconds):
                hello = _parse_message(await self._next_message())
        except TimeoutError:
            raise BadRequest(f"no `hello` message within {seconds:g} s") from None
        if hello.type != "hello" or hello.protocol != 1:
            raise BadRequest('start with the message {"type": "hello", "protocol": 1, ...}')
        services = self._sql_sockets.services
        identity = await services.authorizer.identify(hello.token, self._websocket)
        client = rate_limit_key(identity, self._websocket)
        self._sql_sockets.enter(client)
        self._client = client
        access = await ProjectAccess.find(services, identity, self._id, ProjectAction.QUERY)
        self._counted.enter_context(access.connection())
        self._share = access.share
        self._memory.transfer(access.memory, client)
        self._session = session = SqlSession(access)
        role = session.check().role.name
        version, epoch = await session.open()
        limits = {**self._lease_terms, "message": self._sql_sockets.settings.limits.frame}
        await self._send_message(
            "welcome", protocol=1, project=self._id, workspace=access.record.workspace, name=access.record.name,
            version=version, epoch=epoch, user=identity.user, role=role, limits=limits,
        )  # fmt: skip
        return session

    async def _handle_message(self, session: SqlSession, text: str) -> None:
        message = _parse_message(text)
        session.check()
        try:
            match _request_type(message):
                case "sql":
                    await self._sql(session, message.n, text)
                case "prepare":
                    await self._prepare(session, message)
                case "finalize":
                    self._memory.release(len(self._prepared.pop(message.prepared, "")))
                    await self._send_message("answer", n=message.n)
                case "begin":
                    begun = await session.begin(message.mode, message.version)
                    await self._send_message(
                        "answer", n=message.n, transaction=begun.id, version=begun.version, **self._lease_terms
                    )
                case "commit":
                    id = sql_requests.mutation_id(message.id)
                    outcome = await session.commit(message.transaction, id, sql_requests.valid_tag(message.tag))
                    changed = outcome.kind == "committed"
                    await self._send_message("answer", n=message.n, version=outcome.version, changed=changed)
                case "rollback":
                    await session.rollback()
                    await self._send_message("answer", n=message.n)
                case "auth":
                    session.renew(await self._sql_sockets.services.authorizer.identify(message.token, self._websocket))
                    await self._send_message("answer", n=message.n)
                case "ping":
                    await self._send_message("pong", n=message.n)
                case other:
                    assert_never(other)
        except ShareliteError as problem:
            more: dict[str, Any] = {}
            if isinstance(problem, StatementRejected):
                more["version"] = problem.version
            if session.transaction is not None:
                more["transaction"] = "open" if session.transaction.ended is None else "gone"
            error = {"code": problem.code, "message": str(problem), "errors": problem.errors}
            await self._send_message("error", n=message.n, error=error, **more)

    async def _sql(self, session: SqlSession, n: int, text: str) -> None:
        """Send rows as they arrive, then the answer."""
        if len(text) + self._prepared_characters > LARGE_CHARACTERS:
            request = await offload(sql_requests.decode, text, self._prepared)
        else:
            request = sql_requests.decode(text, self._prepared)
        async with aclosing(session.run(request)) as pieces:
            async for piece in pieces:
                if isinstance(piece, ResponseEnd):
                    await self._send_message("answer", n=n, **_members(piece.json))
                else:
                    await self._send_message("rows", n=n, **_members(piece))

    @property
    def _prepared_characters(self) -> int:
        return sum(map(len, self._prepared.values()))

    async def _prepare(self, session: SqlSession, message: _SqlMessage) -> None:
        size = self._prepared_characters + len(message.sql)
        if len(self._prepared) >= MAX_PREPARED or size > MAX_PREPARED_TEXT:
            raise RateLimited("prepared statements", 1.0, "release some with `finalize`")
        more: dict[str, Any] = {"columns": [], "types": [], "parameters": 0, "names": None, "reads": False}
        if (description := await session.describe(message.sql, message.version)) is not None:
            more = description._asdict()
        self._memory.add(len(message.sql))
        self._last_prepared_id += 1
        self._prepared[self._last_prepared_id] = message.sql
        await self._send_message("answer", n=message.n, prepared=self._last_prepared_id, **more)

    async def _send_message(self, type: str, **members: Any) -> None:
        """Raises TimeoutError if the client does not read."""
        encoded = msgspec.json.encode({"type": type, **members})
        if not await self._reserve(len(encoded)):
            raise WebSocketDisconnect
        text = encoded.decode()
        if len(text) > LARGE_CHARACTERS or not self._try_send(text):  # it caches the last messages
            async with asyncio.timeout(self._sql_sockets.settings.limits.slow_seconds):
                await self._websocket.send({"type": "websocket.send", "text": text})
        self._memory.release(self._sent_bytes)  # `send` has waited for the previous message, but not for this one
        self._sent_bytes = len(encoded)

    async def _close(self, code: int, reason: str) -> None:
        with suppress(WebSocketDisconnect, RuntimeError):
            await self._websocket.close(code, reason)


def _request_type(message: _SqlMessage) -> RequestType:
    """Raises BadRequest."""
    for known in REQUEST_TYPES:
        if message.type == known:
            return known
    raise BadRequest(f"unknown message type {message.type[:40]!r}")


def _parse_message(text: str) -> _SqlMessage:
    try:
        return _decode(text)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as problem:
        raise BadRequest(f"invalid message: {problem}") from None
