"""Runs work in child processes: requests from the server (`WorkerProcess`), answers from the child (`serve`).

    to the child     (call, method, arguments)     (call, CONTINUE) after each PART     (call, CANCEL)
    to the server    (call, PART, value) ...       (call, RESULT, value)                (call, ERROR, exception)
                     (0, LOG, (level, logger, text))         (0, READY, None)  the child can take requests

Messages are pickled. The child exits when the server ends.
"""

from __future__ import annotations

import asyncio
import io
import logging
import pickle
import queue
import signal
import threading
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from enum import Enum
from itertools import count
from typing import Any, NoReturn

import apsw
from msgspec import Struct

from ..common.errors import ShareliteError, Unavailable
from ..platforms import system
from .child_process import MAX_MESSAGE_BYTES, READ_BYTES, ChildProcess, frame_message, split_messages

logger = logging.getLogger(__name__)

PART, RESULT, ERROR, LOG, READY = range(5)
CONTINUE, CANCEL = range(2)
#: Number of parts of one answer that may be in transit.
WINDOW = 4
#: Longest wait in seconds for a new process.
START_SECONDS = 60.0
#: Seconds between checks whether a blocking call was cancelled.
POLL_SECONDS = 0.1
#: Types that an answer may contain besides numbers, strings, bytes and collections. The child may read hostile files,
#: so its messages must not be able to call anything else.
DATA_TYPES = (Struct, Exception, tuple, Enum)

Deliver = Callable[[int, Any], None]


class ProcessEnded(Unavailable):
    """The process ended before it answered. `status`: its exit status. `cause`: why the server killed it, if it sent
    something invalid."""

    def __init__(self, status: int = 0, cause: str = "") -> None:
        super().__init__("the process that worked on this request ended" + (cause and f": {cause}"))
        self.status = status
        self.cause = cause

    @property
    def was_killed(self) -> bool:
        """Whether the system ended the process, usually at a resource limit."""
        return system.was_killed(self.status)


class Cancelled(ShareliteError):
    """The caller has cancelled the request."""

    code = "cancelled"

    def __str__(self) -> str:
        return "the request was cancelled"


class NoProgress(ShareliteError):
    """The process sent nothing for too long and was killed."""

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds

    def __str__(self) -> str:
        return f"the process did not respond for {self.seconds:g} s"


class WorkerProcess:
    """Starts a process with the first request, and again if it has ended. Thread-safe."""

    def __init__(
        self,
        module: str,
        *arguments: str,
        env: Mapping[str, str] | None = None,
        idle_seconds: float | None = None,
        cancel_seconds: float | None = None,
        max_message_bytes: int = MAX_MESSAGE_BYTES,
        on_stuck: Callable[..., None] = lambda *arguments: None,
    ) -> None:
        """The process is killed after `idle_seconds` without requests, if it works on a cancelled request for more than
        `cancel_seconds`, and if it sends a message longer than `max_message_bytes`. `on_stuck` is called with the
        arguments of such a cancelled request before the process is killed, on any thread."""
        self._command = (module, *arguments)
        self._env = env
        self._idle_seconds = idle_seconds
        self._cancel_seconds = cancel_seconds
        self._max_message_bytes = max_message_bytes
        self._on_stuck = on_stuck
        self._lock = threading.Lock()
        #: Held by the request that waits for a start; the others would each occupy a thread.
        self._starting = asyncio.Lock()
        self._current: _ProcessHandle | None = None
        self._closed = False

    @property
    def pid(self) -> int | None:
        """The id of the process, if it is running."""
        run = self._current
        return None if run is None or run.ended else run.process.pid

    @property
    def is_ready(self) -> bool:
        """Whether the process is running and can take requests."""
        run = self._current
        return run is not None and not run.ended and run.ready.is_set()

    @property
    def is_cancelling(self) -> bool:
        """Whether the process still works on a cancelled request. Requires `cancel_seconds`."""
        run = self._current
        return run is not None and not run.ended and run.is_cancelling

    def start(self) -> _ProcessHandle:
        """Start the process if it is not running, and wait until it can take requests. Raises ProcessEnded after
        `close`."""
        with self._lock:
            if self._closed:
                raise ProcessEnded
            if self._current is None or self._current.ended:
                process = ChildProcess(*self._command, env=self._env)
                limits = self._idle_seconds, self._cancel_seconds, self._max_message_bytes
                self._current = _ProcessHandle(process, *limits, self._on_stuck)
            run = self._current
        run.ready.wait(START_SECONDS)
        run.ready.set()  # now the limits of the requests apply
        return run

    async def start_async(self) -> _ProcessHandle:
        """Like `start`, without blocking the event loop."""
        async with self._starting:
            run = self._current
            if run is None or run.ended or not run.ready.is_set():
                run = await asyncio.to_thread(self.start)
            return run

    async def request(self, method: str, *arguments: Any) -> WorkerCall:
        """Send a request. Use the call in a `with` block."""
        return WorkerCall(await self.start_async(), method, arguments)

    async def ask(self, method: str, *arguments: Any, receive: Callable[[Any], Awaitable[None]] | None = None) -> Any:
        """Send a request and return its result. `receive` gets the parts that come before it.

        Raises the exceptions of the child, and ProcessEnded. Cancelling the task cancels the request.
        """
        with await self.request(method, *arguments) as call:
            async for part in call:
                if receive is not None:
                    await receive(part)
            return call.result

    def run(self, method: str, *arguments: Any, cancelled: threading.Event, progress_timeout: float) -> Any:
        """Like `ask`, but blocks the thread. Raises Cancelled, and NoProgress after `progress_timeout` seconds without
        a message."""
        run = self.start()
        answers: queue.SimpleQueue[tuple[int, Any]] = queue.SimpleQueue()
        number = run.request(lambda *answer: answers.put(answer), method, arguments)
        last_message_at = time.monotonic()
        try:
            while not cancelled.is_set():
                try:
                    kind, value = answers.get(timeout=POLL_SECONDS)
                except queue.Empty:
                    if time.monotonic() - last_message_at > progress_timeout:
                        run.kill()
                        raise NoProgress(progress_timeout) from None
                    continue
                if kind != PART:
                    return _result(kind, value)
                last_message_at = time.monotonic()
                run.acknowledge_part(number)
            raise Cancelled
        finally:
            run.finish(number)

    def close(self) -> None:
        """Kill the process without waiting for its work."""
        with self._lock:
            self._closed = True
            run = self._current
        if run is not None:
            run.kill()
            run.reader.join()


class WorkerCall:
    """A request in progress. Iterate over the parts of the answer, then read `result`. Event loop thread only."""

    result: Any

    def __init__(self, run: _ProcessHandle, method: str, arguments: tuple[Any, ...]) -> None:
        self._run = run
        self._loop = asyncio.get_running_loop()
        self._answers: asyncio.Queue[tuple[int, Any]] = asyncio.Queue()
        self._continues = False
        self._number = run.request(self._deliver, method, arguments)

    def __enter__(self) -> WorkerCall:
        return self

    def __exit__(self, *_: object) -> None:
        self._run.finish(self._number)

    def __aiter__(self) -> WorkerCall:
        return self

    async def __anext__(self) -> Any:
        if self._continues:
            self._run.acknowledge_part(self._number)
        kind, value = await self._answers.get()
        self._continues = kind == PART
        if self._continues:
            return value
        self.result = _result(kind, value)
        raise StopAsyncIteration

    def _deliver(self, kind: int, value: Any) -> None:
        with suppress(RuntimeError):  # the loop has been closed
            self._loop.call_soon_threadsafe(self._answers.put_nowait, (kind, value))


def _result(kind: int, value: Any) -> Any:
    if kind == ERROR:
        raise value
    return value


class _Pending(Struct):
    """A request without a result. `parts`: those in transit."""

    deliver: Deliver
    arguments: tuple[Any, ...]
    parts: int = 0


class _ProcessHandle:
    """One run of the process. Its thread reads the answers."""

    def __init__(
        self,
        process: ChildProcess,
        idle_seconds: float | None,
        cancel_seconds: float | None,
        max_message_bytes: int,
        on_stuck: Callable[..., None],
    ) -> None:
        self.process = process
        self.ended = False
        #: The arguments of ProcessEnded.
        self._exit = 0, ""
        self._idle_seconds = idle_seconds
        self._cancel_seconds = cancel_seconds
        self._max_message_bytes = max_message_bytes
        self._on_stuck = on_stuck
        self._lock = threading.Lock()
        #: Set when the process can take requests, or has ended.
        self.ready = threading.Event()
        self._numbers = count(1)
        self._calls: dict[int, _Pending] = {}
        #: Timers that kill the process, by the cancelled request that it works on, or 0 while it has no requests.
        self._timers: dict[int, threading.Timer] = {}
        self.reader = threading.Thread(target=self._read, name="child process", daemon=True)
        self.reader.start()

    @property
    def is_cancelling(self) -> bool:
        with self._lock:
            return any(self._timers)

    def request(self, deliver: Deliver, method: str, arguments: tuple[Any, ...]) -> int:
        """Send a request and return its number. Raises ProcessEnded, TooLarge."""
        number = next(self._numbers)
        message = _encode(number, method, arguments)
        with self._lock:
            if self.ended:
                raise ProcessEnded(*self._exit)
            self._stop_timer(0)
            self._calls[number] = _Pending(deliver, arguments)
        self.process.send(message)
        return number

    def acknowledge_part(self, number: int) -> None:
        """Let the process send the next part."""
        with self._lock:
            if (call := self._calls.get(number)) is not None:
                call.parts -= 1
        self.process.send(_encode(number, CONTINUE))

    def finish(self, number: int) -> None:
        """Cancel the request if it has no result yet."""
        with self._lock:
            if (call := self._calls.pop(number, None)) is None:
                return
            if self._cancel_seconds is not None:
                self._start_timer(number, self._cancel_seconds, call.arguments)
        self.process.send(_encode(number, CANCEL))

    def kill(self) -> None:
        self.ended = True  # requests from now on start a new process
        self.process.kill()

    def _read(self) -> None:
        try:
            self._exit = self.process.read(self._receive, self._max_message_bytes), ""
        except Exception as problem:
            logger.exception("invalid message from a child process")
            self._exit = 0, str(problem)
        with self._lock:
            self.ended = True
            calls = self._calls
            self._calls = {}
            for number in list(self._timers):
                self._stop_timer(number)
        self.ready.set()
        for call in calls.values():
            call.deliver(ERROR, ProcessEnded(*self._exit))

    def _receive(self, message: bytes) -> None:
        number, kind, value = _RestrictedUnpickler(io.BytesIO(message)).load()
        if kind == LOG:
            level, name, text = value
            logging.getLogger(name).log(level, "%s", text)
            return
        if kind == READY:
            self.ready.set()
            return
        with self._lock:
            if kind == PART:
                call = self._calls.get(number)
                if call is not None:
                    call.parts += 1
                    if call.parts > WINDOW:
                        raise ValueError(f"more than {WINDOW} parts of an answer in transit")
            else:
                call = self._calls.pop(number, None)
                self._stop_timer(number)
                if not self._calls and self._idle_seconds is not None:
                    self._start_timer(0, self._idle_seconds)
        if call is not None:
            call.deliver(kind, value)

    def _start_timer(self, number: int, seconds: float, arguments: tuple[Any, ...] = ()) -> None:
        self._stop_timer(number)
        timer = self._timers[number] = threading.Timer(seconds, self._expire, (number, arguments))
        timer.daemon = True
        timer.start()

    def _stop_timer(self, number: int) -> None:
        timer = self._timers.pop(number, None)
        if timer is not None:
            timer.cancel()

    def _expire(self, number: int, arguments: tuple[Any, ...]) -> None:
        with self._lock:
            if number in self._timers:
                if number:
                    self._on_stuck(*arguments)
                self.kill()


def _encode(*message: Any) -> bytes:
    """Raises TooLarge."""
    return frame_message(pickle.dumps(message, pickle.HIGHEST_PROTOCOL))


class _RestrictedUnpickler(pickle.Unpickler):
    """Reads a message from the child. It may contain data and exceptions, but calls no other functions."""

    def find_class(self, module: str, name: str) -> Any:
        found = super().find_class(module, name)
        if (module, name) == ("msgspec._core", "rebuild") or (
            isinstance(found, type) and issubclass(found, DATA_TYPES)
        ):
            return found
        raise pickle.UnpicklingError(f"an answer may not contain {module}.{name}")


class Request:
    """A request in the child process. Thread-safe."""

    def __init__(self, number: int, send: Callable[..., None]) -> None:
        self.number = number
        self._send = send
        self._window = threading.Semaphore(WINDOW)
        self._lock = threading.Lock()
        self.cancelled = False
        self._cancel: Callable[[], None] | None = None

    def send(self, part: Any) -> None:
        """Send a part of the answer. Waits if the server has not processed the previous ones. Raises Cancelled."""
        self.check()
        self._window.acquire()
        self.check()
        self._send(self.number, PART, part)

    def check(self) -> None:
        """Raises Cancelled if the server has cancelled the request."""
        if self.cancelled:
            raise Cancelled

    def on_cancel(self, cancel: Callable[[], None] | None) -> None:
        """Set the callback that interrupts the work; None once the work is done. Raises Cancelled."""
        with self._lock:
            self._cancel = cancel
            if cancel is not None:
                self.check()

    def control(self, message: int) -> None:
        """Process a CONTINUE or CANCEL message."""
        if message == CANCEL:
            with self._lock:
                self.cancelled = True
                if self._cancel is not None:
                    self._cancel()
        self._window.release()


def serve(service: object, concurrency: int | None = None) -> None:
    """Answer each request by calling the method of `service` with this name: `method(request, *arguments)`.

    Requests run in parallel, `concurrency` at most. The process exits when the server ends.
    """
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    _Server(service, concurrency).work()


class _Server:
    """Worker threads that take turns reading: one waits for the next request while the others work."""

    def __init__(self, service: object, concurrency: int | None) -> None:
        self._service = service
        self._socket = system.inherited_socket()
        self._received = bytearray()
        self._read_lock = threading.Lock()
        self._write_lock = threading.Lock()
        self._idle_lock = threading.Lock()
        self._slots = threading.Semaphore(concurrency or 1 << 30)
        self._requests: dict[int, Request] = {}
        self._idle = 0
        system.after_fork(self._forked)
        logging.getLogger().addHandler(_LogToServer(self.send))
        self.send(0, READY, None)

    def work(self) -> None:
        """Answer requests until the process ends. If a thread fails outside of a request, the process ends too, because
        the server would wait for its answers."""
        try:
            self._serve_forever()
        except BaseException:
            logger.exception("the process cannot continue")
            system.exit_with_children()

    def _serve_forever(self) -> NoReturn:
        while True:
            with self._idle_lock:
                self._idle += 1
            with self._read_lock:
                request, method, arguments = self._next()
            with self._idle_lock:
                self._idle -= 1
                if not self._idle:
                    threading.Thread(target=self.work, daemon=True).start()
            with self._slots:
                self._answer(request, method, arguments)

    def send(self, *message: Any) -> None:
        """Raises TooLarge."""
        self._send(_encode(*message))

    def _send(self, message: bytes) -> None:
        with self._write_lock:
            try:
                self._socket.sendall(message)
            except OSError:
                system.exit_with_children()

    def _next(self) -> tuple[Request, str, tuple[Any, ...]]:
        while True:
            number, what, *arguments = pickle.loads(self._read())
            if arguments:
                request = self._requests[number] = Request(number, self.send)
                return request, what, arguments[0]
            if (running := self._requests.get(number)) is not None:
                running.control(what)

    def _read(self) -> bytes:
        while (message := next(split_messages(self._received), None)) is None:
            try:
                data = self._socket.recv(READ_BYTES)
            except ConnectionResetError:  # Windows: the server was killed
                data = b""
            if not data:
                system.exit_with_children()
            self._received += data
        return message

    def _answer(self, request: Request, method: str, arguments: tuple[Any, ...]) -> None:
        try:
            request.check()
            result = getattr(self._service, method)(request, *arguments)
            answer = _encode(request.number, RESULT, result)
        except Exception as problem:
            if not isinstance(problem, ShareliteError | OSError | MemoryError | apsw.Error):
                logger.exception("%s failed", method)
            answer = _encode(request.number, ERROR, _sendable(problem))
        del self._requests[request.number]
        self._send(answer)

    def _forked(self) -> None:
        """Leave the socket to the parent, so that the server notices when that ends."""
        self._socket.close()
        logging.getLogger().handlers.clear()


class _LogToServer(logging.Handler):
    """Passes log records on, so that the server's log has one format."""

    def __init__(self, send: Callable[..., None]) -> None:
        super().__init__()
        self._send = send

    def emit(self, record: logging.LogRecord) -> None:
        self._send(0, LOG, (record.levelno, record.name, self.format(record)))


def _sendable(problem: Exception) -> Exception:
    """Replace an exception that cannot be pickled."""
    try:
        _RestrictedUnpickler(io.BytesIO(pickle.dumps(problem, pickle.HIGHEST_PROTOCOL))).load()
    except Exception:
        return ShareliteError(f"{type(problem).__name__}: {problem}")
    return problem
