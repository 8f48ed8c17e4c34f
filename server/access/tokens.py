"""Access tokens: verification, key files and signing (SPEC P).

Tokens are JWTs. The server's key record determines the algorithm; `kid` only selects the record. Every defect of a
token but its size raises the same `Unauthenticated`, so that an attacker learns nothing.
"""

from __future__ import annotations

import asyncio
import base64
import hashlib
import json
import logging
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import lru_cache
from itertools import permutations
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import httpx
import jwt
import msgspec
from msgspec import Struct
from starlette.requests import HTTPConnection

from ..common.errors import ShareliteError, TokenTooLarge, Unauthenticated
from ..processes.budget import SizedCache
from .auth import LEEWAY_SECONDS, Identity, is_valid_user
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
#: Allowed algorithms for key sets. Symmetric ones are excluded, because their keys would be public.
KEY_SET_ALGORITHMS = ("RS256", "ES256", "PS256", "EdDSA")
#: `x5t` only names a certificate (RFC 7515 section 4.1.7), and is ignored. Headers that bring a key are refused.
HEADERS = frozenset({"alg", "typ", "kid", "cty", "x5t", "x5t#S256"})
#: All errors that parsing a token or a key set can raise.
INVALID_TOKEN_ERRORS = (
    jwt.PyJWTError, msgspec.ValidationError, ValueError, TypeError, KeyError, ArithmeticError, RecursionError, OSError,
    httpx.HTTPError,
)  # fmt: skip
#: After these errors, the token may still be valid for another key set.
OTHER_PROVIDER_ERRORS = (jwt.InvalidSignatureError, jwt.InvalidIssuerError, jwt.InvalidAudienceError)


class KeysInvalid(ShareliteError):
    """The key file is missing or invalid."""

    code = "keys_invalid"

    def __init__(self, path: Path, why: str) -> None:
        self.path = path
        self.why = why

    def __str__(self) -> str:
        return f"{self.path}: {self.why}"


class Provider(Struct, frozen=True):
    """How far an identity provider is trusted. `prefix` goes before its users; `admin`: it may name operators."""

    prefix: str = ""
    admin: bool = False


class Key(Struct, frozen=True):
    """A verification key, bound to one algorithm. `signing` is set if this server can also create tokens with it,
    `provider` if the key comes from a key set."""

    algorithm: str
    verifying: Any
    audience: str | None = None
    issuer: str | None = None
    signing: Any = None
    provider: Provider | None = None

    def claims(self, token: str) -> dict[str, Any]:
        """The claims of a token, after checking signature, expiry and audience. Raises jwt.PyJWTError."""
        claims: dict[str, Any] = jwt.decode(
            token,
            self.verifying,
            algorithms=[self.algorithm],
            audience=self.audience,
            issuer=self.issuer,
            leeway=LEEWAY_SECONDS,
            options={"require": ["exp", "sub"]},
        )
        return claims


class KeySet:
    """The keys of an identity provider, from a JWKS file or URL in the key file."""

    def __init__(
        self, source: Path | str, algorithm: str, audience: str | None, issuer: str | None, provider: Provider
    ) -> None:
        self.provider = provider
        self._source = source
        self._algorithm = algorithm
        self._audience = audience
        self._issuer = issuer
        self._keys: dict[str, Key] = {}
        #: The times of the last download attempt and of the last success.
        self._requested_at = self._loaded_at = float("-inf")
        self._download: asyncio.Task[None] | None = None

    def has_key(self, kid: str) -> bool:
        """Whether a key with this id can be used now."""
        return kid in self._keys and time.monotonic() - self._loaded_at < MAX_KEY_AGE_SECONDS

    async def key(self, kid: str) -> Key | None:
        """The key with this id. Waits for a new key set if the key is unknown, and briefly if the key is old."""
        now = time.monotonic()
        if not self.has_key(kid) or now - self._loaded_at >= LIFETIME_SECONDS:
            if now - self._requested_at >= REFRESH_SECONDS:
                self._requested_at = now
                # A task of its own: it continues if the client that caused it disconnects.
                self._download = asyncio.create_task(self._renew())
            if self._download is not None and not self._download.done():
                await asyncio.wait([self._download], timeout=WAIT_SECONDS if self.has_key(kid) else None)
        return self._keys[kid] if self.has_key(kid) else None

    async def _renew(self) -> None:
        started = self._requested_at
        try:
            async with asyncio.timeout(DOWNLOAD_SECONDS):
                self._keys = dict(self._read(await self._load()))
            self._loaded_at = started
        except INVALID_TOKEN_ERRORS as problem:
            logger.warning("cannot refresh a key set: %s", type(problem).__name__)

    async def _load(self) -> Any:
        if isinstance(self._source, Path):
            return json.loads(self._source.read_text("utf-8"))
        async with httpx.AsyncClient(timeout=None) as client:
            return (await client.get(self._source)).raise_for_status().json()

    def _read(self, document: Any) -> Iterable[tuple[str, Key]]:
        for entry in document["keys"]:
            is_usable = entry.get("use", "sig") == "sig" and entry.get("alg", self._algorithm) == self._algorithm
            if is_usable and isinstance(entry.get("kid"), str):
                key = jwt.PyJWK(entry, self._algorithm).key
                yield entry["kid"], Key(self._algorithm, key, self._audience, self._issuer, provider=self.provider)


class Keyring:
    """All keys of a server. Call it to authenticate a request."""

    def __init__(self, keys: Mapping[str, Key], sets: tuple[KeySet, ...] = ()) -> None:
        self.keys = keys
        self._sets = sets
        #: By the hash of the token, with the key that has verified it.
        self._verified = SizedCache[tuple[Key, Identity]](VERIFIED_BYTES)

    async def __call__(self, token: str | None, connection: HTTPConnection | None = None) -> Identity | None:
        return None if token is None else await self.identify(token)

    async def identify(self, token: str) -> Identity:
        """The identity in a token. Raises Unauthenticated for any defect."""
        if len(token) > MAX_TOKEN_LENGTH:
            raise TokenTooLarge(len(token), MAX_TOKEN_LENGTH)
        try:
            header = _header(token)
            kid = header.get("kid")
            if not isinstance(kid, str) or kid in self.keys:
                if (key := self._own_key(kid)) is None or header.get("alg") != key.algorithm:
                    raise Unauthenticated
                return self._verify(token, key)
            # Providers may use the same `kid`. Do not wait for the others if one is known to have the key.
            for each in sorted(self._sets, key=lambda each: not each.has_key(kid)):
                if (key := await each.key(kid)) is not None and header.get("alg") == key.algorithm:
                    with suppress(*OTHER_PROVIDER_ERRORS):
                        return self._verify(token, key)
            raise Unauthenticated
        except INVALID_TOKEN_ERRORS as problem:
            # The exception's message may quote the token, so only its name is kept.
            raise Unauthenticated from RuntimeError(type(problem).__name__)

    def _own_key(self, kid: Any) -> Key | None:
        if kid is None:
            return next(iter(self.keys.values())) if len(self.keys) == 1 and not self._sets else None
        return self.keys.get(kid) if isinstance(kid, str) else None

    def _verify(self, token: str, key: Key) -> Identity:
        """Checks the signature only once for each token and key."""
        digest = hashlib.sha256(token.encode()).digest()
        known = self._verified.find(digest)
        if known is not None and known[0] == key and not known[1].is_expired:
            return known[1]
        claims = key.claims(token)
        _json_object(token.split(".")[1])
        identity = _identity(claims, key.provider)
        self._verified.put(digest, (key, identity), IDENTITY_BYTES * len(token))
        return identity


def _header(token: str) -> Mapping[str, Any]:
    """The header of a token, which must not contain keys of its own."""
    if token.count(".") != 2:
        raise ValueError("not a token")
    return _parse_header(token.partition(".")[0])


@lru_cache(maxsize=64)  # all tokens of a key have the same one
def _parse_header(segment: str) -> Mapping[str, Any]:
    header = _json_object(segment)
    if not header.keys() <= HEADERS:
        raise ValueError("unsupported header")
    return header


def _json_object(segment: str) -> dict[str, Any]:
    """Decode a segment as a JSON object without duplicate members, which other parsers may interpret differently."""

    def reject_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        if len(dict(pairs)) != len(pairs):
            raise ValueError("duplicate member")
        return dict(pairs)

    value = json.loads(
        base64.urlsafe_b64decode(segment + "=" * (-len(segment) % 4)), object_pairs_hook=reject_duplicates
    )
    if not isinstance(value, dict):
        raise ValueError("not an object")
    return value


class Grants(Struct, omit_defaults=True):
    """The claims that grant roles; see `Identity`."""

    workspaces: dict[str, RoleClaim] = {}
    projects: dict[str, RoleClaim] = {}
    admin: bool = False


def _identity(claims: Mapping[str, Any], provider: Provider | None) -> Identity:
    subject = claims["sub"]
    user = subject if provider is None else provider.prefix + subject
    if not subject or not is_valid_user(user):
        raise ValueError("sub")
    name = claims.get("name")
    identity = Identity(
        user, name=name if isinstance(name, str) else None, expires=msgspec.convert(claims["exp"], float)
    )
    if provider is None:
        return _with_grants(identity, claims)
    # A provider may use the same claims for something else. Then they grant nothing, but the user is still signed in.
    with suppress(ValueError):
        return _with_grants(identity, claims if provider.admin else {**claims, "admin": False})
    return identity


def _with_grants(identity: Identity, claims: Mapping[str, Any]) -> Identity:
    """Raises ValueError."""
    grants = msgspec.convert(claims, Grants)
    return Identity(identity.user, grants.workspaces, grants.projects, grants.admin, identity.name, identity.expires)


def load_keys(path: Path) -> Keyring:
    """Read a key file (`sharelite token --help` shows an example). Raises KeysInvalid."""
    try:
        document = json.loads(path.read_text("utf-8"))
        entries = document["keys"]
        keys = {str(entry["kid"]): _parse_key(entry, document) for entry in entries if "jwks" not in entry}
        sets = tuple(_parse_key_set(entry, document, path.parent) for entry in entries if "jwks" in entry)
    except FileNotFoundError:
        raise KeysInvalid(path, "file not found; create it with `sharelite token --create` (see its --help)") from None
    except OSError as problem:
        raise KeysInvalid(path, problem.strerror or "cannot be read") from None
    except KeyError as problem:
        raise KeysInvalid(path, f"{problem.args[0]!r} is missing; `sharelite token --help` shows a key file") from None
    except (json.JSONDecodeError, UnicodeDecodeError) as problem:
        raise KeysInvalid(path, f"not valid JSON ({problem}); `sharelite token --help` shows a key file") from None
    except (ValueError, TypeError, AttributeError, jwt.PyJWTError) as problem:
        raise KeysInvalid(path, str(problem)) from None
    if len(keys) + len(sets) != len(entries) or not entries:
        raise KeysInvalid(path, "expected at least one key, and a different `kid` for each")
    if any(one.provider.prefix.startswith(other.provider.prefix) for one, other in permutations(sets, 2)):
        why = "with several key sets, give each a `prefix` that no other one begins with, so that their users differ"
        raise KeysInvalid(path, why)
    return Keyring(keys, sets)


def _parse_key(entry: Mapping[str, Any], document: Mapping[str, Any]) -> Key:
    algorithm = entry["alg"]
    audience, issuer = _audience_and_issuer(entry, document)
    if algorithm == "HS256":
        secret = base64.urlsafe_b64decode(entry["secret"] + "=" * (-len(entry["secret"]) % 4))
        if len(secret) < 32:
            raise ValueError(f"kid {entry['kid']!r}: the secret must have at least 32 bytes")
        return Key(algorithm, secret, audience, issuer, secret)
    if algorithm != "EdDSA":
        raise ValueError(f"kid {entry['kid']!r}: alg must be HS256 or EdDSA, not {algorithm!r}")
    prepare = jwt.get_algorithm_by_name("EdDSA").prepare_key
    signing = prepare(entry["private"]) if "private" in entry else None
    verifying = signing.public_key() if signing is not None else prepare(entry["public"])
    return Key(algorithm, verifying, audience, issuer, signing)


def _parse_key_set(entry: Mapping[str, Any], document: Mapping[str, Any], folder: Path) -> KeySet:
    source = entry["jwks"]
    algorithm = entry["alg"]
    if algorithm not in KEY_SET_ALGORITHMS:
        raise ValueError(f"jwks {source}: alg must be one of {', '.join(KEY_SET_ALGORITHMS)}, not {algorithm!r}")
    address = urlsplit(source)
    if address.scheme == "http" and address.hostname not in ("127.0.0.1", "localhost"):
        raise ValueError(f"jwks {source}: the URL must start with https://")
    location = source if address.scheme in ("http", "https") else folder / source
    return KeySet(location, algorithm, *_audience_and_issuer(entry, document), msgspec.convert(entry, Provider))


def _audience_and_issuer(entry: Mapping[str, Any], document: Mapping[str, Any]) -> tuple[str | None, str | None]:
    return entry.get("audience", document.get("audience")), entry.get("issuer", document.get("issuer"))


def issue(key: Key, kid: str, user: str, grants: Grants, seconds: int, name: str | None = None) -> str:
    """Create a token that is valid for `seconds` from now. The key must be able to sign."""
    now = int(time.time())
    claims: dict[str, Any] = {"sub": user, "iat": now, "exp": now + seconds, **msgspec.to_builtins(grants)}
    optional = (("name", name), ("aud", key.audience), ("iss", key.issuer))
    claims |= {claim: value for claim, value in optional if value is not None}
    return jwt.encode(claims, key.signing, algorithm=key.algorithm, headers={"kid": kid})
