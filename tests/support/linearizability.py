"""Linearizability of a history of reads and writes of one register: every operation takes effect at one moment between
its call and its return. The algorithm is that of Wing and Gong with Lowe's memoization."""

from __future__ import annotations

from typing import Literal, NamedTuple

INFINITE = float("inf")


class Operation(NamedTuple):
    """`returned`: INFINITE if the outcome is unknown. `value`: the value written or read."""

    called: float
    returned: float
    kind: Literal["write", "read"]
    value: str | None


def linearizable(history: list[Operation], initial: str | None = None, limit: int = 2_000_000) -> bool:
    """Raises AssertionError if `limit` steps do not suffice for a decision."""
    operations = [each for each in history if each.kind == "write" or each.returned < INFINITE]
    events = sorted(
        [(each.called, 0, place) for place, each in enumerate(operations)]
        + [(each.returned, 1, place) for place, each in enumerate(operations) if each.returned < INFINITE]
    )
    head = len(events)
    after = [*range(1, head + 1), 0]
    before = [head, *range(head)]
    ends = {place: at for at, (_, end, place) in enumerate(events) if end}

    def lift(at: int) -> None:
        after[before[at]] = after[at]
        before[after[at]] = before[at]

    def put_back(at: int) -> None:
        after[before[at]] = before[after[at]] = at

    done = 0
    state = initial
    left = len(ends)
    at = after[head]
    seen: set[tuple[int, str | None]] = {(0, initial)}
    stack: list[tuple[int, int, str | None]] = []
    for _ in range(limit):
        if not left:
            return True
        if at != head and events[at][1] == 0:
            place = events[at][2]
            operation = operations[place]
            result = operation.value if operation.kind == "write" else state
            if result == operation.value and (done | 1 << place, result) not in seen:
                seen.add((done | 1 << place, result))
                stack.append((at, done, state))
                done = done | 1 << place
                state = result
                lift(at)
                if place in ends:
                    lift(ends[place])
                    left -= 1
                at = after[head]
            else:
                at = after[at]
        else:
            if not stack:
                return False
            at, done, state = stack.pop()
            place = events[at][2]
            if place in ends:
                put_back(ends[place])
                left += 1
            put_back(at)
            at = after[at]
    raise AssertionError(f"not decided within {limit:,} steps")
