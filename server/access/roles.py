"""How tokens, members and links write down a role.

"editor"                                    a built-in role, or one of the contract
{"role": "contractor", "layers": ["L3"]}    with parameters
{"role": {"*": {"read": true}}}             the rules themselves, for a project whose contract has no roles
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from functools import lru_cache
from typing import Any

from ..common.model import GrantedRole
from ..common.names import CUSTOM_ROLE, is_role_name

#: A role in one of the forms above.
RoleClaim = str | dict[str, Any]
#: Of the parameters and rules of a grant, as JSON.
MAX_GRANT_BYTES = 8 * 1024
RESERVED_PARAMETERS = ("user", "readable", "role")
EDITOR = GrantedRole("editor")
OWNER = GrantedRole("owner")
READER = GrantedRole("reader")


def granted_role(role: Any, parameters: Mapping[str, Any]) -> GrantedRole:
    """Check the form of a role, given by its name or its rules. Raises ValueError."""
    if not isinstance(role, Mapping) and not (isinstance(role, str) and is_role_name(role) and role != CUSTOM_ROLE):
        raise ValueError("role: expected reader, editor, owner, the name of a role in the contract, or its rules")
    for name in parameters:
        if not name.isidentifier() or name in RESERVED_PARAMETERS:
            raise ValueError(f"{name[:64]!r} cannot be the name of a parameter")
    if isinstance(role, str):
        granted = GrantedRole(role, _encode(parameters))
    else:
        granted = GrantedRole(CUSTOM_ROLE, _encode(parameters), _encode(role))
    if parameters and (granted.is_built_in or role == "member"):
        raise ValueError(f"the role {role} has no parameters")
    if len(granted.parameters) + len(granted.rules or "") > MAX_GRANT_BYTES:
        raise ValueError(f"the rules and parameters of a role can have at most {MAX_GRANT_BYTES:,} bytes")
    return granted


def read_claim(claim: RoleClaim) -> GrantedRole:
    """Raises ValueError."""
    if isinstance(claim, Mapping):
        return granted_role(claim.get("role"), {name: value for name, value in claim.items() if name != "role"})
    return _named_role(claim) if isinstance(claim, str) else granted_role(claim, {})


@lru_cache(maxsize=256)
def _named_role(name: str) -> GrantedRole:
    return granted_role(name, {})


def role_text(role: GrantedRole) -> str:
    """A role as the catalog stores it: its name, or the JSON of its claim."""
    if role.rules is None and role.parameters == "{}":
        return role.name
    return _encode({"role": name_or_rules(role), **json.loads(role.parameters)})


@lru_cache(maxsize=256)
def read_role_text(text: str) -> GrantedRole:
    return read_claim(json.loads(text) if text.startswith("{") else text)


def name_or_rules(role: GrantedRole) -> str | dict[str, Any]:
    return role.name if role.rules is None else dict(json.loads(role.rules))


def _encode(value: Mapping[str, Any]) -> str:
    try:
        return json.dumps(dict(value), sort_keys=True, separators=(",", ":"), allow_nan=False) if value else "{}"
    except (TypeError, RecursionError):
        raise ValueError("the rules and parameters of a role must be JSON values") from None
