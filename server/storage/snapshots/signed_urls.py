"""Signed URLs for the snapshots and assets of private projects. Anyone with the URL can read until it expires (SPEC I).

A signature is `<expiry>.<hmac>` over the project, the file name and the expiry time, so it opens only one snapshot or
asset. If the access comes from a member or a link, `.<grant>` follows, which the HMAC covers too.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import math
import os
import secrets
from functools import lru_cache
from pathlib import Path
from typing import Any, NamedTuple

from ...common.errors import Damaged, ShareliteError
from ..files import Files
from .manifest import Snapshot, describe

KEY_BYTES = 32
#: A URL is valid for at least this long, rounded up to a step. All clients within a step get the same URL, which
#: improves cache hit rates.
LIFE_SECONDS = 600
STEP_SECONDS = 300
#: A URL outlives its token by at least this long, rounded up to the same step, so that a client has time to use it.
TOKEN_GRACE_SECONDS = 60
#: The URL of an asset is valid for one to two days, also beyond its token: a new one empties caches.
ASSET_STEP_SECONDS = 86_400
MAX_LENGTH = 128


class SignatureInvalid(ShareliteError):
    """The signature has expired, was altered or belongs to another file. `route` gives a new URL."""

    code = "forbidden"

    def __init__(self, why: str, route: str = "snapshot") -> None:
        self.why = why
        self.route = route

    def __str__(self) -> str:
        return f"{self.why}; get a new one from /v1/projects/<id>/{self.route}"


class Signed(NamedTuple):
    """What a valid signature says. `expires`: seconds since 1970. `grant` is empty if a token gave the access."""

    expires: int
    grant: str


class Signer:
    """Signs and checks URLs with the node's key."""

    def __init__(self, key: bytes) -> None:
        self._key = key

    @classmethod
    def of(cls, secret: bytes) -> Signer:
        """Derive the key from the cluster's shared secret, so that all nodes have the same key."""
        return cls(hmac.digest(secret, b"sharelite snapshots", hashlib.sha256))

    def sign(self, project: str, file: str, now: float, token_expires: float | None, grant: str = "") -> str:
        """Sign the URL of one snapshot, for a user whose token expires at this time (None: never)."""
        expiry = _round_up(now + LIFE_SECONDS, STEP_SECONDS)
        if token_expires is not None and token_expires < expiry:
            expiry = min(expiry, _round_up(token_expires + TOKEN_GRACE_SECONDS, TOKEN_GRACE_SECONDS))
        return self._signature(f"snapshot {project}/{file}", expiry, grant)

    def sign_asset(self, project: str, id: str, now: float, grant: str) -> tuple[str, int]:
        """The signature for the files of one asset, and its expiry in seconds since 1970."""
        expiry = _round_up(now + ASSET_STEP_SECONDS, ASSET_STEP_SECONDS)
        return self._signature(f"asset {project}/{id}", expiry, grant), expiry

    def _signature(self, subject: str, expiry: int, grant: str) -> str:
        return f"{expiry}.{self.mac(f'{subject}/{grant}', expiry)}" + (f".{grant}" if grant else "")

    def check(self, project: str, file: str, signature: str, now: float) -> Signed:
        """Raises SignatureInvalid."""
        return self._check(f"snapshot {project}/{file}", signature, now, "snapshot")

    def check_asset(self, project: str, id: str, signature: str, now: float) -> Signed:
        """Raises SignatureInvalid."""
        return self._check(f"asset {project}/{id}", signature, now, "assets")

    def _check(self, subject: str, signature: str, now: float, route: str) -> Signed:
        expiry, _, rest = signature[:MAX_LENGTH].partition(".")
        mac, _, grant = rest.partition(".")
        known = expiry.isascii() and expiry.isdecimal() and len(expiry) <= 12
        # Always compare, in constant time, so that timing does not reveal what is wrong.
        expected = self.mac(f"{subject}/{grant}", int(expiry) if known else 0)
        right = hmac.compare_digest(expected.encode(), mac.encode())
        if not (right and known and len(signature) <= MAX_LENGTH) or signature.endswith("."):
            raise SignatureInvalid("the signature of this URL is invalid", route)
        if int(expiry) <= now:
            raise SignatureInvalid("this URL has expired", route)
        return Signed(int(expiry), grant)

    def describe(
        self, snapshot: Snapshot, public: bool, now: float, token_expires: float | None, root: str = "", grant: str = ""
    ) -> dict[str, Any]:
        """Describe a snapshot with its URL, which is unsigned for public projects."""
        project = snapshot.manifest.project
        query = "" if public else f"?s={self.sign(project, snapshot.file, now, token_expires, grant)}"
        return describe(snapshot, f"{root}/v1/snapshots/{project}/{snapshot.file}{query}")

    def mac(self, subject: str, number: int) -> str:
        """Authenticates a text and a number. Each kind of subject must begin with a word of its own."""
        return _mac(self._key, subject, number)


def _round_up(seconds: float, step: int) -> int:
    return math.ceil(seconds / step) * step


@lru_cache(4096)  # every range request carries a signature
def _mac(key: bytes, subject: str, number: int) -> str:
    message = f"sharelite snapshot\n{subject}\n{number}".encode()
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
