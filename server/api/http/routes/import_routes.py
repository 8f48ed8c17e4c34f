"""Imports: a client uploads a SQLite file in pieces, a separate process reads it, and a new project is created.
CSV files fill a table of an existing project."""

from __future__ import annotations

from typing import Annotated

from msgspec import UNSET, Meta, Struct, UnsetType

from ....service.fair_share import FairShare
from ....service.permissions import ProjectAction, ServerAction, WorkspaceAction
from ....shards.slot_coverage import Missing
from ....transfer.csv.csv_import import CsvImported, CsvOptions
from ....transfer.import_service import Import, ImportReport, State
from ..api_route import PROJECT, WORKSPACE, ProjectCall, RouteCall, RouteList, WorkspaceCall
from ..backend import SHARE
from ..request_body import BinaryBody, NonNegative
from .project_routes import ProjectDescription

IMPORT = "/v1/imports/{import_id}"
routes = RouteList()


class NewImport(ProjectDescription, kw_only=True):
    """`size`: of the file in bytes. The other members describe the new project."""

    size: NonNegative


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
    workspace: str
    title: str
    name: str | None
    size: int
    received: int
    piece: int
    state: State
    progress: ImportProgress | None
    project: str | None
    problem: str | None
    report: ImportReport | None


class ImportList(Struct, omit_defaults=True):
    """`missing`: present if the list may lack imports on some shards."""

    imports: list[ImportStatus]
    missing: Missing | None = None


@routes.post(WORKSPACE + "/imports", WorkspaceAction.CREATE)
@routes.post("/v1/imports", WorkspaceAction.CREATE)
async def begin_import(call: WorkspaceCall, body: NewImport) -> ImportStatus:
    """Start to import a SQLite file as a new project.

    Then upload the file in pieces. Without a workspace in the path, the project is created in the workspace `default`.
    """
    begun = await call.workspace.begin_import(body.settings(), body.size)
    call.created(f"/v1/imports/{begun.id}")
    return _status(call, begun)


@routes.get("/v1/imports", ServerAction.IMPORT)
async def list_imports(call: RouteCall) -> ImportList:
    """List your imports, so that you can resume interrupted ones."""
    async with call.shard_quota:
        imports, missing = await call.catalog.imports()
    return ImportList([_status(call, each) for each in imports], missing)


@routes.get(IMPORT, ServerAction.IMPORT)
async def get_import(call: RouteCall) -> ImportStatus:
    """Get the progress of an import."""
    return _status(call, call.catalog.find_import(call.request.path_params["import_id"]))


@routes.put(IMPORT, ServerAction.IMPORT)
async def upload_piece(call: RouteCall, query: PieceQuery, body: BinaryBody) -> ImportStatus:
    """Upload the next piece of the file.

    A piece at the wrong offset is a conflict; get the import to find the offset at which to continue.
    """
    found = call.catalog.find_import(call.request.path_params["import_id"])
    call.request.scope[SHARE] = FairShare(call.server.catalog, found.settings.workspace)
    piece = await body.read(call.server.settings.limits.piece)
    return _status(call, await call.catalog.append_to_import(found.id, query.offset, piece))


@routes.post(IMPORT + "/finish", ServerAction.IMPORT)
async def finish_import(call: RouteCall, body: FinishImport) -> ImportStatus:
    """Finish the upload and create the project.

    The status is 202: get the import to follow the progress.
    """
    hash = None if body.hash is UNSET else body.hash
    call.status = 202
    return _status(call, await call.catalog.finish_import(call.request.path_params["import_id"], hash))


@routes.delete(IMPORT, ServerAction.IMPORT)
async def cancel_import(call: RouteCall) -> None:
    """Cancel an import."""
    await call.catalog.cancel_import(call.request.path_params["import_id"])


@routes.post(PROJECT + "/csv", ProjectAction.WRITE)
async def import_csv(call: ProjectCall, query: CsvOptions, body: BinaryBody) -> CsvImported:
    """Add the rows of a CSV file to a table, in one commit.

    The first line names the columns. Commas, semicolons and tabs can separate the cells. Rows without an id get a new
    one. If any row is invalid, none is written, and the error names the lines. By default, a file can have 8 MiB.
    """
    return await call.project.import_csv(await body.read(call.server.settings.limits.csv_file), query)


def _status(call: RouteCall, found: Import) -> ImportStatus:
    return ImportStatus(
        id=found.id, workspace=found.settings.workspace, title=found.settings.title, name=found.settings.name,
        size=found.size, received=found.received, piece=call.server.settings.limits.piece,
        state=found.state, progress=None if found.progress is None else ImportProgress(*found.progress),
        project=found.project if found.state == "ready" else None, problem=found.problem, report=found.report,
    )  # fmt: skip
