"""Evaluate conditional and range requests for a snapshot (SPEC R). Pure logic; sends nothing.

Implements RFC 9110, sections 13 and 14, for a file with one strong ETag and no modification date. The compressed file
has an ETag of its own, which identifies the same version.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple

#: Longer Range headers are rejected without parsing.
MAX_HEADER_LENGTH = 4096
RANGE = re.compile(r"([0-9]*)-([0-9]*)\Z")
#: entity-tag (RFC 9110 section 8.8.3). A single `*` matches any tag.
TAG = re.compile(r'(W/)?"([\x21\x23-\x7e\x80-\xff]*)"[ \t]*(?:,|\Z)[ \t,]*')
BLANK = " \t"
#: Ends the ETag of a compressed file.
COMPRESSED = "-gzip"


class RangeHeaders(NamedTuple):
    """Request headers that affect the response; None if absent."""

    range: str | None = None
    if_range: str | None = None
    if_match: str | None = None
    if_none_match: str | None = None


class RangeResponse(NamedTuple):
    """Status 200, 206, 304, 412 or 416, and the byte range to send (`end` is exclusive)."""

    status: int
    start: int
    end: int


NAMES = {b"range": 0, b"if-range": 1, b"if-match": 2, b"if-none-match": 3}


def range_headers(headers: Iterable[tuple[bytes, bytes]]) -> RangeHeaders:
    """Read the headers of a request. Repeated headers are joined into one list (RFC 9110 section 5.3)."""
    found: list[str | None] = [None, None, None, None]
    for name, value in headers:
        position = NAMES.get(name)
        if position is not None:
            text = value.decode("latin-1")
            before = found[position]
            found[position] = text if before is None else f"{before}, {text}"
    return RangeHeaders(*found)


def evaluate(method: str, request: RangeHeaders, tag: str, size: int) -> RangeResponse:
    """Evaluate a GET or HEAD request. `tag` is the ETag without quotes."""
    if request.if_match is not None and not matches(request.if_match, tag, weak=False):
        return RangeResponse(412, 0, 0)
    if request.if_none_match is not None and matches(request.if_none_match, tag, weak=True):
        return RangeResponse(304, 0, 0)
    whole = RangeResponse(200, 0, size)
    if request.range is None or method != "GET":
        return whole
    if request.if_range is not None and request.if_range.strip(BLANK) != f'"{tag}"':
        return whole
    return _ranged(request.range, size, whole)


def matches(header: str, tag: str, weak: bool) -> bool:
    """Whether a list of ETags, or `*`, matches this tag. A malformed list matches nothing."""
    text = header.strip(BLANK)
    if text == "*":
        return True
    found = False
    position = len(text) - len(text.lstrip(BLANK + ","))
    while position < len(text):
        match = TAG.match(text, position)
        if match is None:
            return False
        found = found or (match[2].removesuffix(COMPRESSED) == tag and (weak or match[1] is None))
        position = match.end()
    return found


def _ranged(header: str, size: int, whole: RangeResponse) -> RangeResponse:
    """Evaluate a Range header. Only a single byte range is supported: several ranges or a malformed one give 416, other
    units are ignored."""
    unit, equals, text = header[:MAX_HEADER_LENGTH].partition("=")
    if equals and unit.strip(BLANK).lower() != "bytes":
        return whole
    unsatisfiable = RangeResponse(416, 0, 0)
    specs = [spec for part in text.split(",") if (spec := part.strip(BLANK))]
    if not equals or len(header) > MAX_HEADER_LENGTH or len(specs) != 1:
        return unsatisfiable
    match = RANGE.match(specs[0])
    if match is None or len(match[1]) > 19 or len(match[2]) > 19 or not (match[1] or match[2]):
        return unsatisfiable
    if not match[1]:
        length = min(int(match[2]), size)
        return RangeResponse(206, size - length, size) if length else unsatisfiable
    start = int(match[1])
    last = int(match[2]) if match[2] else size - 1
    if start >= size or last < start:
        return unsatisfiable
    return RangeResponse(206, start, min(last + 1, size))
