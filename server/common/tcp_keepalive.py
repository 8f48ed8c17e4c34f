"""Detects that the other end of a TCP connection has lost its power or network."""

from __future__ import annotations

import errno
import socket


def enable_keepalive(sock: socket.socket, seconds: int) -> None:
    """Let the system close a connection if the other end acknowledges nothing for this many seconds.

    By default, it keeps trying for many minutes. Systems that lack an option use their own limit for that case.
    """
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    options = {
        "TCP_KEEPIDLE": 1,
        "TCP_KEEPALIVE": 1,  # the same on macOS
        "TCP_KEEPINTVL": 1,
        "TCP_KEEPCNT": seconds - 1,
        "TCP_USER_TIMEOUT": seconds * 1000,  # includes data that was sent
    }
    for name, value in options.items():
        if hasattr(socket, name):
            try:
                sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
            except OSError as problem:
                if problem.errno != errno.ENOPROTOOPT:  # Python knows the option, but this system does not
                    raise
