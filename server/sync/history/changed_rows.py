"""Finds the rows changed between two versions, to update data derived from them, such as search indexes."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

import apsw
import msgspec
from msgspec import Struct

from ...common.json_values import decode_value
from ...common.model import Key
from ..log.dropped_history import dropped_version
from ..log.project_log import read_commits
from ..log.schema_steps import rewrites_rows

PAGE = 1000
PAGE_BYTES = 4 << 20
#: Maximum number of commits or rows. Beyond this, everything counts as changed.
MAX_TRACKED = 100_000

KeysByTable = dict[str, set[Key]]


class _Commit(Struct):
    """The fields of a commit needed here."""

    changes: list[tuple[Any, ...]] = []
    steps: list[str] = []
    base: Any = None


_decode_commit = msgspec.json.Decoder(_Commit).decode


def changed_keys(log: apsw.Connection, after: int, version: int, tables: Collection[str]) -> KeysByTable | None:
    """Return the keys of the rows changed in `tables` after version `after`, up to `version`.

    None means that any row may have changed: there were too many changes, a commit rewrote tables, or the log lacks
    some of the commits.
    """
    found: KeysByTable = {table: set() for table in tables}
    if version - after > MAX_TRACKED or after < dropped_version(log):
        return None
    while after < version:
        page = read_commits(log, after, min(PAGE, version - after), PAGE_BYTES)
        if not page:
            return None
        for encoded in page:
            commit = _decode_commit(encoded.json)
            after = encoded.version
            if commit.base is not None or rewrites_rows(commit.steps):
                return None
            for _, table, key, *_ in commit.changes:
                if table in found:
                    found[table].add(tuple(map(decode_value, key)))
        if sum(map(len, found.values())) > MAX_TRACKED:
            return None
    return found
