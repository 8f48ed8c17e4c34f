"""Finds the slot of a request from its URL alone. Routers and shards use the same function."""

from __future__ import annotations

import re

from ..common.names import DEFAULT_WORKSPACE, ID_DIGITS, WORKSPACE_NAME
from ..common.slots import slot_of_id, slot_of_workspace

#: Also part of the configuration for nginx.
PATHS_WITH_ID = "/v1/(?:projects|snapshots|assets|imports)/"
WITH_ID = re.compile(rf"{PATHS_WITH_ID}([0-9a-f]{{{ID_DIGITS}}})(?:/|\Z)")
WITH_WORKSPACE = re.compile(rf"/v1/workspaces/({WORKSPACE_NAME})(?:/|\Z)")


def slot_of_request(method: str, path: str) -> str | None:
    """None if any shard can answer. `path` is percent-decoded, and has no prefix and no query."""
    if found := WITH_ID.match(path):
        return slot_of_id(found[1])
    if found := WITH_WORKSPACE.match(path):
        return slot_of_workspace(found[1])
    if path.startswith("/v1/projects/name:") or (method == "POST" and path in ("/v1/projects", "/v1/imports")):
        return slot_of_workspace(DEFAULT_WORKSPACE)
    return None
