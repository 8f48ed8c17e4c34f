"""Decides where webhooks may send requests. Tenants choose the URLs, and must not reach the operator's network."""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from typing import NamedTuple
from urllib.parse import urlsplit

from ..common.errors import BadRequest

MAX_URL_CHARACTERS = 2_000
HOST_NAME = re.compile(r"([a-z0-9_-]{1,63}\.)*[a-z0-9_-]{1,63}\.?")
#: IPv6 addresses that a gateway translates to the IPv4 address in their last bytes (RFC 6052).
NAT64 = IPv6Network("64:ff9b::/96")
GLOBAL_UNICAST = IPv6Network("2000::/3")
#: Not public, although `is_global` says so in some versions of Python: IETF protocols, Azure's host agent, and the
#: tunnels Teredo and 6to4, which can lead to any IPv4 address.
NOT_PUBLIC = tuple(map(ip_network, ("192.0.0.0/24", "168.63.129.16/32", "2001::/32", "2002::/16")))
NOT_ALLOWED = "has no public address; the operator can allow private ones with --webhook-network"


class Receiver(NamedTuple):
    """The parts of a URL. `authority` is for the header Host, `target` for the request line."""

    is_secure: bool
    host: str
    port: int
    authority: str
    target: str

    @staticmethod
    def parse(url: str) -> Receiver:
        """Raises BadRequest."""
        if len(url) > MAX_URL_CHARACTERS or not re.fullmatch("[!-~]+", url):
            raise BadRequest(f"url: use 1 to {MAX_URL_CHARACTERS:,} ASCII characters without spaces; encode others")
        try:
            parts = urlsplit(url)
            port = parts.port
        except ValueError as problem:
            raise BadRequest(f"url: {problem}") from None
        host = parts.hostname or ""
        if parts.scheme not in ("http", "https") or not (HOST_NAME.fullmatch(host) or _parse_address(host)):
            raise BadRequest("url: expected a URL like https://app.example/hooks")
        if "@" in parts.netloc:
            raise BadRequest("url: remove the user and password; the receiver verifies the signature instead")
        is_secure = parts.scheme == "https"
        if port is None:
            port = 443 if is_secure else 80
        target = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
        return Receiver(is_secure, host, port, parts.netloc, target)


class AllowedAddresses:
    """Public addresses, and those in the operator's networks. Raises ValueError for an invalid network."""

    def __init__(self, networks: Iterable[str]) -> None:
        self._networks: list[IPv4Network | IPv6Network] = [ip_network(network) for network in networks]

    def __contains__(self, text: str) -> bool:
        address = ip_address(text)
        if isinstance(address, IPv6Address) and (address.ipv4_mapped or address in NAT64):
            address = IPv4Address(address.packed[-4:])
        if any(address in network for network in self._networks):
            return True
        is_unicast = address in GLOBAL_UNICAST if isinstance(address, IPv6Address) else not address.is_multicast
        return is_unicast and address.is_global and not any(address in network for network in NOT_PUBLIC)

    def check_url(self, url: str) -> None:
        """Raises BadRequest if the URL can never work. A host name is resolved and checked for each request."""
        host = Receiver.parse(url).host
        if _parse_address(host) and host not in self:
            raise BadRequest(f"url: {host} {NOT_ALLOWED}")


def _parse_address(host: str) -> IPv4Address | IPv6Address | None:
    with suppress(ValueError):
        return ip_address(host)
    return None
