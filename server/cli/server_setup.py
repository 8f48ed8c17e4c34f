"""Prepares the process and the port of a server or router."""

from __future__ import annotations

import gc
import logging
import os
import socket
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click

from ..common.connection_limit import BACKLOG
from ..common.errors import DiskError
from ..platforms import system
from .command_failed import CommandFailed

logger = logging.getLogger(__name__)
SWITCH_SECONDS = 0.0005
#: With Python's default (700, 10, 10), the garbage collector scans the rows of one batch many times. These values scan
#: young objects less often, and old ones about as often.
GC_THRESHOLDS = (10_000, 2, 1)
MAX_FILES = 65_536
LEVELS = ("DEBUG", "INFO", "WARNING", "ERROR")
DEFAULT_PORT = 8080
PORT = click.IntRange(0, 65535)


def start_service(context: click.Context, option: click.Parameter, log: Path | None) -> None:
    """Become a Windows service before the other options are checked, so that their errors reach the log."""
    if log is not None:
        try:
            context.with_resource(system.windows_service(log))
        except OSError as problem:
            raise CommandFailed(f"--windows-service works only in a service made by sc.exe: {problem}") from None


def tune() -> None:
    """Tune the whole process. Call it only in a process that runs nothing else.

    The event loop and the worker threads share the interpreter lock. With Python's default switch interval of 5 ms, a
    commit could wait that long for each handover (measured next to a busy thread: 26 ms per commit, 5.5 ms with an
    interval of 0.5 ms).
    """
    sys.setswitchinterval(SWITCH_SECONDS)
    system.limit_memory_arenas()
    raise_file_limit()
    gc.collect()
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLDS)


def raise_file_limit() -> None:
    """Raise the limit of open files as far as allowed.

    An open project needs nine files and a connection one. The usual limit of 1,024 was exhausted by 111 projects
    (measured).
    """
    try:
        system.allow_open_files(MAX_FILES)
    except (OSError, ValueError) as problem:
        logger.warning("the limit of open files stays low: %s", problem)


def bind_socket(host: str, port: int) -> socket.socket:
    """A socket bound to the address before anything else starts. Raises CommandFailed."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    listener = socket.socket(family, socket.SOCK_STREAM)
    try:
        system.set_address_reuse(listener)
        # Connections inherit this. Otherwise the body of a response would wait for the confirmation of its head.
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        listener.bind((host, port))
    except OSError as problem:
        listener.close()
        raise _listen_error(host, port, problem) from None
    listener.set_inheritable(True)
    return listener


def start_listening(listener: socket.socket) -> None:
    """Start to accept connections. Several servers that start together can bind the same port, but only one can listen.
    Raises CommandFailed."""
    host, port, *_ = listener.getsockname()
    try:
        listener.listen(BACKLOG)
    except OSError as problem:
        raise _listen_error(host, port, problem) from None


def _listen_error(host: str, port: int, problem: OSError) -> CommandFailed:
    why = os.strerror(problem.errno) if problem.errno else str(problem)
    return CommandFailed(f"cannot listen on {host} port {port}: {why}; choose another --port, or 0 for any free one")


@contextmanager
def data_directory_errors(data: Path) -> Iterator[None]:
    """Report operating system errors as errors of the data directory."""
    try:
        yield
    except DiskError as problem:
        raise CommandFailed(f"{data}: {problem.why}; fix this, then start the server again") from problem
    except OSError as problem:
        raise CommandFailed(f"{problem.filename or data}: {problem.strerror or problem}") from problem
    except KeyboardInterrupt:
        pass
