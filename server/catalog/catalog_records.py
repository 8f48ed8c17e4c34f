"""The tables of the catalog as a contract, and their rows as structs."""

from __future__ import annotations

import time
from typing import Any, Literal, get_args

import msgspec
from msgspec import Struct

from ..common.errors import Rejected
from ..common.model import ValidationError
from ..common.names import DEFAULT_WORKSPACE

MAX_META_BYTES = 16 * 1024
#: Metadata appears in the lists of other users, whose JSON parsers limit the depth.
MAX_META_DEPTH = 32
#: See `role_text` in `access/roles.py`.
ROLE = {"type": "string"}
PROJECT_REFERENCE = {"type": "string", "x-sql": {"references": "project", "onDelete": "cascade"}}
CURSOR = {"epoch": {"type": "string"}, "version": {"type": "integer"}, "saved": {"type": "integer"}}
QUOTA_COLUMNS = ("quota_projects", "quota_bytes", "quota_open_projects", "quota_connections")
SlotState = Literal["arriving", "owned", "leaving", "left"]
CONTRACT: dict[str, Any] = {
    "$schema": "https://json-schema.org/draft/2020-12/schema",
    "title": "catalog",
    "type": "object",
    "properties": {
        "workspace": {
            "type": "array",
            "x-sql": {"key": "name", "index": ["deleting", ["retention_days", "name"]]},
            "items": {
                "type": "object",
                "required": ["name"],
                "properties": {
                    "name": {"type": "string"},
                    "retention_days": {"type": "number"},
                    "deleting": {"type": "boolean", "default": False},
                    **{name: {"type": "integer", "minimum": 0} for name in QUOTA_COLUMNS},
                },
            },
        },
        # The ids of deleted projects, for a node or a backup that has missed the deletion. The catalog's history is no
        # substitute, because it is dropped.
        "tombstone": {
            "type": "array",
            "items": {"type": "object", "required": ["id"], "properties": {"id": {"type": "string"}}},
        },
        "project": {
            "type": "array",
            "x-sql": {
                "unique": [["workspace", "fold"]],
                "index": [
                    ["workspace", "created"],
                    ["workspace", "sort_title", "id"],
                    ["workspace", "by", "request"],
                    "created",
                    ["sort_title", "id"],
                    "state",
                    ["contract", "id"],
                ],
            },
            "items": {
                "type": "object",
                "required": ["id", "workspace", "title", "sort_title", "meta", "state", "created", "by"],
                "properties": {
                    "id": {"type": "string", "pattern": "^[0-9a-f]{32}$"},
                    "workspace": {"type": "string", "x-sql": {"references": "workspace"}},
                    "name": {"type": "string"},
                    "fold": {"type": "string"},
                    "title": {"type": "string"},
                    "sort_title": {"type": "string"},
                    "contract": {"type": "string"},
                    "public": {"type": ["boolean", "string"]},
                    "state": {"enum": ["creating", "restoring", "ready", "deleting"], "type": "string"},
                    "created": {"type": "integer"},
                    "by": {"type": "string"},
                    "request": {"type": "string"},
                    "meta": {"type": "string"},
                },
            },
        },
        "usage": {
            "type": "array",
            "x-sql": {"key": ["workspace", "project"], "index": ["project"]},
            "items": {
                "type": "object",
                "required": ["workspace", "project", "bytes"],
                "properties": {
                    "workspace": {"type": "string"},
                    "project": PROJECT_REFERENCE,
                    "bytes": {"type": "integer"},
                },
            },
        },
        # Assets count for the workspace, because forks share them.
        "asset_usage": {
            "type": "array",
            "x-sql": {"key": "workspace"},
            "items": {
                "type": "object",
                "required": ["workspace", "bytes"],
                "properties": {
                    "workspace": {"type": "string", "x-sql": {"references": "workspace", "onDelete": "cascade"}},
                    "bytes": {"type": "integer"},
                },
            },
        },
        "contract": {
            "type": "array",
            "x-sql": {"key": ["name", "version"]},
            "items": {
                "type": "object",
                "required": ["name", "version", "hash", "document", "created", "by"],
                "properties": {
                    "name": {"type": "string"},
                    "version": {"type": "integer", "minimum": 1},
                    "hash": {"type": "string"},
                    "document": {"type": "string"},
                    "created": {"type": "integer"},
                    "by": {"type": "string"},
                },
            },
        },
        "node": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["id", "incarnation", "raft", "peer", "url"],
                "properties": {
                    "id": {"type": "string"},
                    "incarnation": {"type": "integer", "minimum": 1},
                    "raft": {"type": "string"},
                    "peer": {"type": "string"},
                    "url": {"type": "string"},
                },
            },
        },
        "slot": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["id", "state", "generation", "is_final"],
                "properties": {
                    "id": {"type": "string", "pattern": "^[0-9a-f]{2}$"},
                    "state": {"enum": list(get_args(SlotState)), "type": "string"},
                    "generation": {"type": "integer", "minimum": 1},
                    "shard": {"type": "integer", "minimum": 0},
                    "is_final": {"type": "boolean"},
                },
            },
        },
        # One row, once the server has been a shard: see `shards/moves/shard_identity.py`.
        "shard": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["id", "number", "key_hash"],
                "properties": {
                    "id": {"type": "string"},
                    "number": {"type": "integer", "minimum": 0},
                    "key_hash": {"type": "string"},
                    "deployment": {"type": "string"},
                },
            },
        },
        "member": {
            "type": "array",
            "x-sql": {"key": ["project", "id"], "index": [["user", "workspace"]]},
            "items": {
                "type": "object",
                "required": ["project", "id", "workspace", "user", "role", "created", "by"],
                "properties": {
                    "project": PROJECT_REFERENCE,
                    "id": {"type": "string"},
                    "workspace": {"type": "string"},
                    "user": {"type": "string"},
                    "role": ROLE,
                    "created": {"type": "integer"},
                    "by": {"type": "string"},
                    "name": {"type": "string"},
                },
            },
        },
        "link": {
            "type": "array",
            "x-sql": {"key": ["project", "id"], "index": [["workspace", "by"]]},
            "items": {
                "type": "object",
                "required": ["project", "id", "workspace", "role", "created", "by"],
                "properties": {
                    "project": PROJECT_REFERENCE,
                    "id": {"type": "string"},
                    "workspace": {"type": "string"},
                    "role": ROLE,
                    "created": {"type": "integer"},
                    "by": {"type": "string"},
                    "expires": {"type": "integer"},
                },
            },
        },
        "webhook": {
            "type": "array",
            "x-sql": {"index": ["workspace"]},
            "items": {
                "type": "object",
                "required": ["id", "workspace", "url", "secret", "events", "created", "by", "dropped"],
                "properties": {
                    "id": {"type": "string"},
                    "workspace": {"type": "string", "x-sql": {"references": "workspace", "onDelete": "cascade"}},
                    "url": {"type": "string"},
                    "secret": {"type": "string"},
                    "events": {"type": "string"},
                    "created": {"type": "integer"},
                    "by": {"type": "string"},
                    "last_success": {"type": "integer"},
                    "last_failure": {"type": "integer"},
                    "problem": {"type": "string"},
                    "dropped": {"type": "integer"},
                    "paused_until": {"type": "integer"},
                },
            },
        },
        "webhook_event": {
            "type": "array",
            "x-sql": {
                "key": ["webhook", "id"],
                "index": [["webhook", "number"], ["webhook", "project", "number"], ["webhook", "due", "number"]],
            },
            "items": {
                "type": "object",
                "required": ["webhook", "id", "number", "project", "body"],
                "properties": {
                    "webhook": {"type": "string", "x-sql": {"references": "webhook", "onDelete": "cascade"}},
                    "id": {"type": "string"},
                    "number": {"type": "integer"},
                    "project": {"type": "string"},
                    "body": {"type": "string"},
                    "failures": {"type": "integer"},
                    "due": {"type": "integer"},
                },
            },
        },
        "webhook_catalog_cursor": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["id", *CURSOR],
                "properties": {"id": {"type": "string"}, **CURSOR},
            },
        },
        "webhook_project_cursor": {
            "type": "array",
            "x-sql": {"key": "project"},
            "items": {
                "type": "object",
                "required": ["project", *CURSOR],
                "properties": {"project": PROJECT_REFERENCE, **CURSOR},
            },
        },
    },
}


class WorkspaceRecord(Struct, frozen=True):
    """The settings of a workspace. `retention_days`: older history is dropped; None keeps all of it. A quota of
    None stands for the server's default."""

    name: str
    retention_days: float | None = None
    deleting: bool = False
    quota_projects: int | None = None
    quota_bytes: int | None = None
    quota_open_projects: int | None = None
    quota_connections: int | None = None


class ProjectSettings(Struct, frozen=True):
    """What the creator of a project chooses. `meta`: a JSON object as text. `request`: the id of the request, if it
    has one. `public`: true lets everyone read it, and a text gives everyone that role of its contract.
    `has_owner`: the creator becomes a member with the role owner, with the display name `owner_name`."""

    name: str | None = None
    workspace: str = DEFAULT_WORKSPACE
    title: str = ""
    meta: str = "{}"
    public: bool | str = False
    request: str | None = None
    has_owner: bool = False
    owner_name: str | None = None


class ProjectRecord(Struct, frozen=True):
    """A project in the catalog. `contract`: the named contract that it uses, or None if it has its own. See also
    `ProjectSettings`."""

    id: str
    workspace: str
    state: str
    created: int
    by: str
    name: str | None = None
    title: str = ""
    meta: str = "{}"
    contract: str | None = None
    public: bool | str = False
    request: str | None = None

    @property
    def shown_title(self) -> str:
        """The title, or the name if there is no title."""
        return self.title or self.name or ""

    @property
    def label(self) -> str:
        """For messages and file names. It is never empty."""
        return self.name or self.title or self.id


class MemberRecord(Struct, frozen=True):
    """The role of a user in a project. `id`: a hash of the user. `created`: when the role was set; `name`: for
    display."""

    project: str
    id: str
    workspace: str
    user: str
    role: str
    created: int
    by: str
    name: str | None = None


class LinkRecord(Struct, frozen=True):
    """A secret that gives a role in a project. `id`: a hash of the secret. `expires`: milliseconds since 1970."""

    project: str
    id: str
    workspace: str
    role: str
    created: int
    by: str
    expires: int | None = None


class ContractRecord(Struct, frozen=True):
    """One version of a named contract."""

    name: str
    version: int
    hash: str
    document: dict[str, Any]
    created: int
    by: str


class NodeRecord(Struct, frozen=True):
    """A cluster node and its addresses. Its incarnation increases when it rejoins after losing its data."""

    id: str
    incarnation: int
    raft: str
    peer: str
    url: str


class SlotRecord(Struct, frozen=True):
    """A slot on one shard. `generation` increases with each move, so the highest one belongs to the newest owner.

    arriving  it is being copied from `shard`, and gets `generation` when it is owned. `is_final`: that shard is asked
              to give it up, so the move can no longer be cancelled
    owned     this shard serves it. `shard`, if set, is the former owner, which still has its copy
    leaving   `shard` has it, or gets it, with `generation`: this shard has given it up for good, or has cancelled its
              arrival. `is_final`: the copy here is no longer needed, and is being deleted
    left      the same, and no node has anything of it, except for its tombstones
    """

    id: str
    state: SlotState
    generation: int
    shard: int | None = None
    is_final: bool = False


def encode_meta(meta: dict[str, Any]) -> str:
    """The metadata of a project as it is stored. Raises Rejected `invalid`."""
    encoded = msgspec.json.encode(meta)
    if len(encoded) > MAX_META_BYTES:
        why = f"has {len(encoded):,} bytes as JSON, the limit is {MAX_META_BYTES:,}"
    elif _is_deeper(meta, MAX_META_DEPTH):
        why = f"has more than {MAX_META_DEPTH} levels of objects and arrays"
    else:
        return encoded.decode()
    raise Rejected("invalid", f"meta {why}; store such values in the project", (ValidationError(why, pointer="/meta"),))


def _is_deeper(value: Any, levels: int) -> bool:
    if not isinstance(value, dict | list | tuple):
        return False
    items = value.values() if isinstance(value, dict) else value
    return levels == 0 or any(_is_deeper(item, levels - 1) for item in items)


def now() -> int:
    """The time in the unit of all records: milliseconds since 1970."""
    return time.time_ns() // 1_000_000
