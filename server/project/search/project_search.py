"""Finds rows of a project by text and by location (SPEC T)."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple
from urllib.parse import quote

from ...common.errors import BadRequest
from ...common.model import Key, Statement
from ...common.sql_syntax import quoted
from ...schema.contract_table import Table
from ...schema.tables.search_indexes import MAX_COORDINATE, SearchIndex, search_indexes
from ...sql import reads
from ..project import Project

MAX_WORDS = 32
MAX_QUERY_LENGTH = 1000
#: Words of context in a snippet, and its maximum characters, because a single word can be as long as its row.
SNIPPET_WORDS = 16
MAX_SNIPPET_LENGTH = 1000
#: Mark each match in the snippets that SQLite returns. They are removed from the response.
MATCH_START = "\x02"
MATCH_END = "\x03"
#: Operator that compares a bound of the row with the opposite bound of the box.
COMPARISONS = {"min": "<=", "max": ">="}
MARKED_MATCH = re.compile(f"{MATCH_START}([^{MATCH_START}{MATCH_END}]*)(?:{MATCH_END}|\\Z)")


#: Punctuation that ECMAScript's encodeURIComponent leaves unescaped.
URI_SAFE = "-_.!~*'()"


def row_path(tables: Mapping[str, Table], name: str, key: Key) -> str:
    """The path of a row, as clients write it (client-js/src/api.ts): the path of its list, followed by its own key."""
    table = tables[name]
    if table.singleton:
        return name
    outer = key[: -len(table.own_key)]
    own = key[-len(table.own_key) :]
    list_path = name
    if table.parent is not None:
        steps = name[len(table.parent) + 1 :].replace("%", "%25").replace("/", "%2F").split(".")
        list_path = "/".join([row_path(tables, table.parent, outer), *steps])
    return f"{list_path}/{','.join(quote(str(part), safe=URI_SAFE) for part in own)}"


class SearchQuery(NamedTuple):
    """A search. `within`: the minimum x, y and optionally z, then the maximum; `table`: None searches all indexed
    tables."""

    text: str | None = None
    within: tuple[float, ...] = ()
    table: str | None = None
    limit: int = 100


class Hit(NamedTuple):
    """A matching row. For text searches, `score` is its relevance (higher is better), and `snippet` is a passage split
    so that every second part, starting with the second, is a match."""

    path: str
    table: str
    key: Key
    score: float | None = None
    snippet: tuple[str, ...] = ()


class Hits(NamedTuple):
    """The best matches at a version, and whether there are more."""

    version: int
    rows: list[Hit]
    more: bool


async def find(project: Project, search: SearchQuery) -> Hits:
    """Find the rows that contain all words, each as a prefix, and overlap the box; best matches first. Raises
    BadRequest, Unavailable, and Rejected if it takes too long."""
    tables = project.contract.tables
    queries = [(index.table, _build_query(index, search)) for index in _select_indexes(project, search)]

    def hit(table: Table, row: Sequence[Any]) -> Hit:
        key = tuple(row[: len(table.key)])
        more = row[len(table.key) :]
        row = row_path(tables, table.name, key), table.name, key
        return Hit(*row, more[0], tuple(MARKED_MATCH.split(more[1]))) if more else Hit(*row)

    def best() -> Hits:
        rows = [hit(table, row) for (table, _), result in zip(queries, results, strict=True) for row in result.rows]
        rows.sort(key=lambda hit: -(hit.score or 0.0))
        return Hits(version, rows[: search.limit], len(rows) > search.limit)

    version, results = await project.readers.query_in_process(
        reads.read_values, [statement for _, statement in queries], searches=True
    )
    return await project.readers.run(best)


def _select_indexes(project: Project, search: SearchQuery) -> list[SearchIndex]:
    """The indexes that apply to a search. Raises BadRequest if there are none."""
    if search.text is None and not search.within:
        raise BadRequest("a search needs `text`, `within` or both")
    if search.table is not None and search.table not in project.contract.tables:
        raise BadRequest(f"table: there is no table {search.table[:64]!r}")
    words = [
        word for word, requested in (("fulltext", search.text is not None), ("spatial", search.within)) if requested
    ]
    usable = [index for index in search_indexes(project.contract) if all(getattr(index.table, word) for word in words)]
    found = [index for index in usable if search.table in (None, index.table.name)]
    if not found:
        which = f"the table {search.table}" if search.table else "no table"
        options = " and ".join(f"x-sql.{word}" for word in words)
        raise BadRequest(f"{which} can be searched this way; list the properties in {options} of the contract")
    return found


def _build_query(index: SearchIndex, search: SearchQuery) -> Statement:
    """Build the query. It selects one row more than the limit: the key and, for text, score and snippet."""
    # The value to compare with each bound of a row: its minimum with the maximum of the box, and vice versa.
    half = len(search.within) // 2
    axes = "xyz"[: min(half, index.dimensions)]
    box = {f"min{axis}": search.within[half + position] for position, axis in enumerate(axes)}
    box |= {f"max{axis}": search.within[position] for position, axis in enumerate(axes)}
    inside = ""
    if box:  # check the exact values of the row, because an R*Tree index stores rounded numbers
        ends = " AND ".join(f"{bound}{COMPARISONS[bound[:3]]}?" for bound in box)
        inside = f" AND EXISTS(SELECT 1 FROM ({index.boxes('main', '_rowid_=_row._rowid_')}) WHERE {ends})"
    keys = ", ".join(f"_row.{quoted(name)}" for name in index.table.key)
    rows = f"CROSS JOIN main.{quoted(index.table.name)} AS _row ON _row._rowid_"
    if search.text is None:
        name = quoted(str(index.table.spatial_index))
        near = " AND ".join(
            f"_found.{bound}{COMPARISONS[bound[:3]]}max(min(?, {MAX_COORDINATE}), -{MAX_COORDINATE})" for bound in box
        )
        sql = (
            f"SELECT {keys} FROM search.{name} AS _found {rows}=_found.id "
            f"WHERE {near}{inside} ORDER BY _found.id LIMIT ?"
        )
        return Statement(sql, (*box.values(), *box.values(), search.limit + 1))
    name = quoted(str(index.table.fulltext_index))
    passage = f"substr(snippet(_found.{name}, -1, ?, ?, '…', {SNIPPET_WORDS}), 1, {MAX_SNIPPET_LENGTH})"
    sql = (
        f"SELECT {keys}, -_found.rank, {passage} FROM search.{name} AS _found {rows}=_found.rowid "
        f"WHERE _found.{name} MATCH ?{inside} ORDER BY _found.rank LIMIT ?"
    )
    return Statement(sql, (MATCH_START, MATCH_END, _quote_words(search.text), *box.values(), search.limit + 1))


def _quote_words(text: str) -> str:
    """Quote plain words for FTS5, so that none is read as an operator. Raises BadRequest."""
    words = text.replace("\0", " ").split()
    if len(text) > MAX_QUERY_LENGTH or len(words) > MAX_WORDS:
        raise BadRequest(f"text: at most {MAX_WORDS} words and {MAX_QUERY_LENGTH:,} characters")
    if not words:
        raise BadRequest("text: needs at least one word")
    return " ".join('"' + word.replace('"', '""') + '"*' for word in words)
