"""Time limits of interactive transactions. No I/O and no timers: callers pass the time."""

from __future__ import annotations

from msgspec import Struct

from ..common.errors import ShareliteError
from ..config import Limits


class LeaseExpired(ShareliteError):
    """The transaction was rolled back because its lease has ended."""

    code = "lease_expired"

    def __init__(self, why: str) -> None:
        self.why = why
        self.message = f"the transaction was rolled back: {why}; run it again"


class LeaseTerms(Struct, frozen=True):
    """Limits in seconds: `idle` between two statements, `total` for the whole transaction."""

    idle: float
    total: float

    @staticmethod
    def reading(limits: Limits) -> LeaseTerms:
        return LeaseTerms(limits.read_idle_seconds, limits.read_transaction_seconds)

    @staticmethod
    def writing(limits: Limits) -> LeaseTerms:
        return LeaseTerms(limits.write_idle_seconds, limits.write_transaction_seconds)


class Lease:
    """The time limits of one transaction."""

    def __init__(self, now: float, terms: LeaseTerms) -> None:
        self.begin(now, terms)

    def begin(self, now: float, terms: LeaseTerms) -> None:
        """Restart with new limits."""
        self.terms = terms
        self._end = now + terms.total
        self._active_at = now

    def touch(self, now: float) -> None:
        """Reset the idle time, because a statement starts or ends."""
        self._active_at = now

    def deadline(self, busy: bool) -> float:
        """The time at which the lease ends. `busy`: a statement is running, so the idle limit does not apply."""
        return self._end if busy else min(self._end, self._active_at + self.terms.idle)

    def expired(self, now: float, busy: bool) -> LeaseExpired | None:
        """Why the lease has ended, or None."""
        if now >= self._end:
            return LeaseExpired(f"it exceeded its time limit of {self.terms.total:g} s")
        if not busy and now >= self._active_at + self.terms.idle:
            return LeaseExpired(f"it was idle for {self.terms.idle:g} s")
        return None
