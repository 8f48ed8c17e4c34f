"""The process that reads foreign files and writes exports. See `transfer_worker.py` for the server's side.

Each process handles one file. For imports, memory, CPU time, open files and file sizes are limited before the file is
opened.
"""

from __future__ import annotations

import errno
import io
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import apsw
import msgspec
from msgspec import Struct

from ..common.errors import FileRejected, Rejected
from ..common.imported_schema import SkippedItem
from ..platforms import system
from ..processes.worker_process import Request, serve

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer

    from ..common.model import ValidationError
    from .csv.csv_import import CsvOptions
    from .import_database import ImportedDatabase
    from .import_documents import DocumentRow

MAX_MEMORY_BYTES = 512 << 20
MAX_FILES = 64
#: The new database may be larger than the file, because of types, keys and indexes.
GROWTH = 4
SPARE_BYTES = 64 << 20
#: Bytes of an export that are sent at once.
PIECE = 256 << 10
#: Characters of the errors in a file, which quote its content.
MAX_MESSAGE_LENGTH = 20_000


class InferredContract(Struct, frozen=True):
    """The contract document for a foreign file, rows by table, and what cannot be imported."""

    contract: dict[str, Any]
    rows: dict[str, int]
    skipped: tuple[SkippedItem, ...]


class Transfer:
    def __init__(self) -> None:
        self._rows: list[DocumentRow] = []

    def build(self, request: Request, source: str, target: str, seconds: float) -> ImportedDatabase:
        """Convert a foreign file to a database at `target`. Sends the progress: phase, steps done, and total steps.
        Raises FileRejected and OSError."""
        from . import import_database

        with _limited(Path(source).stat().st_size, seconds):
            return import_database.build(Path(source), Path(target), seconds, lambda *done: request.send(done))

    def infer(self, request: Request, source: str, seconds: float) -> InferredContract:
        """Infer the contract of a foreign file. Raises FileRejected and OSError."""
        from . import import_database

        with _limited(Path(source).stat().st_size, seconds):
            found = import_database.infer_file_contract(Path(source), seconds)
        rows = {plan.name: plan.rows for plan in found.plans}
        return InferredContract(found.contract.document, rows, tuple(found.skipped))

    def read_csv(
        self, request: Request, content: bytes, document: Any, options: CsvOptions, last_key: int, seconds: float
    ) -> int:
        """Send the push that writes the rows of a CSV file, and return their number. Raises Rejected, FileRejected."""
        from ..schema.contract import Contract
        from ..sync.wire_format import MAX_OPERATIONS
        from .documents import InvalidDocument, as_utf8
        from .import_documents import read_rows
        from .new_keys import KeyFactory

        def check_count(rows: int) -> None:
            if rows > MAX_OPERATIONS:
                raise Rejected("too_large", f"the file has more than {MAX_OPERATIONS:,} rows; use `sharelite import`")

        with _limited(len(content), seconds), io.BufferedWriter(_AnswerWriter(request), PIECE) as out:
            contract = Contract.parse(document)
            op = "s" if options.replace else "i"
            keys = KeyFactory(last_integer=last_key)
            try:
                text = as_utf8(content, options.encoding)
                self._rows = read_rows(text, "csv", contract, options.table, op, keys, check_count, options.decimal)
            except InvalidDocument as invalid:
                raise Rejected("invalid", invalid.message[:MAX_MESSAGE_LENGTH]) from None
            changes = [change for row in self._rows for change in row.changes]
            out.write(msgspec.json.encode({"contract": contract.hash, "changes": changes}))
        return len(self._rows)

    def locate(self, request: Request, errors: Sequence[ValidationError]) -> list[str]:
        """Describe the errors of a rejected push with the lines of the file that `read_csv` has read."""
        from .import_documents import locate_errors

        return [str(error) for error in locate_errors(self._rows, msgspec.to_builtins(errors))]

    def export(self, request: Request, source: str, form: str, for_excel: bool) -> None:
        """Send the triggers that are left out, with the reason, and then the data."""
        from . import export_files

        with io.BufferedWriter(_AnswerWriter(request), PIECE) as out:
            export_files.write(Path(source), form, out, request.send, for_excel)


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
def _limited(size: int, seconds: float) -> Iterator[None]:
    limit_resources(size, seconds)
    try:
        yield
    except MemoryError:
        raise FileRejected("reading it took more memory than the limit") from None
    except apsw.FullError:
        raise OSError(errno.ENOSPC, "the disk is full") from None


def limit_resources(size: int, seconds: float) -> None:
    """Set hard resource limits. The time limit inside SQLite is shorter and gives a better error message."""
    file_size = size * GROWTH + SPARE_BYTES
    system.limit_resources(int(seconds) + 5, memory=MAX_MEMORY_BYTES, file_size=file_size, files=MAX_FILES)


def main() -> None:
    serve(Transfer())
