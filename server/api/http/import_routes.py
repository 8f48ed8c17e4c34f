"""Imports: a client uploads a SQLite file in pieces, a separate process reads it, and a new project is created.
CSV files fill a table of an existing project."""

from __future__ import annotations

import logging
from typing import Annotated

from msgspec import UNSET, Meta, Struct, UnsetType

from ...transfer.csv_import import MAX_FILE_BYTES, CsvImported, CsvOptions
from ...transfer.import_service import Import, ImportReport, State
from .api_route import ProjectCall, RouteCall
from .request_body import NonNegative, read_bytes

logger = logging.getLogger(__name__)


class NewImport(Struct, forbid_unknown_fields=True):
    """`name`: of the new project; `size`: of the file in bytes."""

    name: str
    size: NonNegative
    public: bool = False


class FinishImport(Struct, forbid_unknown_fields=True):
    """`hash`: SHA-256 of the file, to detect transfer errors."""

    hash: Annotated[str, Meta(pattern="^[0-9a-f]{64}$")] | UnsetType = UNSET


class PieceQuery(Struct):
    """`offset`: the number of bytes sent before this piece."""

    offset: NonNegative = 0


class ImportProgress(Struct):
    """`total` is 0 if it is unknown."""

    phase: str
    done: int
    total: int


class ImportStatus(Struct):
    """`received`: the offset of the next piece; `piece`: the maximum size of a piece; `project`: the new project, once
    it is ready; `problem`: why the import failed; `report`: what was imported, and what was not imported exactly."""

    id: str
    name: str
    size: int
    received: int
    piece: int
    state: State
    progress: ImportProgress | None
    project: str | None
    problem: str | None
    report: ImportReport | None


class ImportList(Struct):
    imports: list[ImportStatus]


async def begin_import(call: RouteCall, body: NewImport) -> ImportStatus:
    """Start to import a SQLite file as a new project.

    Then upload the file in pieces.
    """
    call.server.authorizer.require_role(call.identity, "owner", body.name)
    begun = await call.server.imports.begin(body.name, body.size, call.user, body.public)
    logger.info("import started", extra={"import": begun.id, "user": call.user})
    call.created(f"/v1/imports/{begun.id}")
    return _status(call, begun)


async def list_imports(call: RouteCall) -> ImportList:
    """List your imports, so that you can resume interrupted ones."""
    return ImportList([_status(call, each) for each in call.server.imports.list(call.user)])


async def get_import(call: RouteCall) -> ImportStatus:
    """Get the progress of an import."""
    return _status(call, call.server.imports.find(call.request.path_params["import_id"], call.user))


async def upload_piece(call: RouteCall, query: PieceQuery) -> ImportStatus:
    """Upload the next piece of the file.

    A piece at the wrong offset is a conflict; get the import to find the offset at which to continue.
    """
    name = call.request.path_params["import_id"]
    imports = call.server.imports
    limits = call.server.settings.limits
    imports.find(name, call.user)
    piece = await read_bytes(call.request, limits.piece, limits.body_seconds)
    return _status(call, await imports.append(name, call.user, query.offset, piece))


async def finish_import(call: RouteCall, body: FinishImport) -> ImportStatus:
    """Finish the upload and create the project.

    The status is 202: get the import to follow the progress.
    """
    name = call.request.path_params["import_id"]
    imports = call.server.imports
    call.server.authorizer.require_role(call.identity, "owner", imports.find(name, call.user).name)
    call.status = 202
    return _status(call, await imports.finish(name, call.user, None if body.hash is UNSET else body.hash))


async def cancel_import(call: RouteCall) -> None:
    """Cancel an import."""
    await call.server.imports.cancel(call.request.path_params["import_id"], call.user)


async def import_csv(call: ProjectCall, query: CsvOptions) -> CsvImported:
    """Add the rows of a CSV file of up to 8 MiB to a table, in one commit.

    The first line names the columns. Commas, semicolons and tabs can separate the cells. Rows without an id get a new
    one. If any row is invalid, none is written, and the error names the lines.
    """
    content = await read_bytes(call.request, MAX_FILE_BYTES, call.server.settings.limits.body_seconds)
    call.reauthorize()
    return await call.server.imports.import_csv(call.record.id, content, query, call.user)


def _status(call: RouteCall, found: Import) -> ImportStatus:
    return ImportStatus(
        id=found.id, name=found.name, size=found.size, received=found.received, piece=call.server.settings.limits.piece,
        state=found.state, progress=None if found.progress is None else ImportProgress(*found.progress),
        project=found.project if found.state == "ready" else None, problem=found.problem, report=found.report,
    )  # fmt: skip
