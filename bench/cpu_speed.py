"""The current speed of this machine. Shared machines vary by a factor of several from hour to hour."""

from __future__ import annotations

import statistics
import time

LOOPS = 2_000_000
TRIES = 5
#: The typical duration of the loop when most rows of bench/README.md were measured.
USUAL_SECONDS = 0.055
#: On a slower machine, results replace recorded ones only with --write.
MIN_SPEED = 0.75


def relative_speed() -> float:
    """The speed relative to the usual one."""
    return USUAL_SECONDS / statistics.median(_seconds() for _ in range(TRIES))


def _seconds() -> float:
    start = time.perf_counter()
    total = 0
    for number in range(LOOPS):
        total += number
    return time.perf_counter() - start
