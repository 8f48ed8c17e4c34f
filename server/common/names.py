"""Validates names given by users, and decides which names are equal.

File paths never contain these names, so the rules protect people from look-alikes, not the disk.
"""

from __future__ import annotations

import re
import secrets
import unicodedata
from typing import Any

from .errors import BadRequest, Rejected
from .json_values import SAFE_INTEGER
from .model import BUILT_IN_ROLES, MutationId, ValidationError
from .slots import slot_of_workspace

MAX_BYTES = 200
MAX_TITLE_CHARACTERS = 300
#: Normalizing takes quadratic time, so longer input is cut first. It stays invalid: at most four characters become one.
MAX_NORMALIZED_CHARACTERS = 4 * (MAX_TITLE_CHARACTERS + 1)
#: Length of a project id, in hexadecimal digits.
ID_DIGITS = 32
is_project_id = re.compile(rf"[0-9a-f]{{{ID_DIGITS}}}").fullmatch
#: The workspace of requests that name none.
DEFAULT_WORKSPACE = "default"
#: The id of the project that holds the catalog.
CATALOG_ID = "0" * 32
WORKSPACE_NAME = "[a-z0-9_-]{1,64}"
is_workspace_name = re.compile(WORKSPACE_NAME).fullmatch
#: The name of a role whose rules are in the grant itself.
CUSTOM_ROLE = "custom"
RESERVED_ROLES = (*BUILT_IN_ROLES, "member", CUSTOM_ROLE)
ROLE_NAME = re.compile(r"[\w-]{1,64}")
CONTRACT_NAME = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9._-]{0,62}[A-Za-z0-9])?")
#: Unicode categories of invisible characters: control, format, surrogate, private use, unassigned, line and paragraph
#: separators.
INVISIBLE_CATEGORIES = {"Cc", "Cf", "Cs", "Co", "Cn", "Zl", "Zp"}


def mutation_id(value: Any) -> MutationId | None:
    """Decode a mutation id from JSON. Raises BadRequest."""
    if value is None:
        return None
    if type(value) is list and len(value) == 2:
        client, counter = value
        if type(counter) is int and 0 < counter < SAFE_INTEGER and type(client) is str and is_project_id(client):
            return MutationId(client, counter)
    raise BadRequest('id: must be ["<32 hexadecimal digits>", <counter from 1>]')


def new_project_id(workspace: str) -> str:
    """A random id. Its first byte depends on the workspace alone, so that a router needs only the id."""
    return slot_of_workspace(workspace) + secrets.token_hex(ID_DIGITS // 2 - 1)


def with_workspace(workspace: str, label: str) -> str:
    """For lists and messages that span workspaces. The default one is omitted, as in `split_project_name`."""
    return label if workspace == DEFAULT_WORKSPACE else f"{workspace}/{label}"


def split_project_name(name: str, default: str = DEFAULT_WORKSPACE) -> tuple[str, str]:
    """Workspace and name of `acme/Plan`. Without a slash, the workspace is `default`."""
    workspace, slash, rest = name.partition("/")
    return (workspace, rest) if slash else (default, name)


def is_role_name(name: str) -> bool:
    return ROLE_NAME.fullmatch(name) is not None


def check_public(public: bool | str) -> None:
    """Check what `public` of a project is set to. Raises BadRequest."""
    if isinstance(public, str) and (public in RESERVED_ROLES or not is_role_name(public)):
        raise BadRequest("public: expected true to let everyone read, false, or a role of the contract")


def valid_workspace_name(name: str) -> str:
    """Raises BadRequest."""
    if not is_workspace_name(name):
        raise BadRequest(f"workspace {name[:80]!r}: use 1 to 64 lowercase letters, digits, '-' and '_'")
    return name


def valid_title(title: str) -> str:
    """Return the title of a project in Unicode normalization form C. Raises Rejected `invalid`."""
    title = unicodedata.normalize("NFC", title[:MAX_NORMALIZED_CHARACTERS])
    if len(title) > MAX_TITLE_CHARACTERS:
        why = f"has more than {MAX_TITLE_CHARACTERS} characters"
    elif any(unicodedata.category(character) in ("Cc", "Cs") for character in title):
        why = "contains a control character"
    else:
        return title
    raise Rejected("invalid", f"the title {why}", (ValidationError(why, pointer="/title"),))


def valid_project_name(name: str) -> str:
    """Validate a project name. It must not look like an id, because commands accept either."""
    name = valid_name(name)
    if is_project_id(folded(name)):
        raise _invalid_name("has the form of a project id (32 hexadecimal digits)")
    return name


def valid_name(name: str) -> str:
    """Return the name in Unicode normalization form C. Raises Rejected `invalid` with the reason."""
    name = unicodedata.normalize("NFC", name[:MAX_NORMALIZED_CHARACTERS]) if isinstance(name, str) else ""
    if not name or name != name.strip():
        raise _invalid_name("is empty, or begins or ends with a space")
    if len(name.encode("utf-8", "surrogatepass")) > MAX_BYTES:
        raise _invalid_name(f"has more than {MAX_BYTES} bytes")
    if any(unicodedata.category(character) in INVISIBLE_CATEGORIES for character in name):
        raise _invalid_name("contains an invisible character")
    if name in (".", "..") or any(character in name for character in '/\\"*<>?|`'):
        raise _invalid_name('is . or .., or contains one of / \\ " * < > ? | `')
    scripts = {_script(character) for character in name if character.isalpha()}
    if len(scripts & {"LATIN", "CYRILLIC", "GREEK"}) > 1:
        raise _invalid_name("mixes alphabets with similar letters")
    return name


def folded(name: str) -> str:
    """Return the form used to compare names; it ignores case, width and composition."""
    return unicodedata.normalize("NFKC", unicodedata.normalize("NFKC", name[:MAX_NORMALIZED_CHARACTERS]).casefold())


def valid_contract_name(name: str) -> str:
    """Validate a contract name.

    It is also a file name, so only letters, digits, dots, dashes and underscores are allowed.
    """
    if not CONTRACT_NAME.fullmatch(name) or ".." in name:
        raise Rejected("invalid", f"contract name {name[:80]!r}: use letters, digits, '.', '-' and '_', at most 64")
    return name


def _script(character: str) -> str:
    return unicodedata.name(character, "").split(" ", 1)[0]


def _invalid_name(why: str) -> Rejected:
    return Rejected("invalid", f"the name {why}", (ValidationError(why, pointer="/name"),))
