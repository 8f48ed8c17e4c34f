"""Encodes the results of SQL statements as JSON (docs/protocol.md): whole responses, or one line per row.

Runs on the thread that reads the rows, to keep the event loop free.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import msgspec

from ..common.errors import ShareliteError
from ..common.json_values import SAFE_INTEGER, encode_sql_value, encode_value
from ..common.model import Result, Value

_encode = msgspec.json.Encoder().encode
_encode_lines = msgspec.json.Encoder().encode_lines
Rows = Sequence[tuple[Value, ...]]
#: Bytes of rows that are collected before they are sent.
PIECE_BYTES = 256 << 10
_JSON_TYPES = frozenset({str, int, type(None)})


def response_body(version: int, results: Sequence[bytes], extra: bytes = b"") -> bytes:
    """A response body. `results`: encoded by `result` or `error`; `extra`: further members, starting with a comma."""
    return b'{"version":%d%b,"results":[%b]}' % (version, extra, b",".join(results))


def result(result: Result, encoded: bytes | None = None) -> bytes:
    """One result as JSON. `encoded`: its rows, if they are already encoded."""
    return b'{"columns":%b,"types":%b,"rows":[%b],"affected":%d,"last_id":%b,"ms":%b}' % (
        _encode(result.columns),
        _encode(result.types),
        rows(result.rows) if encoded is None else encoded,
        result.affected,
        _encode(encode_value(result.last_id)),
        milliseconds(result.seconds),
    )


class ResponsePieces:
    """Encodes the rows of one statement as they arrive. Full parts go to `put`; `rest` returns the last one."""

    def __init__(self, index: int, put: Callable[[bytes], None]) -> None:
        self._index = index
        self._put = put
        self._buffer: list[bytes] = []
        self._size = 0

    def take(self, chunk: Rows, size: int) -> None:
        self._buffer.append(rows(chunk))
        self._size += len(self._buffer[-1])
        if self._size > PIECE_BYTES:  # sent at once, so that only one copy of a long value exists meanwhile
            piece = b'{"statement":%d,"rows":[%b]}' % (self._index, self.rest())
            self._buffer = []
            self._size = 0
            self._put(piece)

    def rest(self) -> bytes:
        return b",".join(self._buffer)


class ResponseLines:
    """Encodes the rows of one statement as JSON lines, after a header line with the columns."""

    def __init__(self, index: int, version: int, put: Callable[[bytes], None]) -> None:
        self._index = index
        self._version = version
        self._put = put
        self.count = 0

    def head(self, columns: tuple[str, ...], types: tuple[str | None, ...]) -> None:
        head = b'{"statement":%d,"version":%d,"columns":%b,"types":%b}\n'
        self._put(head % (self._index, self._version, _encode(columns), _encode(types)))

    def take(self, chunk: Rows, size: int) -> None:
        self.count += len(chunk)
        self._put(_encode_lines(_plain(chunk)))


def error(problem: ShareliteError) -> bytes:
    """The error of one statement, in place of its result. For statements that run separately."""
    return _encode({"error": {"code": problem.code, "message": str(problem), "errors": problem.errors}})


def tail(count: int, seconds: float) -> bytes:
    """The last line after the rows of a statement. If it is missing, the response is incomplete."""
    return b'{"rows":%d,"ms":%b}\n' % (count, milliseconds(seconds))


def rows(chunk: Rows) -> bytes:
    """Encode rows as the inside of a JSON array."""
    return _encode(_plain(chunk))[1:-1] if chunk else b""


def milliseconds(seconds: float) -> bytes:
    return b"%.3f" % (seconds * 1000)


def _plain(chunk: Rows) -> Sequence[Sequence[Any]]:
    """Replace the values that JSON cannot represent. Works by column, because most columns have none."""
    columns: list[Sequence[Any]] = list(zip(*chunk, strict=True))
    changed = False
    for index, column in enumerate(columns):
        kinds = set(map(type, column))
        if kinds <= _JSON_TYPES and not (int in kinds and _has_unsafe_integer(column, kinds)):
            continue
        columns[index] = [encode_sql_value(value) for value in column]
        changed = True
    return list(zip(*columns, strict=True)) if changed else chunk


def _has_unsafe_integer(column: Sequence[Any], kinds: set[type]) -> bool:
    """Whether a column has an integer that a double cannot represent exactly."""
    numbers = column if len(kinds) == 1 else [value for value in column if type(value) is int]
    return max(numbers) >= SAFE_INTEGER or min(numbers) <= -SAFE_INTEGER
