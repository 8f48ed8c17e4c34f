"""Threads can decode a type for the first time together. With msgspec 0.22, that crashed the process."""

from __future__ import annotations

import subprocess
import sys

RACE = """
import sys, threading
from concurrent.futures import ThreadPoolExecutor
import msgspec

def decode(kind):
    barrier.wait()
    return msgspec.json.decode(b'{"inner": {"values": null}, "names": []}', type=kind)

sys.setswitchinterval(1e-6)
barrier = threading.Barrier(3)
with ThreadPoolExecutor(3) as threads:
    for _ in range(2000):
        inner = msgspec.defstruct("Inner", [("values", "dict[str, int] | None")])
        outer = msgspec.defstruct("Outer", [("inner", inner), ("names", "list[str]")])
        list(threads.map(decode, [outer] * 3))
"""


def test_threads_decode_a_new_struct_at_the_same_time() -> None:
    assert subprocess.run([sys.executable, "-c", RACE], timeout=200, check=False).returncode == 0
