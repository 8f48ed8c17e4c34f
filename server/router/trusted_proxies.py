"""Finds the client behind proxies, by the rules that uvicorn applies for `sharelite serve`."""

from __future__ import annotations

import os
from functools import lru_cache
from ipaddress import ip_address, ip_network

from ..common.errors import BadRequest

VARIABLE = "FORWARDED_ALLOW_IPS"
LOOPBACK = "127.0.0.1,::1"


class TrustedProxies:
    """`addresses`: addresses and networks with commas between them, or `*`. Raises ValueError."""

    def __init__(self, addresses: str = LOOPBACK) -> None:
        names = "0.0.0.0/0,::/0" if addresses.strip() == "*" else addresses
        self._networks = [ip_network(name.strip()) for name in names.split(",") if name.strip()]

    @staticmethod
    def from_environment() -> TrustedProxies:
        try:
            return TrustedProxies(os.environ.get(VARIABLE, LOOPBACK))
        except ValueError as problem:
            raise BadRequest(f"{VARIABLE}: {problem}; expected a list such as 10.0.0.0/8,127.0.0.1") from None

    def trusts(self, address: str) -> bool:
        parsed = ip_address(address)
        parsed = getattr(parsed, "ipv4_mapped", None) or parsed
        return any(parsed in network for network in self._networks)

    def client(self, proxy: str, forwarded_for: bytes) -> str:
        """The client of a trusted proxy. Each proxy appends its peer to X-Forwarded-For, so all entries before the
        last untrusted one may be forged."""
        client = proxy
        for entry in reversed(forwarded_for.split(b",")):
            address = _address(entry) if len(entry) < 64 else None
            if address is None:
                break
            client = address
            if not self.trusts(client):
                break
        return client


@lru_cache(4096)
def _address(entry: bytes) -> str | None:
    """Without the port that some proxies add."""
    text = entry.decode("latin-1").strip()
    if text.startswith("["):
        text = text[1:].partition("]")[0]
    elif text.count(":") == 1:
        text = text.partition(":")[0]
    try:
        return str(ip_address(text.partition("%")[0]))
    except ValueError:
        return None
