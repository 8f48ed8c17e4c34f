"""Access tokens: verification and signing (SPEC P).

Tokens are JWTs. The key file determines the algorithm; `kid` only selects the key. Every defect of a token but its size
gives the client the same message, so that an attacker learns nothing. The reason goes to the log.
"""

from __future__ import annotations

import asyncio
import base64
import hashlib
import logging
import time
from collections.abc import AsyncGenerator, Iterable, Mapping
from contextlib import aclosing, suppress
from functools import lru_cache
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import httpx
import jwt
import msgspec
from msgspec import Struct
from starlette.requests import HTTPConnection

from ..common.errors import TokenTooLarge
from ..processes.budget import SizedCache
from .auth import Identity
from .claims import TokenRefused, VerifiedToken, read_claims
from .key_file import KeyEntry, accepted_values, json_object, read_key_file
from .roles import RoleClaim

logger = logging.getLogger(__name__)
MAX_TOKEN_LENGTH = 8 * 1024
#: Memory for the identities of verified tokens, and the most that one takes for each character of its token.
VERIFIED_BYTES = 16 << 20
IDENTITY_BYTES = 8
#: Minimum interval between downloads of a key set for an unknown `kid`.
REFRESH_SECONDS = 60.0
#: Key sets are reloaded after LIFETIME_SECONDS, so that revoked keys expire. If reloading fails, the old keys are
#: trusted for MAX_KEY_AGE_SECONDS.
LIFETIME_SECONDS = 600.0
MAX_KEY_AGE_SECONDS = 3600.0
#: Time limit of a download, and how long requests with a known key wait for it.
DOWNLOAD_SECONDS = 10.0
WAIT_SECONDS = 1.0
#: Different messages about tokens that are logged each minute. The rest have the level DEBUG.
LOGGED_PER_MINUTE = 20
#: All errors that parsing a token or a key can raise.
PARSE_ERRORS = (jwt.PyJWTError, ValueError, TypeError, KeyError, RecursionError)


class Key(Struct, frozen=True):
    """A verification key. `signing` is set if this server can also create tokens with it."""

    entry: KeyEntry
    kid: str | None
    verifying: Any
    signing: Any = None

    def matches(self, kid: str | None) -> bool:
        """`kid` is optional in tokens and in key sets (RFC 7515 section 4.1.4, RFC 7517 section 4.5)."""
        return kid is None or self.kid is None or kid == self.kid

    def has_signed(self, token: str) -> bool:
        try:
            jwt.api_jws.decode(token, self.verifying, algorithms=[self.entry.alg])
        except PARSE_ERRORS:
            return False
        return True


class KeySet:
    """The keys of an identity provider, from a JWKS URL, or from a file relative to `folder`."""

    def __init__(self, entry: KeyEntry, folder: Path) -> None:
        assert entry.jwks is not None
        self.entry = entry
        self._source = entry.jwks if urlsplit(entry.jwks).scheme in ("http", "https") else folder / entry.jwks
        self._keys: list[Key] = []
        #: Why the last download has failed.
        self._problem: str | None = None
        #: The times of the last download attempt and of the last success.
        self._requested_at = self._loaded_at = float("-inf")
        self._download: asyncio.Task[None] | None = None

    def __str__(self) -> str:
        return f"{self.entry} ({self.entry.alg}{f', cannot be loaded: {self._problem}' if self._problem else ''})"

    def known_keys(self, kid: str | None) -> list[Key]:
        """The keys for this id that can be used now."""
        is_trusted = time.monotonic() - self._loaded_at < MAX_KEY_AGE_SECONDS
        return [key for key in self._keys if is_trusted and key.matches(kid)]

    async def current_keys(self, kid: str | None) -> list[Key]:
        """Waits for a new key set if the id is unknown, and briefly if the keys are old."""
        now = time.monotonic()
        if not self.known_keys(kid) or now - self._loaded_at >= LIFETIME_SECONDS:
            if now - self._requested_at >= REFRESH_SECONDS:
                self._requested_at = now
                # A task of its own: it continues if the client that caused it disconnects.
                self._download = asyncio.create_task(self._renew())
            if self._download is not None and not self._download.done():
                await asyncio.wait([self._download], timeout=WAIT_SECONDS if self.known_keys(kid) else None)
        return self.known_keys(kid)

    async def _renew(self) -> None:
        started = self._requested_at
        try:
            async with asyncio.timeout(DOWNLOAD_SECONDS):
                self._keys = list(self._read(json_object(await self._load())))
        except (*PARSE_ERRORS, OSError, httpx.HTTPError, httpx.InvalidURL) as problem:
            self._problem = str(problem).partition("\n")[0] or type(problem).__name__
            logger.warning("cannot refresh the %s: %s", self.entry, self._problem)
        else:
            self._loaded_at = started
            self._problem = None

    async def _load(self) -> bytes:
        if isinstance(self._source, Path):
            return self._source.read_bytes()
        async with httpx.AsyncClient(timeout=None) as client:
            return (await client.get(self._source)).raise_for_status().content

    def _read(self, document: Mapping[str, Any]) -> Iterable[Key]:
        """Skips the keys that are not understood or have another purpose (RFC 7517 section 5), and private ones."""
        if not isinstance(document.get("keys"), list):
            raise ValueError("it has no list `keys`; use the `jwks_uri` of the provider")
        algorithm = self.entry.alg
        for key in document["keys"]:
            if isinstance(key, dict) and "d" not in key and key.get("alg", algorithm) == algorithm:
                with suppress(*PARSE_ERRORS):
                    if key.get("use", "sig") == "sig" and "verify" in key.get("key_ops", ["verify"]):
                        yield Key(self.entry, key.get("kid"), jwt.PyJWK(key, algorithm).key)


class Keyring:
    """All keys of a server. Call it to authenticate a request."""

    def __init__(self, keys: Mapping[str, Key], sets: tuple[KeySet, ...] = ()) -> None:
        self.keys = keys
        self._sets = sets
        #: By the hash of the token, with the key that has verified it.
        self._verified = SizedCache[tuple[Key, VerifiedToken]](VERIFIED_BYTES)
        self._logged: set[str] = set()
        self._logged_since = float("-inf")

    async def __call__(self, token: str | None, connection: HTTPConnection | None = None) -> Identity | None:
        return None if token is None else await self.identify(token)

    async def identify(self, token: str) -> Identity:
        """The identity in a token. Logs what is wrong with it. Raises Unauthenticated."""
        try:
            identity, _, ignored = await self.verify(token)
        except TokenRefused as refused:
            self._log(f"token refused: {refused.reason}")
            raise
        if ignored:
            self._log(f"ignored in a token: {'; '.join(ignored)}")
        return identity

    async def verify(self, token: str) -> VerifiedToken:
        """Checks the signature only once for each token and key. Raises TokenRefused, TokenTooLarge."""
        if len(token) > MAX_TOKEN_LENGTH:
            raise TokenTooLarge(len(token), MAX_TOKEN_LENGTH)
        if token.count(".") != 2 or not token.isascii():
            raise TokenRefused("it is not a signed JWT; opaque and encrypted tokens are not supported")
        header, claims, _ = token.split(".")
        algorithm, kid = _read_header(header)
        digest = hashlib.sha256(token.encode()).digest()
        known = self._verified.find(digest)
        tried: list[Key] = []
        reasons: list[str] = []
        async with aclosing(self._candidates(algorithm, kid)) as candidates:
            async for key in candidates:
                if known is not None and known[0] is key and not known[1].identity.is_expired:
                    return known[1]
                tried.append(key)
                if key.has_signed(token):
                    try:
                        verified = read_claims(_decode_segment(claims), key.entry)
                    except TokenRefused as refused:  # the tenants of one provider may share its keys
                        reasons.append(refused.reason)
                    else:
                        size = IDENTITY_BYTES * len(token) + sum(map(len, verified.ignored))
                        self._verified.put(digest, (key, verified), size)
                        return verified
        if tried:
            raise TokenRefused("; ".join(reasons) or f"its signature does not match the {tried[0].entry}")
        listed = ", ".join([*(f"{key.entry} ({key.entry.alg})" for key in self.keys.values()), *map(str, self._sets)])
        raise TokenRefused(f"no key has the `kid` {kid!r:.80} and the `alg` {algorithm!r:.20}; looked at {listed}")

    async def _candidates(self, algorithm: str, kid: str | None) -> AsyncGenerator[Key]:
        for key in self.keys.values():
            if key.entry.alg == algorithm and key.matches(kid):
                yield key
        # Providers may use the same `kid`. Do not wait for the others if one is known to have the key.
        for each in sorted(self._sets, key=lambda each: not each.known_keys(kid)):
            if each.entry.alg == algorithm:
                for key in await each.current_keys(kid):
                    yield key

    def _log(self, message: str) -> None:
        """Anyone can send tokens, and must not fill the log with them."""
        if (now := time.monotonic()) - self._logged_since >= 60:
            self._logged.clear()
            self._logged_since = now
        if is_new := message not in self._logged and len(self._logged) < LOGGED_PER_MINUTE:
            self._logged.add(message)
        logger.log(logging.INFO if is_new else logging.DEBUG, "%.1000s", message)


@lru_cache(maxsize=64)  # all tokens of a key have the same one
def _read_header(segment: str) -> tuple[str, str | None]:
    """`alg` and `kid`. Other members are ignored unless they are critical (RFC 7515 section 4), so a key that the
    token brings along is never used."""
    header = _decode_segment(segment)
    if "crit" in header:
        raise TokenRefused("its header requires extensions (`crit`), which are not supported")
    algorithm = header.get("alg")
    kid = header.get("kid")
    if not isinstance(algorithm, str) or not isinstance(kid, str | None):
        raise TokenRefused("`alg` and `kid` in its header must be texts")
    return algorithm, kid


def _decode_segment(segment: str) -> dict[str, Any]:
    try:
        return json_object(base64.urlsafe_b64decode(segment + "=" * (-len(segment) % 4)))
    except PARSE_ERRORS:
        raise TokenRefused("its header and its claims must be JSON objects without duplicate members") from None


def load_keys(path: Path) -> Keyring:
    """Read a key file (`sharelite token --help` shows an example). Raises KeysInvalid."""
    entries = read_key_file(path)
    keys = {entry.kid: Key(entry, entry.kid, *entry.key_pair()) for entry in entries if entry.kid is not None}
    return Keyring(keys, tuple(KeySet(entry, path.parent) for entry in entries if entry.jwks is not None))


class Grants(Struct, omit_defaults=True):
    """The claims that grant roles; see `Identity`."""

    workspaces: dict[str, RoleClaim] = {}
    projects: dict[str, RoleClaim] = {}
    admin: bool = False


def issue(key: Key, kid: str, user: str, grants: Grants, seconds: int, name: str | None = None) -> str:
    """Create a token that is valid for `seconds` from now. The key must be able to sign."""
    now = int(time.time())
    entry = key.entry
    claims: dict[str, Any] = {entry.user_claim: user, "iat": now, "exp": now + seconds, **msgspec.to_builtins(grants)}
    optional = ((entry.name_claim, name), ("aud", entry.audience), ("iss", entry.issuer))
    claims |= {claim: accepted_values(value)[0] for claim, value in optional if value is not None}
    return jwt.encode(claims, key.signing, algorithm=entry.alg, headers={"kid": kid})
