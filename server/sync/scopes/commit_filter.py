"""Turns commits into the changes that each of many scopes sees (SPEC P34).

The log has only the changed cells, and the server remembers no rows for its clients. So a pass starts from the rows of
data.db and undoes the commits in memory, newest first. That gives each changed row before and after each commit. If
the filters that contain it differ, the rows that refer to it are tested too.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing
from operator import itemgetter
from typing import Any, cast

import apsw
import msgspec
from msgspec import Struct

from ...common.errors import CursorGone, HistoryDropped, Unavailable
from ...common.json_values import decode_value, decoded_size
from ...common.model import Change, EncodedCommit, Key, Row, Value
from ...processes.budget import Reservation
from ...schema.contract_table import Table
from ..history.version_diff import row_change
from ..log.project_log import EntryLost
from ..wire_format import encode_change, encode_json
from .filter_index import FilterIndex, FilterLink, Filters, IndexMatcher, MatchCache
from .rewound_rows import Columns, RewoundRows, RowsByKey, cells

#: Limits of one pass. Beyond them, loading a scope again is cheaper.
MAX_COMMITS = 10_000
MAX_ROWS = 100_000
MAX_MEMORY_BYTES = 256 << 20
MAX_SECONDS = 20.0
PAGE_COMMITS = 500
#: Memory is reserved in steps of this size.
RESERVATION_BYTES = 256 << 10
#: Estimated memory for each scope that gets a piece of a commit.
PIECE_BYTES = 100
#: The order of the changes in a table. Deletes free unique values. Rows can also swap these, which no order of updates
#: allows, so such rows are taken out and put back.
DELETE, TAKE_OUT, UPDATE, PUT_BACK, INSERT = range(5)

VERSION_AND_CONTRACT = 'SELECT version, contract_hash FROM "_sharelite" WHERE id<=2 ORDER BY id'
CONTRACT_CHANGED = "the contract has changed"
TOO_MANY_CHANGES = "too much has changed"

#: Returns at most this many commits after a version, and at least one if there is any.
ReadCommits = Callable[[int, int], list[EncodedCommit]]
#: The key of a row, and the row before and after a commit as a scope sees it. None: the scope does not hold it.
_RowStates = tuple[Key, Row | None, Row | None]
#: By the position of the table, the kind of change, the table, and the filters for which the rows change in this way.
_RowGroups = dict[tuple[int, int, str, Filters], list[_RowStates]]


class ScopedHeader(Struct, gc=False, omit_defaults=True):
    """What a scope may get of a commit besides changes. The last three members are only for its author."""

    v: int
    at: int
    by: str
    kind: str
    by_name: str | None = None
    id: tuple[str, int] | None = None
    tag: str | None = None
    skipped: list[int] | None = None
    unreverted: list[Any] | None = None


class _StoredCommit(ScopedHeader, gc=False):
    contract_hash: str | None = None
    changes: list[list[Any]] = []


_decode_commit = msgspec.json.Decoder(_StoredCommit).decode


class ScopedCommit(Struct, frozen=True, gc=False):
    """The part of a commit that all scopes share. Each of the texts ends with the bracket that opens `changes`."""

    version: int
    digest: str
    by: str
    for_others: bytes
    for_author: bytes


class FilteredCommits:
    """The result of a pass, up to `version`.

    `changes`: by scope, versions with pieces of JSON. Joined with commas, those of a version make its list of changes.
    `pushed`: by user, the versions of their commits that have a mutation id. `commits`: those that either one names.
    """

    def __init__(self, version: int, digest: str) -> None:
        self.version = version
        self.digest = digest
        self.commits: dict[int, ScopedCommit] = {}
        self.changes: defaultdict[str, list[tuple[int, bytes]]] = defaultdict(list)
        self.pushed: dict[str, list[int]] = {}
        #: Of the pieces and commits.
        self.size = 0
        #: The result is incomplete for cursors before this version, for this reason.
        self.first_cursor = 0
        self.reason = ""
        #: Whether the reason is the time limit of the request.
        self.is_out_of_time = False
        #: The same by scope, where too many rows have entered or left.
        self.first_cursors: dict[str, int] = {}

    def gone(self, scope: str, cursor: int) -> CursorGone | None:
        """Why the feed of a scope cannot continue from a cursor, if so."""
        if cursor < self.first_cursor:
            return CursorGone(self.reason)
        return CursorGone(TOO_MANY_CHANGES) if cursor < self.first_cursors.get(scope, 0) else None


class PassRequest(Struct, frozen=True):
    """Filter the commits after the version `after` up to `version`, whose log digest is `digest`. `recent`: the last
    of them, as far as they are in memory."""

    index: FilterIndex
    after: int
    version: int
    digest: str
    recent: Sequence[EncodedCommit] = ()
    seconds: float = MAX_SECONDS


def filter_commits(
    request: PassRequest, memory: Reservation, connection: apsw.Connection, read_commits: ReadCommits
) -> FilteredCommits:
    """Run a pass in one read transaction on data.db, which may be ahead of the request or behind it. `memory` keeps
    what the result takes. Raises Unavailable and Damaged."""
    result = FilteredCommits(request.version, request.digest)
    connection.execute("BEGIN")
    try:
        _BackwardPass(request, result, memory, connection, read_commits).run()
    finally:
        connection.execute("ROLLBACK")
        memory.release(max(0, memory.size - result.size))
    return result


class _BackwardPass:
    def __init__(
        self,
        request: PassRequest,
        result: FilteredCommits,
        memory: Reservation,
        connection: apsw.Connection,
        read_commits: ReadCommits,
    ) -> None:
        self._request = request
        self._result = result
        self._memory = memory
        self._read_commits = read_commits
        self._index = request.index
        self._tables = request.index.contract.tables
        position, contract = connection.execute(VERSION_AND_CONTRACT).fetchall()
        self._is_same_contract = contract[1] == request.index.contract.hash
        #: The version that `_rows` show.
        self._version = int.from_bytes(cast(bytes, position[0]), "big")
        self._rows = RewoundRows(connection, self._tables, self._spend)
        self._cache = MatchCache(self._spend)
        self._matcher = IndexMatcher(self._index, self._cache, self._rows.find, self._check_time)
        self._deadline = time.monotonic() + request.seconds
        self._spent = 0
        self._changes_left = self._referrers_left = MAX_ROWS

    def run(self) -> None:
        request = self._request
        complete_after = request.version
        try:
            if not self._is_same_contract:
                raise CursorGone(CONTRACT_CHANGED)
            for encoded in self._read(self._version, request.version):  # a full disk keeps data.db behind
                self._rows.advance(self._changes(self._decode(encoded)))
                self._version = encoded.version
            for encoded in self._newest_first(max(request.after, request.version - MAX_COMMITS)):
                self._undo(encoded)
                self._version = encoded.version - 1
                complete_after = min(complete_after, self._version)
            if complete_after > request.after:
                raise CursorGone(TOO_MANY_CHANGES)
        except CursorGone as gone:
            self._result.first_cursor = complete_after
            self._result.reason = gone.reason

    def _newest_first(self, after: int) -> Iterator[EncodedCommit]:
        recent = self._request.recent
        while (last := self._version) > after:
            if recent and recent[0].version <= last <= recent[-1].version:
                yield from reversed(recent[max(0, after + 1 - recent[0].version) : last + 1 - recent[0].version])
            else:
                known = recent[-1].version if recent and recent[-1].version < last else after
                yield from reversed(self._read(max(known, last - PAGE_COMMITS), last))

    def _read(self, after: int, last: int) -> list[EncodedCommit]:
        commits: list[EncodedCommit] = []
        while after < last:
            try:
                page = self._read_commits(after, last - after)
            except (HistoryDropped, EntryLost) as missing:
                raise CursorGone("the log no longer has these commits") from missing
            if not page:
                raise Unavailable("the log of this node is being restored")
            self._spend(sum([len(commit.json) for commit in page]))
            commits += page
            after = page[-1].version
        return commits

    def _decode(self, encoded: EncodedCommit) -> _StoredCommit:
        self._check_time()
        text = encoded.json
        self._spend(decoded_size(text) if len(text) > RESERVATION_BYTES else len(text))
        commit = _decode_commit(text)
        if commit.contract_hash is not None:
            raise CursorGone(CONTRACT_CHANGED)
        return commit

    def _changes(self, commit: _StoredCommit) -> list[Change]:
        """Those in tables that any scope can see."""
        visible = self._index.tables
        found = [change for change in commit.changes if change[1] in visible]
        self._changes_left -= len(found)
        if self._changes_left < 0:
            raise CursorGone(TOO_MANY_CHANGES)
        return [
            Change(op, table, tuple(map(decode_value, key)), _decoded(new), _decoded(old[0]) if old else None)
            for op, table, key, new, *old in found
        ]

    def _undo(self, encoded: EncodedCommit) -> None:
        """Go back one version, and add the commit to the result if it was requested."""
        commit = self._decode(encoded)
        changes = self._changes(commit)
        before, after = self._rows.around(reversed(changes))
        later = earlier = self._matcher
        if any(map(self._concerns_referrers, changes)):
            rows_before = _RowsBefore(self._rows, before, self._tables)
            earlier = IndexMatcher(self._index, self._cache, rows_before.find, self._check_time)
        if commit.v <= self._request.version:
            self._add(commit, encoded.digest, self._compare(before, after, earlier, later))
        self._rows.rewind(before)
        earlier.find_row = self._rows.find
        self._matcher = earlier

    def _concerns_referrers(self, change: Change) -> bool:
        table = self._index.tables[change.table]
        return bool(table.incoming) and (change.op != "u" or not table.deciding.isdisjoint(change.new or ()))

    def _compare(self, before: RowsByKey, after: RowsByKey, earlier: IndexMatcher, later: IndexMatcher) -> _RowGroups:
        """Find the rows that enter, change within and leave each filter."""
        groups: _RowGroups = {}
        rows = [(name, key, old, after[name, key]) for (name, key), old in before.items()]
        seen = set(before)
        for name, key, old, new in rows:  # it grows by the rows that refer to these
            self._check_time()
            table = self._index.tables[name]
            was = earlier.filters_of(table, old)
            now = later.filters_of(table, new)
            left, kept, entered = self._cache.split(was, now)
            if kept and old is not new:
                for kind in (TAKE_OUT, UPDATE, PUT_BACK) if table.unique else (UPDATE,):
                    groups.setdefault((table.position, kind, name, kept), []).append((key, old, new))
            if left:
                groups.setdefault((table.position, DELETE, name, left), []).append((key, old, None))
            if entered:
                groups.setdefault((table.position, INSERT, name, entered), []).append((key, None, new))
            for link in table.incoming if earlier is not later else ():
                earlier.remember(link, old, was)
                later.remember(link, new, now)
                for values, filters in _differences(link.target, old, was, new, now):
                    for found, row in self._referrers(link, values, filters):
                        if (link.source, found) not in seen:
                            seen.add((link.source, found))
                            rows.append((link.source, found, row, row))
        return groups

    def _referrers(self, link: FilterLink, values: tuple[Value, ...], filters: Filters) -> list[tuple[Key, Row]]:
        """The rows that refer to one that has entered or left some filters. If there are too many, the scopes that
        depend on these filters must load again, and the pass continues for the others."""
        source = self._index.tables[link.source]
        if None in values or not any(source.dependents(link, filters)):
            return []
        found = []
        with closing(self._rows.find_all(link.source, link.columns, values)) as referrers:
            for referrer in referrers:
                self._referrers_left -= 1
                if self._referrers_left < 0:
                    for dependent in source.dependents(link, filters):
                        for scope in dependent.needed_by:
                            self._result.first_cursors.setdefault(scope, self._version)
                    return []
                found.append(referrer)
        return found

    def _add(self, commit: _StoredCommit, digest: str, groups: _RowGroups) -> None:
        """Encode each group of rows once for each set of hidden columns, and give the text to its scopes."""
        result = self._result
        version = commit.v
        spent_before = self._spent
        for group in sorted(groups, key=itemgetter(0, 1)) if len(groups) > 1 else groups:
            _, kind, name, filters = group
            pieces: dict[frozenset[str], tuple[int, bytes]] = {}
            receivers = 0
            for matched in filters:
                for hidden, scopes in matched.holders.items():
                    piece = pieces.get(hidden)
                    if piece is None:
                        rows = _of_kind(kind, groups[group], self._index.tables[name].unique - hidden)
                        piece = pieces[hidden] = (version, _encode(self._tables[name], rows, hidden))
                        self._spend(len(piece[1]))
                    if piece[1]:
                        receivers += len(scopes)
                        for scope in scopes:
                            result.changes[scope].append(piece)
            self._spend(PIECE_BYTES * receivers)
        size = self._spent - spent_before
        if commit.id is not None:
            result.pushed.setdefault(commit.by, []).append(version)
        if size or commit.id is not None:
            result.commits[version] = shared = _scoped_commit(commit, digest)
            result.size += size + len(shared.for_others) + len(shared.for_author)

    def _spend(self, size: int) -> None:
        self._spent += size
        if self._spent > self._memory.size:
            if self._spent > MAX_MEMORY_BYTES:
                raise CursorGone(TOO_MANY_CHANGES)
            try:
                self._memory.add(self._spent - self._memory.size + RESERVATION_BYTES)
            except Unavailable as problem:  # trying again would need as much
                raise CursorGone(TOO_MANY_CHANGES) from problem

    def _check_time(self) -> None:
        if time.monotonic() >= self._deadline:
            self._result.is_out_of_time = True
            raise CursorGone(TOO_MANY_CHANGES)


class _RowsBefore:
    """The rows before a commit, while `rows` still show those after it."""

    def __init__(self, rows: RewoundRows, changed: RowsByKey, tables: Mapping[str, Table]) -> None:
        self._rows = rows
        self._changed = changed
        self._tables = tables
        self._indexes: dict[tuple[str, Columns], dict[tuple[Value, ...], Row]] = {}

    def find(self, table: str, columns: Columns, values: tuple[Value, ...]) -> Row | None:
        key = self._tables[table].key
        if columns == key:
            return self._changed[table, values] if (table, values) in self._changed else self._rows.get(table, values)
        if (table, columns) not in self._indexes:
            changed = [row for (name, _), row in self._changed.items() if name == table and row is not None]
            self._indexes[table, columns] = {cells(row, columns): row for row in changed}
        if (row := self._indexes[table, columns].get(values)) is not None:
            return row
        row = self._rows.find(table, columns, values)
        return None if row is None or (table, cells(row, key)) in self._changed else row


def _decoded(row: dict[str, Any] | None) -> Row | None:
    if row is not None and dict in map(type, row.values()):
        return {column: decode_value(value) for column, value in row.items()}
    return row


def _differences(
    target: Columns, old: Row | None, was: Filters, new: Row | None, now: Filters
) -> list[tuple[tuple[Value, ...], Filters]]:
    """The values by which others refer to a row, each with the filters that have gained or lost a row with them."""
    if old is not None and new is not None and cells(old, target) == cells(new, target):
        return [] if was is now else [(cells(new, target), was ^ now)]
    return [(cells(row, target), filters) for row, filters in ((old, was), (new, now)) if row is not None]


def _of_kind(kind: int, rows: list[_RowStates], unique: frozenset[str]) -> list[_RowStates]:
    """Decide which updated rows are taken out and put back: those in which a visible, unique value has changed."""
    if kind in (DELETE, INSERT) or (kind == UPDATE and not unique):
        return rows
    return [
        (key, None if kind == PUT_BACK else old, None if kind == TAKE_OUT else new)
        for key, old, new in rows
        if old and new and (kind == UPDATE) == all(old.get(name) == new.get(name) for name in unique)
    ]


def _encode(table: Table, rows: list[_RowStates], hidden: frozenset[str]) -> bytes:
    """The changes without the brackets of their list; empty if only hidden cells have changed."""
    omitted = hidden.union(table.key)
    types = {table.name: table.types}
    changes = [row_change(table.name, key, _without(old, omitted), _without(new, omitted)) for key, old, new in rows]
    return encode_json([encode_change(change, types) for change in changes if change is not None])[1:-1]


def _without(row: Row | None, omitted: frozenset[str]) -> Row | None:
    return None if row is None else {name: cell for name, cell in row.items() if name not in omitted}


def _scoped_commit(commit: _StoredCommit, digest: str) -> ScopedCommit:
    public = (commit.v, commit.at, commit.by, commit.kind, commit.by_name)
    for_others = encode_json(ScopedHeader(*public))[:-1] + b',"changes":['
    private = (commit.id, commit.tag, commit.skipped, commit.unreverted)
    for_author = encode_json(ScopedHeader(*public, *private))[:-1] + b',"changes":['
    return ScopedCommit(commit.v, digest, commit.by, for_others, for_author)
