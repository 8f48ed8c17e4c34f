"""Runs many simulated clusters: `python -m tests.simulation.raft_fuzz --seeds 10000 [--first N] [--jobs N]`.

Prints every violation with its seed; `--first SEED --seeds 1` repeats that run. Ctrl-C stops early and prints the
totals. Exits with status 1 after any violation.
"""

from __future__ import annotations

import argparse
import logging
import multiprocessing
import os
import signal
import sys
import time
from collections import Counter
from contextlib import suppress

from rich.progress import track

from tests.simulation.raft_simulation import Violation, World


def run(seed: int) -> tuple[dict[str, int], str]:
    """Simulate one cluster. Returns its counters, and the violation if there was one."""
    logging.disable(logging.CRITICAL)
    world = World(seed)
    try:
        world.run()
    except Violation as violation:
        return dict(world.counts), str(violation)
    except Exception as problem:
        return dict(world.counts), f"seed {seed}: {problem!r}"
    return dict(world.counts), ""


def main() -> int:
    options = argparse.ArgumentParser(description="Simulates clusters under faults.")
    options.add_argument("--seeds", type=int, default=1000, help="how many worlds")
    options.add_argument("--first", type=int, default=0, help="the first seed")
    options.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="processes at once")
    chosen = options.parse_args()
    counts: Counter[str] = Counter()
    done = wrong = 0
    start = time.monotonic()
    seeds = range(chosen.first, chosen.first + chosen.seeds)
    ignoring = (signal.SIGINT, signal.SIG_IGN)
    pools = multiprocessing.get_context("spawn")
    with pools.Pool(chosen.jobs, signal.signal, ignoring) as pool, suppress(KeyboardInterrupt):
        found = pool.imap_unordered(run, seeds, chunksize=10)
        for counted, what in track(found, total=len(seeds), description="worlds", disable=not sys.stderr.isatty()):
            counts.update(counted)
            done += 1
            if what:
                wrong += 1
                print(what, flush=True)
    summary = ", ".join(f"{number:,} {name}" for name, number in sorted(counts.items()))
    print(f"{done:,} worlds in {time.monotonic() - start:.0f} s: {wrong} violations; {summary}")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
