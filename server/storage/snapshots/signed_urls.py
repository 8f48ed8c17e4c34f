"""Signed URLs for snapshots of private projects. Anyone with the URL can read until it expires (SPEC I).

A signature is `<expiry>.<hmac>` over the project and expiry time, but not over the version. It is valid for every
version of the project, so a cache may exclude it from its key.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import os
import secrets
from functools import lru_cache
from pathlib import Path
from typing import Any

from ...errors import Damaged, ShareliteError
from ..files import Files
from .manifest import Snapshot, describe

KEY_BYTES = 32
#: A URL is valid for at least this long, rounded up to a full hour. All clients within an hour get the same URL, which
#: improves cache hit rates.
LIFE_SECONDS = 12 * 3600
STEP_SECONDS = 3600
MAX_LENGTH = 80


class SignatureInvalid(ShareliteError):
    """The signature has expired, was altered or belongs to another project."""

    code = "forbidden"

    def __init__(self, why: str) -> None:
        self.why = why

    def __str__(self) -> str:
        return f"{self.why}; get a new one from /v1/projects/<id>/snapshot"


class Signer:
    """Signs and checks URLs with the node's key."""

    def __init__(self, key: bytes) -> None:
        self._key = key

    @classmethod
    def of(cls, secret: bytes) -> Signer:
        """Derive the key from the cluster's shared secret, so that all nodes have the same key."""
        return cls(hmac.digest(secret, b"sharelite snapshots", hashlib.sha256))

    def sign(self, project: str, now: float) -> str:
        """Sign the snapshot URLs of a project."""
        expiry = (int(now + LIFE_SECONDS) // STEP_SECONDS + 1) * STEP_SECONDS
        return f"{expiry}.{self._mac(project, expiry)}"

    def check(self, project: str, signature: str, now: float) -> int:
        """Return the expiry time in seconds since 1970. Raises SignatureInvalid."""
        expiry, _, mac = signature[:MAX_LENGTH].partition(".")
        known = expiry.isascii() and expiry.isdecimal() and len(expiry) <= 12
        # Always compare, in constant time, so that timing does not reveal what is wrong.
        right = hmac.compare_digest(self._mac(project, int(expiry) if known else 0).encode(), mac.encode())
        if not (right and known and len(signature) <= MAX_LENGTH):
            raise SignatureInvalid("the signature of this URL is invalid")
        if int(expiry) <= now:
            raise SignatureInvalid("this URL has expired")
        return int(expiry)

    def describe(
        self, snapshot: Snapshot, public: bool, now: float, root: str = "", signature: str | None = None
    ) -> dict[str, Any]:
        """Describe a snapshot with its URL, which is unsigned for public projects. `signature` reuses an existing
        signature."""
        project = snapshot.manifest.project
        query = "" if public else f"?s={signature or self.sign(project, now)}"
        return describe(snapshot, f"{root}/v1/snapshots/{project}/{snapshot.file}{query}")

    def _mac(self, project: str, number: int) -> str:
        return _mac(self._key, project, number)


@lru_cache(4096)  # every range request carries a signature
def _mac(key: bytes, project: str, number: int) -> str:
    message = f"sharelite snapshot\n{project}\n{number}".encode()
    return base64.urlsafe_b64encode(hmac.digest(key, message, hashlib.sha256)).decode().rstrip("=")


def signer(files: Files, data: Path) -> Signer:
    """Load the signing key of a data directory, creating it at first start. Raises Damaged if the file is not a key."""
    path = data / "snapshots.key"
    key = files.read(path)
    if key is None:
        key = secrets.token_bytes(KEY_BYTES)
        files.write(path, key)
        os.chmod(path, 0o600)
    if len(key) != KEY_BYTES:
        raise Damaged(
            str(path),
            f"is not a key: it has {len(key)} bytes, not {KEY_BYTES}; delete it, and the server creates a new one",
        )
    return Signer(key)
