"""What all importers of documents share: errors with their locations, text encodings, and JSON (RFC 8259)."""

from __future__ import annotations

import codecs
import json
from collections.abc import Iterator, Sequence
from typing import Any

from msgspec import Struct

from ..common.errors import ShareliteError

MAX_ERRORS = 20
NOT_UTF8 = (
    "is not UTF-8 text; save the file as UTF-8, or pass the encoding with --encoding or the option `encoding`: "
    "gbk for Chinese files from Excel, cp1252 for Western European ones"
)
#: Encodings that Windows has extended under the same name.
SUPERSETS = {"gb2312": "gb18030", "gbk": "gb18030", "shift_jis": "cp932", "euc_kr": "cp949", "big5": "cp950"}
#: Rows of a document as JSON objects, each with its location.
Trees = Iterator[tuple[str, Any]]


class DocumentError(Struct, frozen=True):
    """An error and its location, such as `line 7` or `/3/name`."""

    location: str
    message: str

    def __str__(self) -> str:
        return f"{self.location}: {self.message}"


class InvalidDocument(ShareliteError):
    """The document cannot be read, or does not match the contract. Nothing has been sent."""

    code = "invalid"

    def __init__(self, errors: Sequence[DocumentError]) -> None:
        self.locations = tuple(errors)
        more = [f"... and {len(errors) - MAX_ERRORS:,} more"] if len(errors) > MAX_ERRORS else []
        self.message = "\n  ".join(["the file cannot be imported:", *map(str, errors[:MAX_ERRORS]), *more])


def as_utf8(content: bytes, encoding: str | None) -> bytes:
    """Convert text to UTF-8. Without `encoding`, text is UTF-16 if it starts with a byte order mark for it, otherwise
    UTF-8.

    Raises InvalidDocument.
    """
    if encoding is None and content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        encoding = "utf-16"
    if encoding is None:
        return content
    try:
        return content.decode(SUPERSETS.get(codecs.lookup(encoding).name, encoding)).encode()
    except UnicodeDecodeError as problem:
        raise InvalidDocument([DocumentError(f"byte {problem.start}", f"is not {encoding} text")]) from None
    except (LookupError, ValueError):
        raise InvalidDocument([DocumentError("encoding", f"cannot read the file as {encoding!r}")]) from None


def read_json(content: bytes, errors: list[DocumentError]) -> Any:
    """Parse a value. On failure, adds an error and returns None."""
    try:
        return json.loads(content.decode("utf-8-sig"), parse_constant=reject_constant)
    except UnicodeDecodeError as problem:
        errors.append(DocumentError(f"byte {problem.start}", NOT_UTF8))
    except json.JSONDecodeError as problem:
        errors.append(DocumentError(f"line {problem.lineno}, column {problem.colno}", problem.msg))
    except (ValueError, RecursionError) as problem:
        errors.append(DocumentError("the document", str(problem)))
    return None


def reject_constant(text: str) -> Any:
    """For `parse_constant`: rejects NaN and infinities, which are not valid JSON."""
    raise ValueError(f"{text} is not a JSON number")


def set_path(tree: dict[str, Any], path: Sequence[str], value: Any) -> None:
    """Set the value at a path, creating parent objects."""
    for step in path[:-1]:
        tree = tree.setdefault(step, {})
    tree[path[-1]] = value
