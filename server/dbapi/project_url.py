"""Parses project addresses: `sharelite://token@host1:port,host2:port/project`; token and project are percent-encoded.

The project is an id, `workspace/name`, or a name in the workspace `default`.
`sharelites://...` uses TLS. Add `?ca=/path/ca.pem` if the system does not trust the hosts' certificates.
"""

from __future__ import annotations

import re
import ssl
from collections.abc import Callable
from functools import lru_cache
from typing import NamedTuple
from urllib.parse import quote, unquote

from .exceptions import InterfaceError

PORT = 8080
_URL = re.compile(
    r"sharelite(?P<safe>s?)://(?:(?P<token>[^@/?#]*)@)?(?P<hosts>[^@/?#]+)"
    r"(?:/(?P<project>(?:[^@/?#]+/)?[^/?#]*))?(?:\?ca=(?P<ca>[^&#]+))?"
)
_HOST = re.compile(r"(?P<host>\[[0-9A-Fa-f:.]+\]|[^\s:\[\],]+)(?::(?P<port>\d{1,5}))?")


class ProjectUrl(NamedTuple):
    """A parsed address.

    `hosts`: nodes as `host:port`; `project`: an id, a name or `workspace/name`; `tls`: whether to use TLS; `ca`: a file
    of trusted certificates (None: those of the system).
    """

    hosts: tuple[str, ...]
    project: str
    token: str | None
    tls: bool
    ca: str | None = None

    def http(self, host: str) -> str:
        return f"{'https' if self.tls else 'http'}://{host}"

    def sql(self, host: str, project: str) -> str:
        """The address of the SQL websocket of a project, given its id."""
        return f"{'wss' if self.tls else 'ws'}://{host}/v1/projects/{quote(project, safe='')}/sql"

    def context(self) -> ssl.SSLContext | None:
        """The TLS settings; None without TLS. Raises InterfaceError if the certificates cannot be read."""
        return _context(self.ca) if self.tls else None


@lru_cache
def _context(ca: str | None) -> ssl.SSLContext:
    try:
        return ssl.create_default_context(cafile=ca)
    except (OSError, ssl.SSLError) as problem:
        raise InterfaceError(f"ca: {ca!r} is not a PEM file of certificates: {problem}") from None


def parse(url: str, project: str | None = None) -> ProjectUrl:
    """Parse an address. `project` replaces the one that it names. Raises InterfaceError."""
    found = _URL.fullmatch(url)
    if found is None:
        raise InterfaceError(
            f"{_without_token(url)!r} is not a valid address; use sharelite://token@host1:port,host2:port/project "
            "(sharelites:// for TLS, optionally with ?ca=FILE; the token is optional)"
        )
    name = project if project is not None else unquote(found["project"] or "")
    if not name or name.endswith("/"):
        raise InterfaceError(f"{_without_token(url)!r} names no project; add its id, its name or workspace/name")
    token = unquote(found["token"]) if found["token"] else None
    hosts = tuple([_host(host, bool(found["safe"])) for host in found["hosts"].split(",")])
    ca = unquote(found["ca"]) if found["ca"] else None
    if ca is not None and not found["safe"]:
        raise InterfaceError("ca: is only for sharelites://, which uses TLS")
    return ProjectUrl(hosts, name, token, bool(found["safe"]), ca)


def _host(text: str, tls: bool) -> str:
    found = _HOST.fullmatch(text)
    if found is None or int(found["port"] or 1) not in range(1, 65536):
        raise InterfaceError(f"{text!r} is not a valid host; use name:port or [address]:port")
    return f"{found['host']}:{found['port'] or (443 if tls else PORT)}"


def with_token(
    address: ProjectUrl, token: str | Callable[[], str] | None
) -> tuple[ProjectUrl, Callable[[], str] | None]:
    """Apply the `token` argument of `connect`: the address, and the function that returns the token, if it is one."""
    if token is None or isinstance(token, str):
        return address._replace(token=token or address.token), None
    return address, token


def _without_token(url: str) -> str:
    return re.sub(r"//[^@/]*@", "//...@", url)
