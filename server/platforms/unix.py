"""Linux, macOS and other Unix systems. `windows.py` has the same functions."""

from __future__ import annotations

import asyncio
import ctypes
import errno
import fcntl
import os
import resource
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import NoReturn

assert sys.platform != "win32"

#: Bytes copied per call.
PIECE = 1 << 20
#: Whether file names such as `a:b` and `nul` are invalid.
HAS_RESERVED_NAMES = False
#: Errors that mean that two files cannot share blocks. The data is then copied through memory.
NOT_SHARED = frozenset({errno.EXDEV, errno.ENOSYS, errno.EOPNOTSUPP, errno.EINVAL, errno.EPERM})
#: Flags of sync_file_range(2): wait for writes in progress; start writing the rest without waiting.
WAIT = 1
WRITE = 2
#: macOS may reject a higher limit of open files, even below the hard limit (setrlimit(2)). Its default is 256.
MACOS_OPEN_MAX = 10_240
#: Parameter of mallopt(3).
M_ARENA_MAX = -8
#: With this niceness, a process gets about a tenth of a busy processor, and all of an idle one.
NICE = 10
#: Linux may first divide the processor between sessions and apply niceness only within each (sched(7), "The autogroup
#: feature"). Without this setting, a process with its own session would get as much as the whole server.
AUTOGROUP = Path("/proc/self/autogroup")

# Files. A handle is a file descriptor.


def open_file(path: str | Path, *, write: bool = False) -> int:
    """Open a file that others may rename or delete meanwhile. With `write`, it is created if it does not exist."""
    return os.open(path, os.O_RDWR | os.O_CREAT if write else os.O_RDONLY, 0o600)


#: Read up to `size` bytes at an offset: `read_at(handle, size, offset)`.
read_at = os.pread
#: Write at an offset: `write_at(handle, data, offset)`. Returns the number of bytes written.
write_at = os.pwrite


def read_cached(handle: int, size: int, offset: int) -> bytes | None:
    """Read without waiting for the disk. Returns None if not all of the data is in the page cache, or if the system
    cannot tell, as on macOS."""
    buffer = bytearray(size)
    try:
        found = os.preadv(handle, [buffer], offset, os.RWF_NOWAIT)
    except (OSError, AttributeError):
        return None
    return bytes(buffer) if found == size else None


def try_lock(handle: int) -> bool:
    """Lock a file for this process, until the handle is closed or the process dies. False if another process has it."""
    try:
        fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def using(path: str | Path) -> AbstractContextManager[None]:
    """Have a file, or files in a folder, open during the block. `replacing` of the same path waits, in any process."""
    return nullcontext()


def replacing(path: str | Path) -> AbstractContextManager[None]:
    """Replace, move or delete a file or folder during the block. Windows cannot do that to open files, so there it
    waits for the blocks of `using` to end, and keeps new ones waiting. Do not nest it with a block of the same path."""
    return nullcontext()


def sync(handle: int) -> None:
    """Make a file's content and size durable. On macOS, fsync leaves data in the drive's cache."""
    if sys.platform == "darwin":
        try:
            fcntl.fcntl(handle, fcntl.F_FULLFSYNC)
        except OSError as problem:
            if problem.errno != errno.ENOTSUP:
                raise
            os.fsync(handle)  # a network share, such as the folder of a backup
    else:
        os.fdatasync(handle)


def sync_folder(path: Path) -> None:
    """Make file names in a folder durable."""
    handle = os.open(path, os.O_RDONLY)
    try:
        (sync if sys.platform == "darwin" else os.fsync)(handle)
    finally:
        os.close(handle)


def start_writeback(handle: int, *, wait: bool = False) -> None:
    """Ask the system to start writing cached data to the disk, so that a later sync takes less time. Linux only.

    With `wait`, first wait for the previous request: called repeatedly while a large file is written, this keeps the
    disk queue short, so that commits can sync in between. Nothing is durable before a sync, which also reports earlier
    write errors.
    """
    if _sync_file_range is not None:
        _sync_file_range(handle, 0, 0, WAIT | WRITE if wait else WRITE)


def append(source: int, target: int) -> None:
    """Append an open file to another at its current position. Raises OSError.

    On btrfs, XFS and similar file systems, block-aligned pieces take no additional space.
    """
    copied = 0
    while more := _share(source, target, copied) or os.write(target, os.pread(source, PIECE, copied)):
        copied += more


def _share(source: int, target: int, offset: int) -> int:
    """Copy by sharing blocks. Returns the number of bytes copied; 0 at the end of the file or if sharing is not
    possible."""
    if sys.platform != "linux" or not hasattr(os, "copy_file_range"):  # Python may be built for an older C library
        return 0
    try:
        return os.copy_file_range(source, target, PIECE, offset)
    except OSError as problem:
        if problem.errno not in NOT_SHARED:
            raise
        return 0


# This process


def lower_priority() -> None:
    """Let other processes go first. Call it when a process starts that works beside the server."""
    os.nice(NICE)
    if os.getsid(0) == os.getpid():
        with suppress(OSError):  # another system, or a kernel without autogroups
            AUTOGROUP.write_text(str(NICE), "utf-8")


def limit_memory_arenas() -> None:
    """Let threads share memory arenas. Call it before any thread starts.

    The GIL allows only one thread at a time anyway.
    """
    if _mallopt is not None:
        _mallopt(M_ARENA_MAX, 2)


def release_memory() -> None:
    """Return freed memory to the system. Takes a few milliseconds and does not hold the GIL.

    Only glibc needs it. After opening and closing 100 projects, 118 MiB remained without this, 18 MiB with it.
    """
    if _malloc_trim is not None:
        _malloc_trim(0)


def allow_open_files(limit: int) -> None:
    """Raise the limit of open files to this number, or as far as allowed. Raises OSError and ValueError."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    limit = limit if hard == resource.RLIM_INFINITY else min(hard, limit)
    if sys.platform == "darwin":
        limit = min(limit, MACOS_OPEN_MAX)
    if soft != resource.RLIM_INFINITY and soft < limit:
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))


def open_file_limit() -> int:
    """How many files and sockets this process may have open."""
    soft = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    return sys.maxsize if soft == resource.RLIM_INFINITY else soft


def limit_resources(
    seconds: int | None, *, memory: int | None = None, file_size: int | None = None, files: int | None = None
) -> None:
    """Limit this process for good: processor time, bytes of memory, bytes of each file it writes, and open files."""
    for what, value in (
        (resource.RLIMIT_CPU, seconds),
        # A new process of macOS has already reserved more addresses than any useful limit, so setting one fails.
        (resource.RLIMIT_AS, None if sys.platform == "darwin" else memory),
        (resource.RLIMIT_FSIZE, file_size),
        (resource.RLIMIT_NOFILE, files),
        (resource.RLIMIT_CORE, 0),
    ):
        if value is not None:
            hard = resource.getrlimit(what)[1]
            value = value if hard == resource.RLIM_INFINITY else min(value, hard)
            resource.setrlimit(what, (value, value))


def now() -> float:
    """Seconds of a clock that never goes back, and includes the time in which the machine sleeps."""
    return time.clock_gettime(_CLOCK)


def has_screen() -> bool:
    """Whether the user can see windows of this process."""
    return sys.platform == "darwin" or bool(os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY"))


def windows_service(log: Path) -> AbstractContextManager[None]:
    """See `windows_service.py`. Raises OSError."""
    raise OSError("this system is not Windows")


# Child processes

socket_pair = socket.socketpair


def start_child(
    arguments: Sequence[str], end: socket.socket, env: Mapping[str, str] | None, *, new_session: bool
) -> subprocess.Popen[bytes]:
    """Start a Python process that gets one end of a socket pair from `inherited_socket`. With `new_session`, `kill`
    ends its own children too. Raises OSError."""
    return subprocess.Popen(
        (sys.executable, *arguments),
        stdin=end.fileno(),
        stdout=subprocess.DEVNULL,
        env=env,
        start_new_session=new_session,
    )


def kill(process: subprocess.Popen[bytes], *, new_session: bool) -> None:
    """Kill a process that has not been waited for."""
    with suppress(ProcessLookupError, PermissionError):  # macOS: EPERM if it has ended already
        if new_session:
            os.killpg(process.pid, signal.SIGKILL)
        else:
            process.kill()


def was_killed(status: int) -> bool:
    """Whether an exit status says that the system ended the process: at a limit of `limit_resources`, or in a crash."""
    return status < 0


def inherited_socket() -> socket.socket:
    return socket.socket(fileno=sys.stdin.fileno())


def exit_with_children() -> NoReturn:
    """End this process immediately, with its own children if it has a session of its own."""
    if os.getsid(0) == os.getpid():
        os.killpg(0, signal.SIGKILL)
    os._exit(0)


def after_fork(call: Callable[[], None]) -> None:
    """Call a function in each process that this one forks."""
    os.register_at_fork(after_in_child=call)


#: How `multiprocessing` starts processes fastest. The system libraries of macOS can crash after a fork.
START_METHOD = "spawn" if sys.platform == "darwin" else "fork"


# The event loop and sockets


def new_event_loop() -> asyncio.AbstractEventLoop:
    import uvloop  # not needed by child processes and commands

    return uvloop.new_event_loop()


@contextmanager
def stop_signals(stop: Callable[[int], None]) -> Iterator[None]:
    """During the block, call `stop` on the running event loop when the process is told to end. Main thread only."""
    loop = asyncio.get_running_loop()
    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, stop, number)
    try:
        yield
    finally:
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.remove_signal_handler(number)


def ignore_stop_signals() -> None:
    """Ignore the signals that terminals and supervisors send to all processes. The server decides when to stop."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)


def set_address_reuse(sock: socket.socket) -> None:
    """Before `bind`: take the address from connections of an earlier process, but from no socket that listens."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)


# Functions of the C library that only some systems have


def _libc_function(name: str, *arguments: type[ctypes._SimpleCData[int]]) -> ctypes._NamedFuncPointer | None:
    function = getattr(ctypes.CDLL(None), name, None) if sys.platform == "linux" else None
    if function is not None:
        function.argtypes = arguments
    return function


_sync_file_range = _libc_function("sync_file_range", ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint)
_mallopt = _libc_function("mallopt", ctypes.c_int, ctypes.c_int)
_malloc_trim = _libc_function("malloc_trim", ctypes.c_size_t)
#: Linux stops CLOCK_MONOTONIC while the machine sleeps; macOS does not, but stops time.monotonic().
_CLOCK = time.CLOCK_BOOTTIME if sys.platform == "linux" else time.CLOCK_MONOTONIC
