"""The format of the key file (docs/providers.md). Every member takes effect or is refused with its place."""

from __future__ import annotations

import base64
import json
from itertools import permutations
from pathlib import Path
from typing import Annotated, Any
from urllib.parse import urlsplit

import jwt
import msgspec
from msgspec import Meta, Struct
from msgspec.structs import replace

from ..common.errors import ShareliteError
from .auth import is_valid_user
from .roles import RoleClaim, read_claim

SECRET_ALGORITHMS = ("HS256", "HS384", "HS512")
PUBLIC_KEY_ALGORITHMS = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA")
NonEmpty = Annotated[str, Meta(min_length=1)]
#: The values that a claim may have.
Accepted = NonEmpty | Annotated[tuple[NonEmpty, ...], Meta(min_length=1)] | None


class KeysInvalid(ShareliteError):
    """The key file is missing or invalid."""

    code = "keys_invalid"

    def __init__(self, path: Path, why: str) -> None:
        self.message = f"{path}: {why}"


class Organizations(Struct, frozen=True, forbid_unknown_fields=True):
    """Makes a workspace of each organization in `claim`. The user gets the first of `roles` that `role_claim` names,
    or else `role`."""

    claim: NonEmpty
    role: RoleClaim | None = None
    role_claim: NonEmpty | None = None
    roles: dict[str, RoleClaim] = {}

    def __post_init__(self) -> None:
        if bool(self.roles) != bool(self.role_claim) or not (self.roles or self.role):
            raise ValueError("expected `role`, or `role_claim` with `roles`, or all three")
        for role in (self.role, *self.roles.values()):
            if role is not None:
                read_claim(role)


class KeyEntry(Struct, frozen=True, forbid_unknown_fields=True):
    """A key or a key set, bound to one algorithm, and how to read the tokens that it verifies."""

    alg: str
    kid: str | None = None
    secret: str | None = None
    public: str | None = None
    private: str | None = None
    jwks: NonEmpty | None = None
    issuer: Accepted = None
    audience: Accepted = None
    prefix: str = ""
    admin: bool | None = None
    user_claim: NonEmpty = "sub"
    name_claim: NonEmpty = "name"
    organizations: Organizations | None = None

    def __post_init__(self) -> None:
        if sum(each is not None for each in (self.secret, self.public, self.private, self.jwks)) != 1:
            raise ValueError("expected exactly one of `secret`, `public`, `private` and `jwks`")
        algorithms = PUBLIC_KEY_ALGORITHMS if self.secret is None else SECRET_ALGORITHMS
        if self.alg not in algorithms:
            raise ValueError(f"`alg` must be one of {', '.join(algorithms)} for this kind of key, not {self.alg!r}")
        if self.prefix and not is_valid_user(self.prefix + "0"):
            raise ValueError("`prefix` is reserved, too long or not printable")
        if self.jwks is None:
            if self.kid is None:
                raise ValueError("`kid` is missing")
            self.key_pair()
        elif self.kid is not None:
            raise ValueError("remove `kid`: a key set names its own keys")
        elif (url := urlsplit(self.jwks)).scheme == "http" and url.hostname not in ("127.0.0.1", "localhost"):
            raise ValueError("the URL in `jwks` must start with https://")

    def __repr__(self) -> str:
        return f"key {self.kid!r}" if self.jwks is None else f"key set {self.jwks}"

    @property
    def is_provider(self) -> bool:
        """Whether another service issues the tokens, which may use our claims for something else."""
        return self.jwks is not None or bool(self.prefix) or self.organizations is not None

    @property
    def can_name_operators(self) -> bool:
        return not self.is_provider if self.admin is None else self.admin

    def key_pair(self) -> tuple[Any, Any]:
        """The key that verifies, and the one that signs or None. Not for key sets."""
        if self.secret is not None:
            try:
                secret = base64.b64decode(self.secret + "=" * (-len(self.secret) % 4), b"-_", validate=True)
            except ValueError:
                raise ValueError("`secret` must be encoded as base64url") from None
            if len(secret) < (needed := int(self.alg[2:]) // 8):  # RFC 7518 section 3.2
                raise ValueError(f"`secret` must have at least {needed} bytes")
            return secret, secret
        try:
            key = jwt.get_algorithm_by_name(self.alg).prepare_key(self.public or self.private)
        except (jwt.PyJWTError, ValueError, TypeError):
            raise ValueError(f"expected a key for {self.alg} in PEM format") from None
        if hasattr(key, "sign") != (self.private is not None):
            raise ValueError("`public` takes a public key, and `private` a private one")
        return (key, None) if self.private is None else (key.public_key(), key)


class KeyFile(Struct, frozen=True, forbid_unknown_fields=True):
    """`issuer` and `audience` apply to the entries that have none."""

    keys: Annotated[list[KeyEntry], Meta(min_length=1)]
    issuer: Accepted = None
    audience: Accepted = None


def read_key_file(path: Path) -> list[KeyEntry]:
    """Raises KeysInvalid."""
    try:
        file = msgspec.convert(json_object(path.read_bytes()), KeyFile)
    except FileNotFoundError:
        raise KeysInvalid(path, "file not found; create it with `sharelite token --create` (see its --help)") from None
    except OSError as problem:
        raise KeysInvalid(path, problem.strerror or "cannot be read") from None
    except (json.JSONDecodeError, UnicodeDecodeError) as problem:
        raise KeysInvalid(path, f"not valid JSON ({problem}); `sharelite token --help` shows a key file") from None
    except ValueError as problem:
        raise KeysInvalid(path, f"{problem}; `sharelite token --help` shows a key file") from None
    entries = [
        replace(entry, issuer=entry.issuer or file.issuer, audience=entry.audience or file.audience)
        for entry in file.keys
    ]
    for one, other in permutations(entries, 2):
        if one.kid is not None and one.kid == other.kid:
            raise KeysInvalid(path, f"{one} occurs twice; use a different `kid` for each")
        if one.is_provider and other.is_provider and _can_confuse_users(one, other):
            advice = "give each a `prefix` that no other one begins with, so that their users differ"
            raise KeysInvalid(path, f"{one} and {other}: {advice}")
    return entries


def _can_confuse_users(one: KeyEntry, other: KeyEntry) -> bool:
    """One service has several entries while it replaces its secret or its algorithm."""
    is_same_service = (one.prefix, one.issuer, one.jwks) == (other.prefix, other.issuer, other.jwks)
    return one.prefix.startswith(other.prefix) and not is_same_service


def accepted_values(accepted: Accepted) -> tuple[str, ...]:
    return (accepted,) if isinstance(accepted, str) else accepted or ()


def json_object(text: bytes | str) -> dict[str, Any]:
    """Decode an object without duplicate members, which other parsers may interpret differently. Raises ValueError."""
    value = json.loads(text, object_pairs_hook=_reject_duplicates)
    if not isinstance(value, dict):
        raise ValueError("expected a JSON object")
    return value


def _reject_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    members: dict[str, Any] = {}
    for name, value in pairs:
        if name in members:
            raise ValueError(f"the member {name[:64]!r} occurs twice")
        members[name] = value
    return members
