"""Free ports for test servers that are killed and restarted on the same port."""

from __future__ import annotations

import itertools
import os
import random
import socket
from collections import deque

#: Below the ephemeral ranges of Linux, macOS and Windows, so that no outgoing connection takes a port between two
#: starts. Each worker of a test run has its own range.
FIRST = 10_000
RANGE_SIZE = 1_000
WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
#: Browsers block this port (Fetch Standard, section 2.9).
BLOCKED = 10_080
_next = itertools.count(random.randrange(RANGE_SIZE))
#: A UDP socket on the same number reserves a port, also against other test runs on this machine and while its server
#: restarts. Nothing else uses these UDP ports.
_claims: deque[socket.socket] = deque()
CLAIMS = 200


def free_port() -> int:
    """A port on which nothing listens and that no test process was given recently."""
    for _ in range(RANGE_SIZE):
        port = FIRST + WORKER % 20 * RANGE_SIZE + next(_next) % RANGE_SIZE
        if port == BLOCKED:
            continue
        claim = socket.socket(type=socket.SOCK_DGRAM)
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                claim.bind(("127.0.0.1", port))
                probe.bind(("127.0.0.1", port))
            except OSError:
                claim.close()
                continue
        _claims.append(claim)
        if len(_claims) > CLAIMS:
            _claims.popleft().close()
        return port
    raise AssertionError(f"all ports from {FIRST + WORKER % 20 * RANGE_SIZE} on are taken")


def free_ports(count: int) -> list[int]:
    return [free_port() for _ in range(count)]
