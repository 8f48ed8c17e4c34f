"""Finds all filters that contain a row, among those of many scopes, without testing them one by one.

It gives the same answers as `RowMatcher`. Dictionaries lead from the row's values, and from the filters that contain
the rows to which it refers, to the clauses that accept them. Only ranges are compared clause by clause.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from functools import cached_property
from operator import attrgetter
from typing import NamedTuple

from ...common.model import Row, Value
from ...schema.contract import Contract
from ...schema.roles.row_filter import FindRow, InRange, OneOf, RowFilter, with_dependencies
from ...schema.roles.scope import Scope
from .rewound_rows import Columns

#: Estimated memory of a cached result, and of each filter in it.
RESULT_BYTES = 250
FILTER_BYTES = 64


class IndexedFilter:
    """A filter that at least one scope needs. Scopes are named by their digests."""

    __slots__ = ("clauses", "depth", "holders", "needed_by", "within")

    def __init__(self, within: IndexedFilter | None) -> None:
        self.within = within
        self.depth: int = 0 if within is None else within.depth + 1
        self.clauses: list[_IndexedClause] = []
        #: The scopes that hold exactly these rows of the table, by the columns that they hide.
        self.holders: dict[frozenset[str], set[str]] = {}
        self.needed_by: set[str] = set()


Filters = frozenset[IndexedFilter]
NO_FILTERS: Filters = frozenset()
#: A row as others refer to it: its table, a unique set of columns, and their values.
RowName = tuple[str, Columns, tuple[Value, ...]]


class FilterLink(NamedTuple):
    """A reference that filters follow, from the `columns` of `source` to the `target` columns of `table`."""

    source: str
    columns: Columns
    table: str
    target: Columns

    def name_from(self, row: Row) -> RowName:
        return self.table, self.target, tuple(map(row.get, self.columns))


class _IndexedClause:
    """`accepted`: by column, its values; by reference, the filter of the referenced row."""

    __slots__ = ("accepted", "owner", "ranges")

    def __init__(
        self, owner: IndexedFilter, accepted: Mapping[str | FilterLink, Iterable[Hashable]], ranges: list[InRange]
    ) -> None:
        self.owner = owner
        self.accepted = accepted
        self.ranges = ranges


class _ClauseLookup:
    """The clauses that test one column or reference, and those of them that accept each value or filter."""

    def __init__(self) -> None:
        self.testing: set[_IndexedClause] = set()
        self.accepting: dict[Hashable, set[_IndexedClause]] = {}


_NO_CLAUSES: set[_IndexedClause] = set()
_owner = attrgetter("owner")
_depth = attrgetter("depth")


class TableFilters:
    """The filters of one table."""

    def __init__(self, position: int, unique: frozenset[str]) -> None:
        #: In the contract, which lists parents before children.
        self.position = position
        #: The columns of unique sets that references lead to. They are unique in the files of scopes too.
        self.unique = unique
        #: The columns whose values are tested, and the references that are followed from and to this table.
        self.columns: Columns = ()
        self.links: list[FilterLink] = []
        self.incoming: list[FilterLink] = []
        #: The columns whose change can move a row, or a row that refers to it, into or out of a filter.
        self.deciding: frozenset[str] = frozenset()
        self._lookups: dict[str | FilterLink, _ClauseLookup] = {}
        self._without_lookups: set[_IndexedClause] = set()
        self._with_ranges: set[_IndexedClause] = set()
        self._narrowing: set[IndexedFilter] = set()

    def match(self, row: Row, referenced: Iterable[Filters]) -> Filters:
        """`referenced`: for each of `links`, the filters that contain the row to which it leads."""
        parents = dict(zip(self.links, referenced, strict=True))
        tests = []
        for name, lookup in self._lookups.items():
            if isinstance(name, str):
                accepting = lookup.accepting.get(row.get(name), _NO_CLAUSES)
            else:
                accepting = _NO_CLAUSES.union(*filter(None, map(lookup.accepting.get, parents[name])))
            tests.append((lookup.testing, accepting))
        clauses = self._without_lookups.union(*[accepting for _, accepting in tests])
        for testing, accepting in tests:
            clauses -= (clauses & testing) - accepting
        for clause in clauses & self._with_ranges:
            for limits in clause.ranges:
                if not limits.holds(row.get(limits.column)):
                    clauses.remove(clause)
                    break
        found: set[IndexedFilter] = set(map(_owner, clauses))
        for narrowing in sorted(found & self._narrowing, key=_depth):
            if narrowing.within not in found:
                found.remove(narrowing)
        return frozenset(found)

    def dependents(self, link: FilterLink, filters: Filters) -> Iterator[IndexedFilter]:
        """The filters of this table that depend on any of these filters of the referenced table."""
        for clauses in filter(None, map(self._lookups[link].accepting.get, filters)):
            yield from map(_owner, clauses)

    def add(self, added: IndexedFilter) -> None:
        if added.within is not None:
            self._narrowing.add(added)
        for clause in added.clauses:
            if clause.ranges:
                self._with_ranges.add(clause)
            if not clause.accepted:
                self._without_lookups.add(clause)
            for name, values in clause.accepted.items():
                lookup = self._lookups.setdefault(name, _ClauseLookup())
                lookup.testing.add(clause)
                for value in values:
                    lookup.accepting.setdefault(value, set()).add(clause)

    def remove(self, removed: IndexedFilter) -> None:
        self._narrowing.discard(removed)
        for clause in removed.clauses:
            self._with_ranges.discard(clause)
            self._without_lookups.discard(clause)
            for name, values in clause.accepted.items():
                lookup = self._lookups[name]
                lookup.testing.remove(clause)
                for value in values:
                    lookup.accepting[value].remove(clause)
                    if not lookup.accepting[value]:
                        del lookup.accepting[value]
                if not lookup.testing:
                    del self._lookups[name]

    def summarize(self) -> None:
        """Update `columns` and `links` after filters were added or removed."""
        ranges = {limits.column for clause in self._with_ranges for limits in clause.ranges}
        self.columns = tuple(ranges | {name for name in self._lookups if isinstance(name, str)})
        self.links = [name for name in self._lookups if isinstance(name, FilterLink)]


class FilterIndex:
    """The filters of some scopes under one contract. Equal filters are kept once. One thread at a time."""

    def __init__(self, contract: Contract) -> None:
        self.contract = contract
        #: The tables that any of the scopes can see.
        self.tables: dict[str, TableFilters] = {}
        self._scopes: dict[str, Scope] = {}
        self._filters: dict[RowFilter, IndexedFilter] = {}

    @cached_property
    def _layouts(self) -> dict[str, tuple[int, frozenset[str]]]:
        """The `position` and `unique` of each table."""
        tables = self.contract.tables
        targets: dict[str, set[str]] = {name: set() for name in tables}
        for link in (link for table in tables.values() for link in table.foreign_keys):
            targets[link.table].update(link.target)
        return {
            name: (position, frozenset(targets[name]).difference(tables[name].key))
            for position, name in enumerate(tables)
        }

    def set_scopes(self, scopes: Mapping[str, Scope]) -> None:
        """`scopes`: by their digests. Only the filters of new and of removed scopes are visited."""
        for digest in scopes.keys() - self._scopes.keys():
            self._add(scopes[digest])
        for digest in self._scopes.keys() - scopes.keys():
            self._remove(self._scopes.pop(digest))
        visible = {rows.table for rows in self._filters}
        self.tables = {name: table for name, table in self.tables.items() if name in visible}
        for table in self.tables.values():
            table.summarize()
            table.incoming = []
        for link in (link for table in self.tables.values() for link in table.links):
            self.tables[link.table].incoming.append(link)
        for table in self.tables.values():
            ends = [*(link.columns for link in table.links), *(link.target for link in table.incoming)]
            table.deciding = frozenset(table.columns).union(*ends)

    def _add(self, scope: Scope) -> None:
        self._scopes[scope.digest] = scope
        for rows in _filters_of(scope):
            if rows not in self._filters:
                self._filters[rows] = added = IndexedFilter(self._filters[rows.within] if rows.within else None)
                added.clauses += self._clauses(rows, added)
                if rows.table not in self.tables:
                    self.tables[rows.table] = TableFilters(*self._layouts[rows.table])
                self.tables[rows.table].add(added)
            self._filters[rows].needed_by.add(scope.digest)
        for table in scope.tables.values():
            self._filters[table.held].holders.setdefault(table.hidden, set()).add(scope.digest)

    def _remove(self, scope: Scope) -> None:
        for table in scope.tables.values():
            holders = self._filters[table.held].holders
            holders[table.hidden].remove(scope.digest)
            if not holders[table.hidden]:
                del holders[table.hidden]
        for rows in _filters_of(scope):
            needed_by = self._filters[rows].needed_by
            needed_by.remove(scope.digest)
            if not needed_by:
                self.tables[rows.table].remove(self._filters.pop(rows))

    def _clauses(self, rows: RowFilter, owner: IndexedFilter) -> Iterator[_IndexedClause]:
        """A clause names each column at most once."""
        for tests in rows.clauses:
            accepted: dict[str | FilterLink, Iterable[Hashable]] = {}
            ranges = []
            for test in tests:
                if isinstance(test, OneOf):
                    accepted[test.column] = test.values
                elif isinstance(test, InRange):
                    ranges.append(test)
                else:
                    referenced = test.rows or rows
                    link = FilterLink(rows.table, test.columns, referenced.table, test.target)
                    accepted[link] = (self._filters[referenced],)
            yield _IndexedClause(owner, accepted, ranges)


def _filters_of(scope: Scope) -> list[RowFilter]:
    return with_dependencies(table.held for table in scope.tables.values())


class MatchCache:
    """Calls `TableFilters.match` once for rows that are alike in all that is tested. Equal results are one object."""

    def __init__(self, spend: Callable[[int], None]) -> None:
        self._spend = spend
        self._results: dict[tuple[object, ...], Filters] = {}
        self._distinct: dict[Filters, Filters] = {NO_FILTERS: NO_FILTERS}
        self._splits: dict[tuple[Filters, Filters], tuple[Filters, Filters, Filters]] = {}

    def match(self, table: TableFilters, row: Row, referenced: list[Filters]) -> Filters:
        name = (table, *map(row.get, table.columns), *referenced)
        found = self._results.get(name)
        if found is None:
            found = self._results[name] = self._keep(table.match(row, referenced))
        return found

    def split(self, was: Filters, now: Filters) -> tuple[Filters, Filters, Filters]:
        """The filters that a row has left, has stayed in, and has entered."""
        if was is now:
            return NO_FILTERS, now, NO_FILTERS
        if (was, now) not in self._splits:
            self._splits[was, now] = self._keep(was - now), self._keep(was & now), self._keep(now - was)
        return self._splits[was, now]

    def _keep(self, filters: Filters) -> Filters:
        self._spend(RESULT_BYTES + (0 if filters in self._distinct else FILTER_BYTES * len(filters)))
        return self._distinct.setdefault(filters, filters)


class IndexMatcher:
    """Matches rows in one state of a project. It caches what it learns about referenced rows. `check_time` may raise
    to end a long search."""

    def __init__(
        self, index: FilterIndex, cache: MatchCache, find_row: FindRow, check_time: Callable[[], None]
    ) -> None:
        self.find_row = find_row
        self._tables = index.tables
        self._cache = cache
        self._check_time = check_time
        self._known: dict[RowName, Filters] = {}

    def filters_of(self, table: TableFilters, row: Row | None) -> Filters:
        if row is None:
            return NO_FILTERS
        referenced = []
        for link in table.links:
            name = link.name_from(row)
            if name not in self._known:
                self._resolve(name)
            referenced.append(self._known[name])
        return self._cache.match(table, row, referenced)

    def remember(self, link: FilterLink, row: Row | None, filters: Filters) -> None:
        """Note the result of `filters_of` for a row whose referrers are matched next."""
        if row is not None and None not in (values := tuple(map(row.get, link.target))):
            self._known[link.table, link.target, values] = filters

    def _resolve(self, first: RowName) -> None:
        """Match a row and all that it leads to. References can be 10,000 deep and form cycles, so each row starts in no
        filter, and all are matched again until nothing is added."""
        known = self._known
        known[first] = NO_FILTERS
        names = [first]
        rows = []
        for name in names:
            row = None if None in name[2] else self.find_row(*name)
            if row is not None:
                table = self._tables[name[0]]
                parents = [link.name_from(row) for link in table.links]
                rows.append((name, table, row, parents))
                for parent in parents:
                    if parent not in known:
                        known[parent] = NO_FILTERS
                        names.append(parent)
        has_grown = True
        while has_grown:
            self._check_time()
            has_grown = False
            for name, table, row, parents in reversed(rows):
                found = self._cache.match(table, row, [known[parent] for parent in parents])
                has_grown = has_grown or (len(rows) > 1 and found != known[name])
                known[name] = found
