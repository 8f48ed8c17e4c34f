"""SQL over a websocket, for database drivers. Message formats: SPEC Q.

Requests are processed one after another. Each connection has at most one transaction, which is rolled back when the
connection ends.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, aclosing, suppress
from typing import TYPE_CHECKING, Any, Literal, assert_never, get_args

import msgspec
from msgspec import Struct
from starlette.websockets import WebSocket, WebSocketDisconnect

from ...auth import ANONYMOUS_IDENTITY, LEEWAY_SECONDS, RANK, Authorizer, Identity, rate_limit_key
from ...budget import Reservation
from ...config import Settings
from ...errors import BadRequest, Forbidden, NotFound, RateLimited, ShareliteError, Unauthenticated, Unavailable
from ...json_values import decoded_size
from ...metrics import Metrics
from ...project import project_sql
from ...project.interactive_transactions import InteractiveTransaction, allowed_mode, resolve_lost_commit
from ...sql import sql_requests, statement_kind
from ...sql.transaction_lease import WRITING, LeaseExpired
from ...sync.session_actions import close_code
from .remote_transaction import LeaderClient, RemoteRejection, RemoteTransaction

if TYPE_CHECKING:
    from ...catalog.catalog import Catalog
    from ...project.project import Project
    from ...replication.cluster_node import ClusterNode

logger = logging.getLogger(__name__)
#: Requests that are received while another one is processed.
MAX_QUEUED_REQUESTS = 16
#: Longer requests (in characters) are decoded in a thread, because they would block the event loop.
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


class SqlSockets:
    """All SQL websockets of a server."""

    def __init__(
        self,
        catalog: Catalog,
        authorizer: Authorizer,
        settings: Settings,
        metrics: Metrics,
        node: ClusterNode | None = None,
    ) -> None:
        self.catalog = catalog
        self.authorizer = authorizer
        self.settings = settings
        self.metrics = metrics
        #: The cluster node; None for a standalone server.
        self.node = node
        self._open: set[SqlConnection] = set()
        #: The number of connections of each client, see `rate_limit_key`.
        self._clients: dict[str, int] = {}

    async def serve(self, websocket: WebSocket) -> None:
        """Handle one websocket from handshake to close."""
        await websocket.accept()
        sql_socket = SqlConnection(self, websocket, websocket.path_params["project"])
        self._open.add(sql_socket)
        try:
            await sql_socket.run()
        finally:
            self._open.discard(sql_socket)

    def disconnect(self, project: str, problem: ShareliteError) -> None:
        """Disconnect all clients of a project that was deleted or cannot be served."""
        for sql_socket in self._open:
            sql_socket.disconnect(project, problem)

    def enter(self, client: str) -> None:
        """Count a connection. Raises RateLimited if the client has too many."""
        if self._clients.get(client, 0) >= self.settings.limits.sockets_per_user:
            raise RateLimited("sockets", 30.0)
        self._clients[client] = self._clients.get(client, 0) + 1

    def leave(self, client: str) -> None:
        self._clients[client] -= 1
        if not self._clients[client]:
            del self._clients[client]

    async def stop(self) -> None:
        """Roll back open transactions and close all connections."""
        await asyncio.gather(*[sql_socket.leave() for sql_socket in list(self._open)], return_exceptions=True)


class SqlConnection:
    """One SQL websocket."""

    def __init__(self, sql_sockets: SqlSockets, websocket: WebSocket, project: str) -> None:
        self._sql_sockets = sql_sockets
        self._websocket = websocket
        self._id = project
        self._messages: asyncio.Queue[tuple[str | None, int]] = asyncio.Queue(MAX_QUEUED_REQUESTS)
        self._identity: Identity | None = None
        self._transaction: InteractiveTransaction | RemoteTransaction | None = None
        self._prepared: dict[int, str] = {}
        self._last_prepared_id = 0
        #: Keeps the project open until the connection ends or the project stops.
        self._stack = AsyncExitStack()
        self._opened: Project | None = None
        self._disconnect_reason: ShareliteError | None = None
        #: For the messages that wait or are processed, prepared statements, and the last message that was sent.
        self._memory = Reservation(sql_sockets.catalog.memory, rate_limit_key(ANONYMOUS_IDENTITY, websocket))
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
            await self._abandon("its connection was closed")
            if self._identity is not None:
                self._sql_sockets.leave(rate_limit_key(self._identity, self._websocket))
            await self._stack.aclose()

    async def leave(self) -> None:
        """Close the connection because the server shuts down."""
        await self._abandon(SHUTTING_DOWN)
        await self._close(1012, "restart")

    def disconnect(self, project: str, problem: ShareliteError) -> None:
        """Send a goodbye message after the current response."""
        if self._opened is not None and self._opened.id == project:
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
            await self._handshake()
            while True:
                await self._handle_message(await self._next_message())
        except ShareliteError as problem:
            with suppress(WebSocketDisconnect, RuntimeError, TimeoutError):
                await self._send_message("goodbye", code=problem.code, message=str(problem))
                await self._websocket.close(close_code(problem.code), problem.code)
        except (WebSocketDisconnect, RuntimeError, TimeoutError):
            return  # disconnected, or the client does not read
        except Exception:
            logger.exception("SQL connection failed", extra={"project": self._id})
            await self._close(1011, "internal")

    async def _next_message(self) -> str:
        self._memory.release(self._processing_bytes)
        text, self._processing_bytes = await self._messages.get()
        if self._disconnect_reason is not None:
            raise self._disconnect_reason.with_traceback(None)
        if text is None:
            raise BadRequest("send messages as text, not as bytes")
        return text

    async def _handshake(self) -> None:
        seconds = self._sql_sockets.settings.limits.hello_seconds
        try:
            async with asyncio.timeout(seconds):
                hello = _parse_message(await self._next_message())
        except TimeoutError:
            raise BadRequest(f"no `hello` message within {seconds:g} s") from None
        if hello.type != "hello" or hello.protocol != 1:
            raise BadRequest('start with the message {"type": "hello", "protocol": 1, ...}')
        identity = await self._sql_sockets.authorizer.identify(hello.token, self._websocket)
        self._sql_sockets.enter(rate_limit_key(identity, self._websocket))
        self._identity = identity
        self._memory.transfer(rate_limit_key(identity, self._websocket))
        with suppress(NotFound):  # _require_role raises the proper error
            await self._sql_sockets.catalog.find(self._id)
        role = self._require_role("reader")
        project = await self._project()
        limits = {"idle": WRITING.idle, "total": WRITING.total, "message": self._sql_sockets.settings.limits.frame}
        await self._send_message(
            "welcome", protocol=1, project=self._id, name=self._sql_sockets.catalog.projects.get(self._id).name,
            version=project.version, epoch=project.epoch, user=identity.user, role=role, limits=limits,
        )  # fmt: skip

    def _require_role(self, needed: Any) -> str:
        """The current role. It is checked for every request, because tokens expire and projects are renamed or deleted.
        Raises an error if access is denied."""
        assert self._identity is not None
        if self._identity.expires is not None and time.time() > self._identity.expires + LEEWAY_SECONDS:
            raise Unauthenticated
        try:
            record = self._sql_sockets.catalog.projects.get(self._id)
        except NotFound:
            raise Unauthenticated if self._identity.anonymous else NotFound("project", self._id) from None
        role = self._sql_sockets.authorizer.require_project_role(self._identity, record, "reader")
        if RANK[role] < RANK[needed]:
            raise Forbidden(needed, role)
        return role

    async def _project(self) -> Project:
        if self._opened is None or self._opened.ended is not None:
            await self._stack.aclose()
            self._opened = None
            self._opened = await self._stack.enter_async_context(self._sql_sockets.catalog.hold(self._id))
        return self._opened

    async def _handle_message(self, text: str) -> None:
        message = _parse_message(text)
        self._require_role("reader")
        try:
            match _request_type(message):
                case "sql":
                    await self._sql(message, text)
                case "prepare":
                    await self._prepare(message)
                case "finalize":
                    self._memory.release(len(self._prepared.pop(message.prepared, "")))
                    await self._send_message("answer", n=message.n)
                case "begin":
                    await self._begin(message)
                case "commit":
                    await self._commit(message)
                case "rollback":
                    await self._rollback()
                    await self._send_message("answer", n=message.n)
                case "auth":
                    await self._renew(message.token)
                    await self._send_message("answer", n=message.n)
                case "ping":
                    await self._send_message("pong", n=message.n)
                case other:
                    assert_never(other)
        except RemoteRejection as rejection:
            await self._send_message("error", n=message.n, **rejection.response)
        except ShareliteError as problem:
            more: dict[str, Any] = {}
            if isinstance(problem, project_sql.StatementRejected):
                more["version"] = problem.version
            if self._transaction is not None:
                more["transaction"] = "open" if self._transaction.ended is None else "gone"
            error = {"code": problem.code, "message": str(problem), "errors": problem.errors}
            await self._send_message("error", n=message.n, error=error, **more)

    async def _sql(self, message: _SqlMessage, text: str) -> None:
        if len(text) > LARGE_CHARACTERS:
            request = await asyncio.to_thread(sql_requests.decode, text, self._prepared)
        else:
            request = sql_requests.decode(text, self._prepared)
        if request.writes:
            self._require_role("owner" if request.has_ddl else "editor")
        transaction = self._transaction
        leader = self._leader()
        assert self._identity is not None
        if isinstance(transaction, RemoteTransaction):
            request.check_in_transaction()
            body = await transaction.run(self._identity, sql_requests.inline_prepared(text, self._prepared))
            await self._send_answer(message.n, body)
            return
        if transaction is not None:
            request.check_in_transaction()
            pieces = project_sql.stream(await self._project(), lambda spool: transaction.run(request, spool.put))
            await self._send_stream(message.n, pieces)
            return
        project = await self._project()
        if request.reads and request.id is None:
            project_sql.check(request)
            await project_sql.wait_for_consistency(project, request)
            await self._send_stream(message.n, project_sql.stream_results(project, request))
            return
        if request.has_ddl and leader is not None:
            body = await leader.define(self._identity, sql_requests.inline_prepared(text, self._prepared))
        else:
            body = await project_sql.run(project, request, self._identity.user)
        await self._send_answer(message.n, body)

    def _leader(self) -> LeaderClient | None:
        """The leader of the cluster; None if this node can handle the request itself."""
        node = self._sql_sockets.node
        return None if node is None or node.cluster.leading else LeaderClient(node, self._id)

    async def _send_answer(self, n: int, body: bytes) -> None:
        await self._send_text(b'{"type":"answer","n":%d,%b' % (n, body[1:]))

    async def _send_stream(self, n: int, pieces: AsyncGenerator[bytes]) -> None:
        """Send rows as they arrive, then the final response."""
        async with aclosing(pieces):
            async for piece in pieces:
                if piece.startswith(b"{"):
                    await self._send_answer(n, piece)
                else:
                    await self._send_text(b'{"type":"rows","n":%d,%b}' % (n, piece))

    async def _prepare(self, message: _SqlMessage) -> None:
        size = sum(map(len, self._prepared.values())) + len(message.sql)
        if len(self._prepared) >= MAX_PREPARED or size > MAX_PREPARED_TEXT:
            raise RateLimited("prepared statements", 1.0, "release some with `finalize`")
        more: dict[str, Any] = {"columns": [], "types": [], "parameters": 0, "names": None, "reads": False}
        if statement_kind.kind(message.sql) in ("read", "write"):
            project = await self._project()
            await project_sql.wait_for_version(project, message.version)
            more = (await project_sql.describe(project, message.sql))._asdict()
        self._memory.add(len(message.sql))
        self._last_prepared_id += 1
        self._prepared[self._last_prepared_id] = message.sql
        await self._send_message("answer", n=message.n, prepared=self._last_prepared_id, **more)

    async def _begin(self, message: _SqlMessage) -> None:
        if self._transaction is not None:
            raise BadRequest("a transaction is already open; commit it or roll it back")
        mode = allowed_mode(message.mode, self._require_role("editor" if message.mode == "immediate" else "reader"))
        assert self._identity is not None
        if mode != "read_only" and (leader := self._leader()) is not None:
            self._transaction, body = await RemoteTransaction.begin(leader, self._identity, mode)
            await self._send_answer(message.n, body)
            return
        project = await self._project()
        await project_sql.wait_for_version(project, message.version)
        begun = await InteractiveTransaction.begin(project, self._identity.user, mode)
        self._transaction = begun
        limits = {"idle": WRITING.idle, "total": WRITING.total}
        await self._send_message("answer", n=message.n, transaction=begun.id, version=begun.version, **limits)

    async def _commit(self, message: _SqlMessage) -> None:
        """Commit the open transaction, or return the outcome of a lost one by its id."""
        assert self._identity is not None
        id = sql_requests.mutation_id(message.id)
        tag = sql_requests.valid_tag(message.tag)
        transaction = self._transaction
        leader = self._leader()
        if id is not None or (isinstance(transaction, InteractiveTransaction) and transaction.writing):
            try:
                self._require_role("editor")
            except ShareliteError:
                await self._rollback()  # the client considers the transaction finished in any case
                raise
        self._transaction = None
        if isinstance(transaction, RemoteTransaction):
            await self._send_answer(message.n, await transaction.commit(self._identity, message.id, tag))
            return
        name = message.transaction if transaction is None else transaction.id
        try:
            if transaction is None:
                raise LeaseExpired("this connection has no open transaction")
            outcome = await transaction.commit(id, tag)
        except LeaseExpired as expired:
            if id is None or name is None:
                raise
            if leader is not None:
                await self._send_answer(message.n, await leader.commit(self._identity, name, message.id, tag))
                return
            why = () if transaction is None else (expired.why,)
            outcome = await resolve_lost_commit(await self._project(), self._identity.user, id, name, *why)
        await self._send_message("answer", n=message.n, version=outcome.version, changed=outcome.kind == "committed")

    async def _rollback(self) -> None:
        transaction = self._transaction
        self._transaction = None
        if isinstance(transaction, RemoteTransaction):
            assert self._identity is not None
            await transaction.rollback(self._identity)
        elif transaction is not None:
            await transaction.rollback()

    async def _abandon(self, why: str) -> None:
        """End the open transaction, interrupting a running statement."""
        if isinstance(self._transaction, InteractiveTransaction):
            await self._transaction.abort(why)
        else:
            await self._rollback()

    async def _renew(self, token: str | None) -> None:
        assert self._identity is not None
        identity = await self._sql_sockets.authorizer.identify(token, self._websocket)
        if identity.user != self._identity.user:
            raise BadRequest("the new token belongs to another user; open a new connection for it")
        self._identity = identity

    async def _send_message(self, type: str, **members: Any) -> None:
        await self._send_text(msgspec.json.encode({"type": type, **members}))

    async def _send_text(self, text: bytes) -> None:
        """Raises TimeoutError if the client does not read."""
        if not await self._reserve(len(text)):
            raise WebSocketDisconnect
        async with asyncio.timeout(self._sql_sockets.settings.limits.slow_seconds):
            await self._websocket.send({"type": "websocket.send", "text": text.decode()})
        self._memory.release(self._sent_bytes)  # `send` has waited for the previous message, but not for this one
        self._sent_bytes = len(text)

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
