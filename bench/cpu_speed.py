"""The current speed of this machine. Shared machines vary by a factor of several from hour to hour."""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable

LOOPS = 2_000_000
TRIES = 5
#: The typical duration of the loop when most rows of bench/README.md were measured.
USUAL_SECONDS = 0.055
#: On a slower machine, results replace recorded ones only with --write.
MIN_SPEED = 0.75


def relative_speed(clock: Callable[[], float] = time.perf_counter) -> float:
    """The speed relative to the usual one. By `time.process_time`, waiting for a core does not count."""
    return USUAL_SECONDS / statistics.median(_seconds(clock) for _ in range(TRIES))


def _seconds(clock: Callable[[], float]) -> float:
    start = clock()
    total = 0
    for number in range(LOOPS):
        total += number
    return clock() - start
