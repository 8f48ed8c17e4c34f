"""Starts the server's child processes and exchanges messages with them.

The child has one end of a socket pair, which carries messages in both directions, each prefixed with its length. Only
Python's socket objects own the descriptors. Do not hand them to uvloop: it closes the descriptor of a pipe twice, and
in between another thread may have opened a file with the same number.

`asyncio.create_subprocess_exec` must not be used either: uvloop runs Python code in the forked child before it executes
the command. If another thread holds a lock of SQLite at that moment, the child hangs, and the server waits for it
forever.
"""

from __future__ import annotations

import selectors
import socket
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, suppress

from ..common.errors import TooLarge
from ..platforms import system

#: Requested size in bytes of the socket's buffer in each direction.
BUFFER_BYTES = 4 << 20
#: Bytes written at once.
WRITE_BYTES = 1 << 20
#: Bytes read at once. `recv` allocates this much first, and from 128 KiB on glibc maps new memory for it each time.
READ_BYTES = 120 << 10
#: Maximum bytes of a message. The largest value of SQLite (64 MiB) fits in as base64.
MAX_MESSAGE_BYTES = 128 << 20
_LENGTH = 4


def frame_message(message: bytes) -> bytes:
    """Prefix a message with its length. Raises TooLarge."""
    _check(len(message), MAX_MESSAGE_BYTES)
    return len(message).to_bytes(_LENGTH, "big") + message


def split_messages(buffer: bytearray, max_bytes: int = MAX_MESSAGE_BYTES) -> Iterator[bytes]:
    """Remove and yield the complete messages at the start of a buffer. Raises TooLarge as soon as a length exceeds
    `max_bytes`."""
    start = 0
    try:
        while len(buffer) - start >= _LENGTH:
            size = int.from_bytes(buffer[start : start + _LENGTH], "big")
            _check(size, max_bytes)
            end = start + _LENGTH + size
            if len(buffer) < end:
                return
            message = bytes(memoryview(buffer)[start + _LENGTH : end])
            start = end
            yield message
    finally:
        del buffer[:start]


def _check(size: int, max_bytes: int) -> None:
    if size > max_bytes:
        raise TooLarge("a message between processes", size, max_bytes)


class SocketWriter:
    """Writes to a non-blocking socket from any thread. Data that the socket does not accept waits for `flush`.

    `waker` then gets a byte, to wake the thread that calls `flush`.
    """

    def __init__(self, sock: socket.socket, waker: socket.socket | None = None) -> None:
        self._sock = sock
        self._waker = waker
        self._lock = threading.Lock()
        self._buffer = bytearray()

    @property
    def waiting(self) -> int:
        return len(self._buffer)

    def send(self, data: bytes) -> bool:
        """Send data; True if all of it was sent. Raises OSError if either end is closed."""
        with self._lock:
            if not self._buffer:
                sent = self._try_send(data)
                if sent == len(data):
                    return True
                data = data[sent:]
            self._buffer += data
            if self._waker is not None:
                with suppress(BlockingIOError):  # it has not read the previous ones
                    self._waker.send(b"w")
            return False

    def flush(self) -> bool:
        """Send waiting data; True if none is left."""
        with self._lock:
            while self._buffer:
                sent = self._try_send(bytes(self._buffer[:WRITE_BYTES]))
                if not sent:
                    return False
                del self._buffer[:sent]
            return True

    def close(self) -> None:
        """Close the sockets, but not while another thread sends: its data could reach a newly opened file."""
        with self._lock:
            self._sock.close()
            if self._waker is not None:
                self._waker.close()

    def _try_send(self, data: bytes) -> int:
        try:
            return self._sock.send(data)
        except (BlockingIOError, InterruptedError):
            return 0


class ChildProcess:
    """A process that runs `main(*arguments)` of a module. Thread-safe, except `read`."""

    def __init__(
        self, module: str, *arguments: str, env: Mapping[str, str] | None = None, new_session: bool = True
    ) -> None:
        """Start the process, which takes some milliseconds. With `new_session`, `kill` also ends its own children.
        Raises OSError."""
        with ExitStack() as on_failure:
            self._socket, child_end = map(on_failure.enter_context, system.socket_pair())
            self._wake, waker = map(on_failure.enter_context, system.socket_pair())
            for end in (self._socket, child_end):
                with suppress(OSError):  # Linux reduces a size above its limit, but macOS rejects it
                    end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, BUFFER_BYTES)
            # With `-m`, the module would be `__main__`, and the server could not unpickle its classes.
            code = f"import sys; from {module} import main; main(*sys.argv[1:])"
            self._process = system.start_child(("-c", code, *arguments), child_end, env, new_session=new_session)
            on_failure.pop_all()
        child_end.close()
        for end in (self._socket, self._wake, waker):
            end.setblocking(False)
        self._writer = SocketWriter(self._socket, waker)
        self._new_session = new_session
        self._ended = False
        self._lock = threading.Lock()

    @property
    def pid(self) -> int:
        return self._process.pid

    def send(self, message: bytes) -> None:
        """Send a framed message without waiting. It is lost if the process has ended; then `read` returns."""
        with suppress(OSError):
            self._writer.send(message)

    def read(self, receive: Callable[[bytes], None], max_bytes: int = MAX_MESSAGE_BYTES) -> int:
        """Pass each message from the process to `receive` until the process ends. Returns its exit status.

        Kills the process if `receive` fails, or if a message is longer than `max_bytes`: raises TooLarge.
        """
        received = bytearray()
        try:
            with selectors.DefaultSelector() as selector:
                selector.register(self._wake, selectors.EVENT_READ)
                selector.register(self._socket, selectors.EVENT_READ)
                while self._transfer(selector, received):
                    for message in split_messages(received, max_bytes):
                        receive(message)
        finally:
            self.kill()
            self._writer.close()
            self._wake.close()
            with self._lock:
                self._ended = True
            status = self._process.wait()
        return status

    def kill(self) -> None:
        """Kill the process immediately. It notices by itself if the server ends."""
        with self._lock:
            if not self._ended:  # otherwise its id may belong to another process now
                system.kill(self._process, new_session=self._new_session)

    def _transfer(self, selector: selectors.BaseSelector, received: bytearray) -> bool:
        """Wait for the socket, then write and read what it allows. False if the other end is closed."""
        ready = {key.fileobj for key, _ in selector.select()}
        writes = 0
        with suppress(OSError):  # if the process has ended, its last messages can still be read
            writes = 0 if self._writer.flush() else selectors.EVENT_WRITE
        selector.modify(self._socket, selectors.EVENT_READ | writes)
        try:
            if self._wake in ready:
                self._wake.recv(READ_BYTES)
            if self._socket in ready:
                data = self._socket.recv(READ_BYTES)
                received += data
                return bool(data)
        except BlockingIOError:
            return True
        except OSError:
            return False
        return True
