"""Search rows by text and location over HTTP (SPEC T)."""

from __future__ import annotations

import math
from typing import Annotated, Any

from msgspec import UNSET, Meta, Struct, UnsetType

from ....common.errors import BadRequest
from ....processes.request_threads import offload
from ....project.search.project_search import Hits, SearchQuery
from ....service.permissions import ProjectAction
from ....sync.wire_format import encode_key
from ..api_route import PROJECT, ProjectCall, RouteList

routes = RouteList()


class SearchParameters(Struct):
    """`text`: words, each of which must match the beginning of a word in the row. `within`: minx,miny,maxx,maxy or
    minx,miny,minz,maxx,maxy,maxz."""

    text: str | None = None
    within: str | None = None
    table: str | None = None
    limit: Annotated[int, Meta(ge=0, le=10_000)] = 100


class SearchHitInfo(Struct):
    """`path`: of the row in the document tree. Only for text: `score`, which is higher for better matches, and
    `snippet`, a passage in pieces of which every second one is a match."""

    path: str
    table: str
    key: list[Any]
    score: float | UnsetType = UNSET
    snippet: tuple[str, ...] | UnsetType = UNSET


class SearchResult(Struct):
    """`more`: whether other rows match, too."""

    version: int
    rows: list[SearchHitInfo]
    more: bool


@routes.get(PROJECT + "/search", ProjectAction.QUERY)
async def search(call: ProjectCall, query: SearchParameters) -> SearchResult:
    """Search rows by text and location, best matches first.

    The rows match all words of `text` and intersect the box `within`.
    """
    hits = await call.project.search(SearchQuery(query.text, _box(query.within), query.table, query.limit))
    return await offload(_result, hits)


def _result(hits: Hits) -> SearchResult:
    rows = [SearchHitInfo(hit.path, hit.table, encode_key(hit.key)) for hit in hits.rows]
    for row, hit in zip(rows, hits.rows, strict=True):
        if hit.score is not None:
            row.score = float(f"{hit.score:.3g}")
            row.snippet = hit.snippet
    return SearchResult(hits.version, rows, hits.more)


def _box(text: str | None) -> tuple[float, ...]:
    """A bounding box in the order of RFC 7946 and OGC API. Raises BadRequest."""
    if text is None:
        return ()
    try:
        found = tuple([float(number) for number in text.split(",")])
    except ValueError:
        found = ()
    half = len(found) // 2
    if len(found) not in (4, 6) or not all(map(math.isfinite, found)):
        raise BadRequest("within: expected minx,miny,maxx,maxy or minx,miny,minz,maxx,maxy,maxz")
    if any(low > high for low, high in zip(found[:half], found[half:], strict=True)):
        raise BadRequest("within: the minimum comes first; to search across the date line, send two requests")
    return found
