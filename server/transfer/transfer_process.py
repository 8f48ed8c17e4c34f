"""The process that reads foreign files and writes exports. See `transfer_worker.py` for the server's side.

Each process has one request. For imports, memory, CPU time, open files and file sizes are limited before the file is
opened.
"""

from __future__ import annotations

import errno
import io
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import apsw
from msgspec import Struct

from ..errors import FileRejected
from ..imported_schema import SkippedItem
from ..platforms import system
from ..worker_process import Request, serve

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer

    from .import_database import ImportedDatabase

MAX_MEMORY_BYTES = 512 << 20
MAX_FILES = 64
#: The new database may be larger than the file, because of types, keys and indexes.
GROWTH = 4
SPARE_BYTES = 64 << 20
#: Bytes of an export that are sent at once.
PIECE = 256 << 10


class InferredContract(Struct, frozen=True):
    """The contract document for a foreign file, rows by table, and what cannot be imported."""

    contract: dict[str, Any]
    rows: dict[str, int]
    skipped: tuple[SkippedItem, ...]


class Transfer:
    def build(self, request: Request, source: str, target: str, seconds: float) -> ImportedDatabase:
        """Convert a foreign file to a database at `target`. Sends the progress: phase, steps done, and total steps.
        Raises FileRejected and OSError."""
        from . import import_database

        with _limited(Path(source), seconds):
            return import_database.build(Path(source), Path(target), seconds, lambda *done: request.send(done))

    def infer(self, request: Request, source: str, seconds: float) -> InferredContract:
        """Infer the contract of a foreign file. Raises FileRejected and OSError."""
        from . import import_database

        with _limited(Path(source), seconds):
            found = import_database.infer_file_contract(Path(source), seconds)
        rows = {plan.name: plan.rows for plan in found.plans}
        return InferredContract(found.contract.document, rows, tuple(found.skipped))

    def export(self, request: Request, source: str, form: str) -> None:
        """Send the triggers that are left out, with the reason, and then the data."""
        from . import export_files

        with io.BufferedWriter(_AnswerWriter(request), PIECE) as out:
            export_files.write(Path(source), form, out, request.send)


class _AnswerWriter(io.RawIOBase):
    """A file whose content becomes the parts of an answer."""

    def __init__(self, request: Request) -> None:
        self._request = request

    def writable(self) -> bool:
        return True

    def write(self, data: ReadableBuffer) -> int:
        """Send at most PIECE bytes, because one value may be larger than a message."""
        part = bytes(memoryview(data)[:PIECE])
        self._request.send(part)
        return len(part)


@contextmanager
def _limited(source: Path, seconds: float) -> Iterator[None]:
    limit_resources(source, seconds)
    try:
        yield
    except MemoryError:
        raise FileRejected("reading it took more memory than the limit") from None
    except apsw.FullError:
        raise OSError(errno.ENOSPC, "the disk is full") from None


def limit_resources(source: Path, seconds: float) -> None:
    """Set hard resource limits. The time limit inside SQLite is shorter and gives a better error message."""
    file_size = source.stat().st_size * GROWTH + SPARE_BYTES
    system.limit_resources(int(seconds) + 5, memory=MAX_MEMORY_BYTES, file_size=file_size, files=MAX_FILES)


def main() -> None:
    serve(Transfer())
