"""Reads the log backwards: recent commits, and the history of one row (SPEC H)."""

from __future__ import annotations

import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import apsw
import msgspec
from msgspec import Struct

from ...common.model import ContractChange, EncodedCommit, Key, MergeSource
from ..log.dropped_history import dropped_version
from ..log.project_log import read_commits
from ..wire_format import encode_json, encode_key

#: Commits read at once, and their size in bytes.
PAGE = 200
PAGE_BYTES = 4 << 20
#: Time limit for one page. The client requests the next page to continue.
PAGE_SECONDS = 0.5
#: What a list of commits tells about each: groups of changes, properties of a group, and bytes of a value as JSON.
MAX_GROUPS = 20
MAX_PROPERTIES = 20
MAX_VALUE_BYTES = 200


class CommitSummary(Struct, frozen=True, omit_defaults=True):
    """Author, time and kind of a commit."""

    v: int
    at: int
    by: str
    kind: str
    by_name: str | None = None
    tag: str | None = None
    restored: int | None = None
    source: MergeSource | None = None


class _CommitWithChanges(CommitSummary, frozen=True):
    """A commit whose changes are decoded only as far as needed to summarize them."""

    changes: list[tuple[Any, ...]] = []


class ChangeGroup(Struct, frozen=True):
    """The rows of one table that a commit inserted, updated or deleted. `properties`: the first that were updated.
    `first`: the first of these changes, without long values."""

    count: int
    properties: list[str]
    first: list[Any]


class Page(Struct, frozen=True):
    """A page of commits, newest first. `next` is the `before` value of the next page; None: no more commits.
    `first_version`: the oldest version that can be read; it is greater than 1 if history was dropped."""

    commits: list[dict[str, Any]]
    next: int | None
    first_version: int


_decode = msgspec.json.Decoder().decode
_decode_summary = msgspec.json.Decoder(CommitSummary).decode
_decode_with_changes = msgspec.json.Decoder(_CommitWithChanges).decode


def find_merges(after: int, end: int, log: apsw.Connection) -> dict[int, MergeSource]:
    """Return the merges after version `after`, up to `end`, with their source."""
    found: dict[int, MergeSource] = {}
    while after < end and (page := read_commits(log, after, min(PAGE, end - after), PAGE_BYTES)):
        for commit in page:
            after = commit.version
            if (
                b'"merge"' in commit.json
                and (head := _decode_summary(commit.json)).kind == "merge"
                and head.source is not None
            ):
                found[after] = head.source
    return found


def commit_page(log: apsw.Connection, before: int, limit: int) -> Page:
    """Return up to `limit` commits before a version, with the number of changed rows per table and a summary."""

    def describe(each: EncodedCommit) -> dict[str, Any]:
        commit = _decode_with_changes(each.json)
        rows = Counter(table for table, _ in {(change[1], repr(change[2])) for change in commit.changes})
        head = msgspec.to_builtins(_decode_summary(each.json))
        return {**head, "rows": dict(sorted(rows.items())), "groups": _change_groups(commit.changes)}

    return _scan_backwards(log, before, limit, describe)


def _change_groups(changes: Iterable[tuple[Any, ...]]) -> list[ChangeGroup]:
    """Group encoded changes by table and operation. A table comes before its nested lists."""
    grouped: defaultdict[tuple[str, str], list[tuple[Any, ...]]] = defaultdict(list)
    for change in changes:
        grouped[change[1], change[0]].append(change)
    groups = []
    for (_, op), group in sorted(grouped.items())[:MAX_GROUPS]:
        updated = dict.fromkeys(column for change in group for column in change[3]) if op == "u" else {}
        groups.append(ChangeGroup(len(group), list(updated)[:MAX_PROPERTIES], _without_long_values(group[0])))
    return groups


def _without_long_values(change: tuple[Any, ...]) -> list[Any]:
    op, table, key, *rows = change
    long = {name for row in rows if row for name, value in row.items() if len(encode_json(value)) > MAX_VALUE_BYTES}
    return [op, table, key, *(row and {name: row[name] for name in row if name not in long} for row in rows)]


def row_commits(
    log: apsw.Connection,
    table: str,
    key: Key,
    before: int,
    limit: int,
    column: str | None = None,
    contracts: Sequence[ContractChange] = (),
) -> Page:
    """Return up to `limit` commits before a version that changed a row, with the changes of that row only.

    `column` selects commits that changed this column. The time limit can end a page early, even without any commits;
    continue with `next`. `contracts`: the changes that led to these names; earlier commits have the former ones.
    """
    encoded_key = encode_key(key)
    key_text = encode_json(encoded_key)
    later = list(contracts)
    name: str | None = table
    field = column

    def describe(commit: EncodedCommit) -> dict[str, Any] | None:
        nonlocal name, field
        while later and later[-1].version > commit.version:
            names = later.pop().names
            name = name and _former_name(name, names.tables)
            field = name and field and _former_name(field, names.columns.get(name, {}))
        if name is None or b"%b,%b" % (encode_json(name), key_text) not in commit.json:
            return None
        changes = [each for each in _decode(commit.json)["changes"] if each[1] == name and each[2] == encoded_key]
        if column is not None:
            changes = [each for each in changes if each[0] != "u" or field in each[3]]
        return {**msgspec.to_builtins(_decode_summary(commit.json)), "changes": changes} if changes else None

    return _scan_backwards(log, before, limit, describe)


def _former_name(name: str, names: Mapping[str, str | None]) -> str | None:
    return next((former for former, now in names.items() if now == name), None if name in names else name)


def commit_summaries(log: apsw.Connection, versions: Iterable[int]) -> dict[int, CommitSummary]:
    """Return author and time of some commits."""
    return {version: _decode_summary(read_commits(log, version - 1, 1, 1)[0].json) for version in versions}


def _scan_backwards(
    log: apsw.Connection,
    before: int,
    limit: int,
    describe: Callable[[EncodedCommit], dict[str, Any] | None],
) -> Page:
    found: list[dict[str, Any]] = []
    deadline = time.monotonic() + PAGE_SECONDS
    dropped = dropped_version(log)
    while before > dropped + 1 and len(found) < limit and time.monotonic() < deadline:
        for each in reversed(_commits_before(log, before, min(PAGE, before - 1 - dropped))):
            before = each.version
            if (one := describe(each)) is not None:
                found.append(one)
                if len(found) >= limit:
                    break
    return Page(found, before if before > dropped + 1 else None, max(1, dropped))


def _commits_before(log: apsw.Connection, before: int, count: int) -> list[EncodedCommit]:
    """Return some of the commits directly before a version, in order."""
    start = before - 1 - count
    found: list[EncodedCommit] = []
    while start + 1 < before:
        found = read_commits(log, start, before - 1 - start, PAGE_BYTES)
        start = found[-1].version  # the page was cut at its size limit; read the rest
    return found
