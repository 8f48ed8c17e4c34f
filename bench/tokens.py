"""How long a forged token occupies the server: the slowest kind counts."""

from __future__ import annotations

import asyncio
import json
import statistics
import time
from collections.abc import Iterable

from cryptography.hazmat.primitives.asymmetric import rsa

from sharelite.access.tokens import Keyring
from sharelite.common.errors import Unauthenticated
from tests.unit.access.test_auth import HS256, forged, jwks, keyring

from .figure import Bench, Figure

TRIES = 50


def measure(bench: Bench) -> list[Figure]:
    folder = bench.data()
    folder.mkdir()
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    (folder / "login.json").write_text(json.dumps(jwks(key)))
    ring = keyring(folder, HS256, {"alg": "RS256", "jwks": "login.json"})
    runs = tuple(slowest(ring, forged(key).values()) for _ in range(bench.runs))
    return [Figure("time to reject a forged token, worst case", "ms", runs, at_most=5)]


def slowest(ring: Keyring, tokens: Iterable[str]) -> float:
    return max(statistics.median(asyncio.run(rejections(ring, token))) for token in tokens)


async def rejections(ring: Keyring, token: str) -> list[float]:
    """Milliseconds of each rejection."""
    found = []
    for _ in range(TRIES):
        begin = time.perf_counter()
        try:
            await ring.identify(token)
        except Unauthenticated:
            found.append((time.perf_counter() - begin) * 1000)
    assert len(found) == TRIES, "a forged token was accepted"
    return found
