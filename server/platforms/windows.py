"""Windows 10 and later. `unix.py` has the same functions, and describes them."""

from __future__ import annotations

import asyncio
import ctypes
import logging
import msvcrt
import os
import signal
import socket
import subprocess
import sys
import time
import zlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from ctypes import wintypes
from pathlib import Path
from types import FrameType
from typing import Any, NoReturn

from . import windows_service as service

assert sys.platform == "win32"

logger = logging.getLogger(__name__)
#: Bytes copied per call.
PIECE = 1 << 20
#: Whether file names such as `a:b` and `nul` are invalid.
HAS_RESERVED_NAMES = True
#: Byte of a file that `try_lock` locks. Locked bytes cannot be read by other processes, so it lies behind the content.
LOCK_OFFSET = 1 << 30
#: An empty file beside the paths of `using` and `replacing`. Each name locks one of its bytes.
LOCKS = ".locks"
LOCKFILE_EXCLUSIVE_LOCK = 2
GENERIC_READ = 0x80000000
GENERIC_WRITE = 0x40000000
FILE_SHARE_ALL = 7
OPEN_EXISTING = 3
OPEN_ALWAYS = 4
FILE_FLAG_BACKUP_SEMANTICS = 0x02000000
ERROR_LOCK_VIOLATION = 33
ERROR_HANDLE_EOF = 38
ERROR_NOT_ENOUGH_QUOTA = 1816
#: The lowest NTSTATUS with the severity "error", such as STATUS_QUOTA_EXCEEDED or STATUS_ACCESS_VIOLATION.
NTSTATUS_ERROR = 0xC0000000
#: ERROR_UNEXP_NET_ERR, ERROR_NETNAME_DELETED, ERROR_CONNECTION_ABORTED, WSAECONNABORTED, WSAECONNRESET, WSAENOTCONN.
CLIENT_GONE = (59, 64, 1236, 10053, 10054, 10057)
BELOW_NORMAL_PRIORITY_CLASS = 0x4000
JOB_OBJECT_EXTENDED_LIMIT_INFORMATION = 9
JOB_OBJECT_LIMIT_PROCESS_TIME = 0x2
JOB_OBJECT_LIMIT_PROCESS_MEMORY = 0x100
JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE = 0x2000


class Overlapped(ctypes.Structure):
    """OVERLAPPED: the offset of a read or write."""

    _fields_ = [
        ("internal", ctypes.c_size_t), ("internal_high", ctypes.c_size_t),
        ("offset", ctypes.c_uint64), ("event", wintypes.HANDLE),
    ]  # fmt: skip


class JobLimits(ctypes.Structure):
    """JOBOBJECT_EXTENDED_LIMIT_INFORMATION."""

    _fields_ = [
        ("process_time", ctypes.c_int64), ("job_time", ctypes.c_int64), ("flags", wintypes.DWORD),
        ("working_set", ctypes.c_size_t * 2), ("processes", wintypes.DWORD), ("affinity", ctypes.c_size_t),
        ("priority", wintypes.DWORD), ("scheduling", wintypes.DWORD), ("io", ctypes.c_uint64 * 6),
        ("process_memory", ctypes.c_size_t), ("job_memory", ctypes.c_size_t), ("peaks", ctypes.c_size_t * 2),
    ]  # fmt: skip


_kernel = ctypes.WinDLL("kernel32", use_last_error=True)
for _name in ("CreateFileW", "CreateJobObjectW", "GetCurrentProcess"):
    getattr(_kernel, _name).restype = wintypes.HANDLE
_kernel.CreateFileW.argtypes = (
    wintypes.LPCWSTR, wintypes.DWORD, wintypes.DWORD, wintypes.LPVOID, wintypes.DWORD, wintypes.DWORD, wintypes.HANDLE,
)  # fmt: skip
for _name in ("ReadFile", "WriteFile"):
    getattr(_kernel, _name).argtypes = (
        wintypes.HANDLE, wintypes.LPVOID, wintypes.DWORD, wintypes.LPDWORD, ctypes.POINTER(Overlapped)
    )  # fmt: skip
_kernel.LockFile.argtypes = (wintypes.HANDLE, *(wintypes.DWORD,) * 4)
_kernel.LockFileEx.argtypes = (wintypes.HANDLE, *(wintypes.DWORD,) * 4, ctypes.POINTER(Overlapped))
_kernel.UnlockFile.argtypes = _kernel.LockFile.argtypes
for _name in ("FlushFileBuffers", "CloseHandle"):
    getattr(_kernel, _name).argtypes = (wintypes.HANDLE,)
_kernel.SetPriorityClass.argtypes = (wintypes.HANDLE, wintypes.DWORD)
_kernel.AssignProcessToJobObject.argtypes = (wintypes.HANDLE, wintypes.HANDLE)
_kernel.SetInformationJobObject.argtypes = (wintypes.HANDLE, ctypes.c_int, wintypes.LPVOID, wintypes.DWORD)


def _last_error(path: str | Path | None = None) -> OSError:
    """The exception for the last error of this thread."""
    code = ctypes.get_last_error()
    return OSError(0, ctypes.FormatError(code), None if path is None else str(path), code)


def _create(path: str | Path, access: int, how: int, flags: int = 0) -> int:
    """Open a file or folder that others may rename or delete meanwhile. Returns a handle of Windows."""
    handle = _kernel.CreateFileW(str(path), access, FILE_SHARE_ALL, None, how, flags, None)
    if handle == wintypes.HANDLE(-1).value:
        raise _last_error(path)
    return int(handle)


# Files. A handle is a file descriptor of the C library.


def open_file(path: str | Path, *, write: bool = False) -> int:
    access, how = (GENERIC_READ | GENERIC_WRITE, OPEN_ALWAYS) if write else (GENERIC_READ, OPEN_EXISTING)
    return msvcrt.open_osfhandle(_create(path, access, how), os.O_BINARY | os.O_NOINHERIT)


def read_at(handle: int, size: int, offset: int) -> bytes:
    buffer = ctypes.create_string_buffer(size)
    done = wintypes.DWORD()
    at = Overlapped(offset=offset)
    if not _kernel.ReadFile(msvcrt.get_osfhandle(handle), buffer, size, ctypes.byref(done), ctypes.byref(at)):
        if ctypes.get_last_error() != ERROR_HANDLE_EOF:
            raise _last_error()
    return ctypes.string_at(buffer, done.value)


def write_at(handle: int, data: bytes | memoryview, offset: int) -> int:
    content = bytes(data)
    done = wintypes.DWORD()
    at = Overlapped(offset=offset)
    if not _kernel.WriteFile(msvcrt.get_osfhandle(handle), content, len(content), ctypes.byref(done), ctypes.byref(at)):
        raise _last_error()
    return done.value


def read_cached(handle: int, size: int, offset: int) -> bytes | None:
    return None


def try_lock(handle: int) -> bool:
    if _kernel.LockFile(msvcrt.get_osfhandle(handle), LOCK_OFFSET, 0, 1, 0):
        return True
    if ctypes.get_last_error() != ERROR_LOCK_VIOLATION:
        raise _last_error()
    return False


def using(path: str | Path) -> AbstractContextManager[None]:
    return _locked(path, 0)


def replacing(path: str | Path) -> AbstractContextManager[None]:
    return _locked(path, LOCKFILE_EXCLUSIVE_LOCK)


@contextmanager
def _locked(path: str | Path, flags: int) -> Iterator[None]:
    """Unlike a rename with POSIX semantics, this also works for SQLite's files, for folders and on network shares."""
    folder, name = os.path.split(path)
    handle = None
    byte = zlib.crc32(name.encode())
    with suppress(FileNotFoundError, PermissionError):  # a missing or read-only folder, in which nothing is replaced
        handle = _create(os.path.join(folder, LOCKS), GENERIC_READ, OPEN_ALWAYS)
    with ExitStack() as stack:
        if handle is not None:
            stack.callback(_kernel.CloseHandle, handle)
            if not _kernel.LockFileEx(handle, flags, 0, 1, 0, ctypes.byref(Overlapped(offset=byte))):
                raise _last_error(path)
            stack.callback(_kernel.UnlockFile, handle, byte, 0, 1, 0)
        yield


def sync(handle: int) -> None:
    if not _kernel.FlushFileBuffers(msvcrt.get_osfhandle(handle)):
        raise _last_error()


def sync_folder(path: Path) -> None:
    handle = _create(path, GENERIC_READ | GENERIC_WRITE, OPEN_EXISTING, FILE_FLAG_BACKUP_SEMANTICS)
    try:
        if not _kernel.FlushFileBuffers(handle):
            raise _last_error(path)
    finally:
        _kernel.CloseHandle(handle)


def start_writeback(handle: int, *, wait: bool = False) -> None: ...


def append(source: int, target: int) -> None:
    copied = 0
    while piece := read_at(source, PIECE, copied):
        copied += os.write(target, piece)


# This process


def lower_priority() -> None:
    if not _kernel.SetPriorityClass(_kernel.GetCurrentProcess(), BELOW_NORMAL_PRIORITY_CLASS):
        raise _last_error()


def limit_memory_arenas() -> None: ...


def release_memory() -> None: ...


def allow_open_files(limit: int) -> None: ...


def open_file_limit() -> int:
    return sys.maxsize


def limit_resources(
    seconds: int | None, *, memory: int | None = None, file_size: int | None = None, files: int | None = None
) -> None:
    """Windows has no limits for the size of files and the number of open ones. Children end with this process."""
    limits = JobLimits(flags=JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE)
    if seconds is not None:
        limits.flags |= JOB_OBJECT_LIMIT_PROCESS_TIME
        limits.process_time = seconds * 10_000_000
    if memory is not None:
        limits.flags |= JOB_OBJECT_LIMIT_PROCESS_MEMORY
        limits.process_memory = memory
    job = _kernel.CreateJobObjectW(None, None)
    if not (
        job
        and _kernel.SetInformationJobObject(
            job, JOB_OBJECT_EXTENDED_LIMIT_INFORMATION, ctypes.byref(limits), ctypes.sizeof(limits)
        )
        and _kernel.AssignProcessToJobObject(job, _kernel.GetCurrentProcess())
    ):
        raise _last_error()


now = time.monotonic


def has_screen() -> bool:
    return True


windows_service = service.running


# Child processes


def socket_pair() -> tuple[socket.socket, socket.socket]:
    """A TCP connection. Without TCP_NODELAY, a message could wait for the confirmation of the previous one."""
    ends = socket.socketpair()
    for end in ends:
        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return ends


def start_child(
    arguments: Sequence[str], end: socket.socket, env: Mapping[str, str] | None, *, new_session: bool
) -> subprocess.Popen[bytes]:
    """A socket can only be shared with a known process. In a virtual environment, `sys.executable` starts the
    interpreter as another process, so it is started directly, as `multiprocessing` does."""
    process = subprocess.Popen(
        (sys._base_executable, *arguments),  # type: ignore[attr-defined]
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        env={**(os.environ if env is None else env), "__PYVENV_LAUNCHER__": sys.executable},
        creationflags=subprocess.CREATE_NO_WINDOW,
    )
    assert process.stdin is not None
    with process.stdin as pipe:
        pipe.write(end.share(process.pid))
    return process


def kill(process: subprocess.Popen[bytes], *, new_session: bool) -> None:
    """Its own children end with it if it has called `limit_resources`."""
    process.kill()


def was_killed(status: int) -> bool:
    return status == ERROR_NOT_ENOUGH_QUOTA or status >= NTSTATUS_ERROR


def inherited_socket() -> socket.socket:
    return socket.fromshare(sys.stdin.buffer.read())


def exit_with_children() -> NoReturn:
    os._exit(0)


def after_fork(call: Callable[[], None]) -> None: ...


START_METHOD = "spawn"


# The event loop and sockets


class _Proactor(asyncio.IocpProactor):
    """asyncio closes a listening socket if a client resets its connection before it is accepted (CPython issue 93821).
    This accepts the next connection instead."""

    def accept(self, listener: socket.socket) -> asyncio.Future[Any]:
        return asyncio.ensure_future(self._accept(listener))

    async def _accept(self, listener: socket.socket) -> Any:
        while True:
            try:
                return await super().accept(listener)
            except OSError as problem:
                if listener.fileno() == -1:
                    raise
                if problem.winerror not in CLIENT_GONE:  # out of resources, for example
                    logger.warning("cannot accept a connection, retrying in a second: %s", problem)
                    await asyncio.sleep(1)


def _log_error(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """asyncio would log a traceback for each client that resets its connection. On Unix it logs nothing."""
    if getattr(context.get("exception"), "winerror", None) not in CLIENT_GONE:
        loop.default_exception_handler(context)


def new_event_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.ProactorEventLoop(_Proactor())
    loop.set_exception_handler(_log_error)
    return loop


@contextmanager
def stop_signals(stop: Callable[[int], None]) -> Iterator[None]:
    """Ctrl-C, and Ctrl-Break or the end of the console."""
    loop = asyncio.get_running_loop()

    def handle_signal(number: int, _: FrameType | None) -> None:
        loop.call_soon_threadsafe(stop, number)

    before = {number: signal.signal(number, handle_signal) for number in (signal.SIGINT, signal.SIGBREAK)}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def ignore_stop_signals() -> None:
    for number in (signal.SIGINT, signal.SIGBREAK):
        signal.signal(number, signal.SIG_IGN)


def set_address_reuse(sock: socket.socket) -> None:
    """With SO_REUSEADDR, another process could take the address from a listening socket."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_EXCLUSIVEADDRUSE, 1)
