"""Export a project in formats that other programs can read."""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import AsyncExitStack
from typing import Literal
from urllib.parse import quote

from msgspec import Struct
from starlette.requests import Request
from starlette.responses import Response

from ...auth import rate_limit_key
from ...errors import BadRequest
from .backend import backend
from .commit_routes import commit_lines
from .request_body import Version, query
from .responses import STREAMING_HEADERS, Stream, prefetch_first

#: Limits for the header that lists what is not exported: number of triggers, and characters of each name and reason.
MAX_LISTED = 20
MAX_NAME_LENGTH = 100
#: File extension and media type of each format. `csv` becomes `zip` for several tables.
FORMATS = {
    "db": (".db", "application/vnd.sqlite3"),
    "sql": (".sql", "application/sql"),
    "json": (".json", "application/json"),
    "csv": (".csv", "text/csv"),
    "zip": (".csv.zip", "application/zip"),
    "ndjson": (".ndjson", "application/x-ndjson"),
}


class ExportQuery(Struct):
    """Without `version`: the current one. `excel`: add a byte order mark to CSV files, and an apostrophe before texts
    that a spreadsheet would run as formulas."""

    format: Literal["db", "sql", "json", "csv", "zip", "ndjson"] = "db"
    version: Version | None = None
    excel: bool = False


async def export(request: Request) -> Response:
    """Export a project as a SQLite database, SQL text, a JSON tree, CSV, or its log with one commit per line.

    CSV of several tables is a ZIP archive. The response header Sharelite-Version has the exported version, and
    Sharelite-Skipped the triggers that are not exported, as JSON with the reason.
    """
    server = backend(request)
    record, identity, _ = await server.authorize(request, "reader")
    options = query(request, ExportQuery)
    form = options.format
    at = options.version
    if options.excel and form not in ("csv", "zip"):
        raise BadRequest("query: excel: requires the format csv or zip")
    async with AsyncExitStack() as stack:
        project = await stack.enter_async_context(server.catalog.hold(record.id))
        if form == "csv" and len(project.contract.tables) != 1:
            form = "zip"
        extension, media_type = FORMATS[form]
        if at is None:
            await server.texts.flush(project)
        else:
            await project.history.resolve_version(at)
        skipped_header: dict[str, str] = {}
        if form == "ndjson":
            version = at or project.version
            content = commit_lines(project, 0, version, server.reserve_memory(request))
        else:
            result = await server.exports.export(project, rate_limit_key(identity, request), form, at, options.excel)
            version = result.version
            content = await prefetch_first(result.content)
            skipped_header = _skipped_header(result.skipped)
        name = f"{quote(record.name, safe='')}-{version}{extension}"
        headers = {
            "sharelite-version": str(version),
            "sharelite-epoch": project.epoch,
            "content-disposition": f"attachment; filename*=UTF-8''{name}",
        }
        return Stream(content, media_type, stack, {**STREAMING_HEADERS, **headers, **skipped_header})


def _skipped_header(skipped: Mapping[str, str]) -> dict[str, str]:
    """The triggers that are not exported, as an ASCII header of limited size."""
    entries = [
        {"trigger": name[:MAX_NAME_LENGTH], "reason": reason[:MAX_NAME_LENGTH]} for name, reason in skipped.items()
    ]
    return {"sharelite-skipped": json.dumps(entries[:MAX_LISTED]).replace("\x7f", "\\u007f")} if entries else {}
