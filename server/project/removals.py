"""Finds how far back a filtered copy can be read: to the newest commit that removed data from it (SPEC E230)."""

from __future__ import annotations

import apsw

from ..model import EncodedCommit
from ..sync.project_log import read_commits

#: Marks of a deleted row and of a schema change in the JSON of a commit. Quotes inside values are escaped, so no
#: removal is missed. A false match only shortens the readable history.
REMOVAL_MARKERS = (b'["d",', b'"kind":"schema"')
#: How much of the log is searched. Older commits are assumed to have removed something.
MAX_COMMITS = 1000
MAX_BYTES = 4 << 20


def may_remove_data(commit: EncodedCommit) -> bool:
    """Whether a commit may have removed rows or columns."""
    return any(mark in commit.json for mark in REMOVAL_MARKERS)


def newest_removal(log: apsw.Connection, version: int) -> int:
    """The newest version, up to `version`, whose commit may have removed something; 0 if there is none."""
    size = 0
    for removed in range(version, 1, -1):
        commit = read_commits(log, removed - 1, 1, 1)[0]
        size += len(commit.json)
        if may_remove_data(commit) or size > MAX_BYTES or version - removed == MAX_COMMITS:
            return removed
    return 0
