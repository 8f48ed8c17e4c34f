"""Export a project in formats that other programs can read."""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import AsyncExitStack
from typing import Annotated
from urllib.parse import quote

from msgspec import Struct
from starlette.responses import Response

from ....access.auth import rate_limit_key
from ....common.errors import BadRequest
from ....service.download_access import ExportFormat
from ....service.permissions import ProjectAction
from ..api_route import PROJECT, ProjectCall, RouteList
from ..request_body import Version
from ..responses import STREAMING_HEADERS, Stream, prefetch_first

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
MEDIA_TYPES = tuple([media_type for _, media_type in FORMATS.values()])
routes = RouteList()


class ExportQuery(Struct):
    """Without `version`: the current one. `excel`: add a byte order mark to CSV files, and an apostrophe before texts
    that a spreadsheet would run as formulas."""

    format: ExportFormat = "db"
    version: Version | None = None
    excel: bool = False


@routes.get(PROJECT + "/export", ProjectAction.DOWNLOAD)
async def export(call: ProjectCall, query: ExportQuery) -> Annotated[Response, *MEDIA_TYPES]:
    """Export a project as a SQLite database, SQL text, a JSON tree, CSV, or its log with one commit per line.

    CSV of several tables is a ZIP archive. The response header Sharelite-Version has the exported version, and
    Sharelite-Skipped the triggers that are not exported, as JSON with the reason.
    """
    if query.excel and query.format not in ("csv", "zip"):
        raise BadRequest("query: excel: requires the format csv or zip")
    client = rate_limit_key(call.identity, call.request)
    memory = call.server.reserve_memory(call.request)
    async with AsyncExitStack() as stack:
        file = await call.downloads.export(query.format, query.version, query.excel, client, memory, stack)
        extension, media_type = FORMATS[file.format]
        name = f"{quote(call.project.record.label, safe='')}-{file.version}{extension}"
        headers = {
            **STREAMING_HEADERS,
            "sharelite-version": str(file.version),
            "sharelite-epoch": file.epoch,
            "content-disposition": f"attachment; filename*=UTF-8''{name}",
            **_skipped_header(file.skipped),
        }
        return Stream(await prefetch_first(file.content), media_type, stack, headers)


def _skipped_header(skipped: Mapping[str, str]) -> dict[str, str]:
    """The triggers that are not exported, as an ASCII header of limited size."""
    entries = [
        {"trigger": name[:MAX_NAME_LENGTH], "reason": reason[:MAX_NAME_LENGTH]} for name, reason in skipped.items()
    ]
    return {"sharelite-skipped": json.dumps(entries[:MAX_LISTED]).replace("\x7f", "\\u007f")} if entries else {}
