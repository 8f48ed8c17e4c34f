"""Add the rows of an uploaded CSV file to a table, as one mutation. A separate process reads the file."""

from __future__ import annotations

import asyncio
import hashlib
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import msgspec
from msgspec import Meta, Struct

from ...common.errors import FileRejected, Rejected, TooLarge
from ...common.model import Mutation, MutationId
from ...processes.request_threads import offload
from ...processes.worker_process import ProcessEnded, WorkerProcess
from ...sync.wire_format import decode_push
from .. import transfer_worker
from ..new_keys import autoincrement_numbers, last_integer_sql
from .csv_numbers import DecimalMark

if TYPE_CHECKING:
    from ...project.project import Project
    from ...project.project_interfaces import CheckAccess

CPU_SECONDS = 60.0


class CsvOptions(Struct, frozen=True):
    """`encoding`: unless it is UTF-8 or UTF-16, such as `gbk`. `decimal`: the decimal mark, if the numbers do not show
    it. `replace`: update rows whose key exists instead of rejecting them. `id`: 32 random hexadecimal digits. If a
    response is lost, send the same request again; its rows are added only once."""

    table: str
    encoding: str | None = None
    decimal: DecimalMark | None = None
    replace: bool = False
    id: Annotated[str, Meta(pattern="^[0-9a-f]{32}$", max_length=32)] | None = None


class CsvImported(Struct, frozen=True):
    """The number of rows in the file, and the version that has them."""

    rows: int
    version: int


async def import_csv(
    project: Project,
    content: bytes,
    options: CsvOptions,
    user: str,
    user_name: str | None,
    max_bytes: int,
    check_access: CheckAccess,
) -> CsvImported:
    """`max_bytes`: of the mutation. Raises Rejected with the lines of the errors, FileRejected and TooLarge."""
    process = transfer_worker.transfer_process(Path(tempfile.gettempdir()))
    try:
        rows, push = await _convert(process, project, content, options, max_bytes)
        if not rows:
            return CsvImported(0, project.version)
        mutation = await offload(_mutation, push, content, options, user, user_name)
        check_access()
        outcome = await project.mutate(mutation)
        if (rejection := outcome.rejection) is not None:
            lines = await process.ask("locate", rejection.errors)
            raise Rejected(rejection.code, "\n  ".join([rejection.message, *lines]))
        return CsvImported(rows, outcome.version)
    except TimeoutError:
        raise FileRejected(transfer_worker.TOO_LONG) from None
    except ProcessEnded as problem:
        raise transfer_worker.ended_early(problem) from None
    finally:
        await asyncio.to_thread(process.close)


def _mutation(push: bytes, content: bytes, options: CsvOptions, user: str, user_name: str | None) -> Mutation:
    """A retry is recognized by its file, because each conversion generates other keys."""
    mutation = decode_push(push, user, user_name)
    if options.id is None:
        return mutation
    body_hash = hashlib.sha256(msgspec.json.encode(options) + content).digest()[:16]
    return msgspec.structs.replace(mutation, id=MutationId(options.id, 1), body_hash=body_hash)


async def _convert(
    process: WorkerProcess, project: Project, content: bytes, options: CsvOptions, max_bytes: int
) -> tuple[int, bytes]:
    contract = project.contract
    query = last_integer_sql(contract.tables.get(options.table))
    found: Any = await project.read(lambda connection: connection.execute(query).fetchall())
    last = max(found[0][0], (await project.read(autoincrement_numbers)).get(options.table, 0))
    push = bytearray()

    async def receive(part: bytes) -> None:
        push.extend(part)
        if len(push) > max_bytes:
            raise TooLarge("the mutation with these rows", len(push), max_bytes)

    async with asyncio.timeout(CPU_SECONDS * transfer_worker.WALL_TIME_FACTOR):
        arguments = (content, contract.document, options, last, CPU_SECONDS)
        rows = await process.ask("read_csv", *arguments, receive=receive)
    return rows, bytes(push)
