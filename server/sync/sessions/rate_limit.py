"""Rate limits."""

from __future__ import annotations


class TokenBucket:
    """A token bucket. A client that continues beyond its limit goes into debt; disconnect it once `is_overdrawn`."""

    __slots__ = ("_burst", "_tokens", "_rate", "_updated_at")

    def __init__(self, rate: int, burst: int, now: float) -> None:
        self._rate = rate
        self._burst = float(burst)
        self._tokens = float(burst)
        self._updated_at = now

    def take(self, now: float, amount: int = 1) -> bool:
        self._tokens = min(self._burst, self._tokens + (now - self._updated_at) * self._rate) - amount
        self._updated_at = now
        return self._tokens >= 0.0

    def spend(self, now: float, amount: float) -> bool:
        """Take `amount` from a shared limit. If there is not enough left, take nothing and return False."""
        self._tokens = min(self._burst, self._tokens + (now - self._updated_at) * self._rate)
        self._updated_at = now
        if self._tokens < amount:
            return False
        self._tokens -= amount
        return True

    def is_full(self, now: float) -> bool:
        return self._tokens + (now - self._updated_at) * self._rate >= self._burst

    @property
    def is_overdrawn(self) -> bool:
        return self._tokens < -self._burst


class RateLimiter:
    """The same rate limit for each of many clients."""

    def __init__(self, rate: int, burst: int) -> None:
        self._rate = rate
        self._burst = burst
        self._buckets: dict[str, TokenBucket] = {}
        self._prune_at = 0.0

    def spend(self, client: str, now: float, amount: float = 1.0) -> bool:
        """Take tokens of a client. Returns False if it has too few left."""
        if now >= self._prune_at:  # by then, unused buckets are full and equal to new ones
            self._buckets = {name: bucket for name, bucket in self._buckets.items() if not bucket.is_full(now)}
            self._prune_at = now + self._burst / self._rate
        bucket = self._buckets.get(client)
        if bucket is None:
            bucket = self._buckets[client] = TokenBucket(self._rate, self._burst, now)
        return bucket.spend(now, min(amount, self._burst))
