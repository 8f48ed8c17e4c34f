"""Counts of things that come and go, such as the connections of each client."""

from __future__ import annotations

from collections.abc import Hashable
from typing import TypeVar

K = TypeVar("K", bound=Hashable)


def decrement(counts: dict[K, int], key: K) -> None:
    """Subtract one from a positive count, and remove the key at zero, so that the keys do not accumulate."""
    counts[key] -= 1
    if not counts[key]:
        del counts[key]
