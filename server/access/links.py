"""The tokens of links: `link.<project id>.<secret>`, optionally followed by `.<visitor>`.

A client appends a random `visitor` and keeps it, so that each browser is a user of its own. The server stores only a
hash of the secret, which is also the id of the link.
"""

from __future__ import annotations

import hashlib
import re
import secrets
from typing import NamedTuple

from ..common.errors import Unauthenticated
from .auth import VISITOR_PREFIX

LINK_PREFIX = "link."
LINK_TOKEN = re.compile(r"link\.([0-9a-f]{32})\.([\w-]{32})(?:\.[\w-]{1,64})?", re.ASCII)


class LinkToken(NamedTuple):
    project: str
    link: str
    user: str


def new_link_token(project: str) -> str:
    return f"{LINK_PREFIX}{project}.{secrets.token_urlsafe(24)}"


def parse_link_token(token: str) -> LinkToken:
    """Raises Unauthenticated if it does not have the form of a link's token."""
    match = LINK_TOKEN.fullmatch(token)
    if match is None:
        raise Unauthenticated
    return LinkToken(match[1], _hash(f"secret {match[2]}"), VISITOR_PREFIX + _hash(token))


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:32]
