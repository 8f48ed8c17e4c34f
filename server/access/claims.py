"""Turns the claims of a token with a valid signature into an identity."""

from __future__ import annotations

import hashlib
import re
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from ..common.errors import Unauthenticated
from ..common.names import DEFAULT_WORKSPACE, is_project_id, is_workspace_name
from .auth import LEEWAY_SECONDS, PERSONAL_PREFIX, Identity, is_valid_user
from .key_file import KeyEntry, Organizations, accepted_values, json_object
from .roles import RoleClaim, read_claim

Claims = Mapping[str, Any]
#: The first of these names the application. Cognito's access tokens and Clerk's session tokens have no `aud`.
AUDIENCE_CLAIMS = ("aud", "client_id", "azp")
#: A later time was written in milliseconds, and would never come.
MAX_UNIX_SECONDS = 10**11
HASH_DIGITS = 24
ends_with_hash = re.compile(rf"--[0-9a-f]{{{HASH_DIGITS}}}$").search


class TokenRefused(Unauthenticated):
    """`reason` is for the operator. The client gets the same message for all reasons."""

    def __init__(self, reason: str) -> None:
        self.reason = reason


class VerifiedToken(NamedTuple):
    """`ignored`: the claims that look like grants but give nothing, each with the reason."""

    identity: Identity
    entry: KeyEntry
    ignored: list[str]


def read_claims(claims: Claims, entry: KeyEntry) -> VerifiedToken:
    """Unknown claims are ignored (RFC 7519 section 4). Raises TokenRefused."""
    _check_issuer_and_audience(claims, entry)
    _check_times(claims)
    subject = _as_id(_claim(claims, entry.user_claim))
    if subject is None or not is_valid_user(entry.prefix + subject):
        raise TokenRefused(f"the claim `{entry.user_claim}` is missing, too long or reserved; it must name the user")
    ignored: list[str] = []
    workspaces = _valid_grants(_grants(claims, "workspaces", ignored), "workspaces", ignored)
    if entry.organizations is not None:
        workspaces = _organization_grants(claims, entry.organizations, entry.prefix, ignored) | workspaces
    listed = _grants(claims, "projects", ignored)
    projects = _valid_grants(listed, "projects", ignored)
    admin = claims.get("admin")
    if not isinstance(admin, bool | None):
        ignored.append("claim `admin`: expected true or false")
    # A role for a project overrides a lesser one for its workspace, so ignoring it could reveal more.
    may_reveal_more = any(map(is_project_id, listed.keys() - projects.keys())) and any(
        read_claim(role).name not in ("owner", "editor", "member") for role in workspaces.values()
    )
    if may_reveal_more or (ignored and not entry.is_provider):
        raise TokenRefused("; ".join(ignored))
    if admin is True and not entry.can_name_operators:
        ignored.append(f'claim `admin`: the {entry} needs "admin": true to name operators')
    name = _claim(claims, entry.name_claim)
    identity = Identity(
        entry.prefix + subject,
        workspaces,
        projects,
        admin=admin is True and entry.can_name_operators,
        name=name if isinstance(name, str) else None,
        expires=float(claims["exp"]),
    )
    return VerifiedToken(identity, entry, ignored)


def organization_workspace(id: str) -> str:
    """The id itself if it can name a workspace. Customers may choose ids, so no two of them give the same name."""
    is_reserved = id == DEFAULT_WORKSPACE or id.startswith(PERSONAL_PREFIX) or ends_with_hash(id)
    if is_workspace_name(id) and not is_reserved:
        return id
    readable = re.sub("[^a-z0-9]+", "_", id.lower()).strip("_")[:36] or "org"
    return f"{readable}--{hashlib.sha256(id.encode()).hexdigest()[:HASH_DIGITS]}"


def _check_issuer_and_audience(claims: Claims, entry: KeyEntry) -> None:
    if entry.issuer is not None and claims.get("iss") not in accepted_values(entry.issuer):
        raise TokenRefused(f"`iss` is {claims.get('iss')!r}, but the key file has the issuer {entry.issuer!r}")
    if entry.audience is None:
        if claims.get("aud"):  # RFC 7519 section 4.1.3
            raise TokenRefused(f"`aud` is {claims['aud']!r}, but the key file has no audience")
        return
    name = next((name for name in AUDIENCE_CLAIMS if claims.get(name)), "aud")
    value = claims.get(name)
    if not any(each in accepted_values(entry.audience) for each in (value if isinstance(value, list) else [value])):
        raise TokenRefused(f"`{name}` is {value!r}, but the key file has the audience {entry.audience!r}")


def _check_times(claims: Claims) -> None:
    now = time.time()
    if _unix_time(claims, "exp") + LEEWAY_SECONDS < now:
        raise TokenRefused("it has expired (`exp`)")
    for name in ("nbf", "iat"):
        if claims.get(name) is not None and _unix_time(claims, name) - LEEWAY_SECONDS > now:
            raise TokenRefused(f"it is not valid yet (`{name}`); check the clocks of this server and the login service")


def _unix_time(claims: Claims, name: str) -> float:
    value = claims.get(name)
    if not isinstance(value, int | float) or not 0 <= value < MAX_UNIX_SECONDS:
        raise TokenRefused(f"`{name}` must be a number of seconds since 1970")
    return value


def _grants(claims: Claims, name: str, ignored: list[str]) -> dict[str, Any]:
    value = claims.get(name)
    if isinstance(value, str):  # the custom claims of some providers can only be texts
        with suppress(ValueError, RecursionError):
            value = json_object(value)
    if isinstance(value, dict):
        return value
    if value:  # PHP writes an empty object as []
        ignored.append(f"claim `{name}`: expected an object whose values are roles")
    return {}


def _valid_grants(grants: Mapping[str, Any], name: str, ignored: list[str]) -> dict[str, RoleClaim]:
    valid = {}
    for target, role in grants.items():
        alone: dict[str, Any] = {name: {target: role}}
        try:
            Identity("", **alone)
        except ValueError as problem:
            ignored.append(f"claim `{name}`, member {target!r}: {str(problem).removeprefix(f'{name}: ')}")
        else:
            valid[target] = role
    return valid


def _organization_grants(claims: Claims, rule: Organizations, prefix: str, ignored: list[str]) -> dict[str, RoleClaim]:
    ids = _ids(claims, rule.claim, ignored)
    held = [] if rule.role_claim is None else _ids(claims, rule.role_claim, ignored)
    role = next((role for name, role in rule.roles.items() if name in held), rule.role)
    if role is not None:
        return {organization_workspace(prefix + id): role for id in ids}
    if ids:
        ignored.append(f"claim `{rule.claim}`: `{rule.role_claim}` is {held!r}, which has no role in the key file")
    return {}


def _ids(claims: Claims, name: str, ignored: list[str]) -> list[str]:
    """One id, a list of ids, or the keys of an object."""
    value = _claim(claims, name)
    if value is None or value == "":
        return []
    ids = [_as_id(each) for each in (value if isinstance(value, list | dict) else [value])]
    if None in ids:
        ignored.append(f"claim `{name}`: expected texts or integers")
    return [id for id in ids if id is not None]


def _as_id(value: Any) -> str | None:
    return str(value) if type(value) is int or (isinstance(value, str) and value and value.isprintable()) else None


def _claim(claims: Claims, path: str) -> Any:
    """The claim with this name, which may be a URL. Otherwise, dots lead into objects."""
    if path in claims:
        return claims[path]
    outer, dot, last = path.rpartition(".")
    parent = _claim(claims, outer) if dot else None
    return parent.get(last) if isinstance(parent, dict) else None
