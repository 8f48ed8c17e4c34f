"""Built files (console, browser client, demo, documentation), health checks, metrics and the OpenAPI document."""

from __future__ import annotations

import asyncio
import errno
import os
import re
from pathlib import Path

from starlette.datastructures import Headers
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import FileResponse, HTMLResponse, Response
from starlette.staticfiles import StaticFiles
from starlette.types import Scope

from ....access.auth import ANONYMOUS_IDENTITY
from ....common.errors import Forbidden, ShareliteError
from ....common.metrics import CONTENT_TYPE
from ....service.operator_access import OperatorAccess
from ..backend import backend
from ..error_responses import denial
from ..gzip_encoding import accepts_gzip, compressed_file
from ..responses import json_response

STATIC = Path(__file__).parents[3] / "static"
#: File names with a content hash, which are immutable.
HASHED_NAME = re.compile(r"[-.][A-Za-z0-9_-]{8,}\.(?:js|css|wasm|woff2|png|svg|jpg|webp)\Z")
#: The files to compress, and their types. Python would ask the registry of Windows, where scripts may be text/plain.
MEDIA_TYPES = {
    ".bin": "application/octet-stream", ".css": "text/css; charset=utf-8", ".html": "text/html; charset=utf-8",
    ".js": "text/javascript; charset=utf-8", ".json": "application/json", ".svg": "image/svg+xml",
    ".wasm": "application/wasm",
}  # fmt: skip
#: Our pages load resources only from this server.
CONTENT_SECURITY_POLICY = (
    "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; style-src 'self' 'unsafe-inline'; "
    "img-src 'self' data: blob:; connect-src 'self' ws: wss: blob:; worker-src 'self' blob:; "
    "object-src 'none'; base-uri 'self'; frame-ancestors 'none'"
)
DOCUMENTATION_NOT_BUILT = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<meta name="color-scheme" content="light dark">
<meta http-equiv="refresh" content="5">
<title>Sharelite</title>
<body style="max-width: 36em; margin: 15vh auto; padding: 0 24px; font: 16px/1.6 system-ui, sans-serif">
<h2>The documentation is not built yet</h2>
<p><code>make demo</code> builds it in the background, in a minute or two. Otherwise, run <code>make docs</code> in the
repository. This page reloads by itself.</p>
<h2 lang="zh-CN">文档尚未构建</h2>
<p lang="zh-CN"><code>make demo</code> 会在后台构建文档，需要一两分钟。
其他情况下，请在仓库中运行 <code>make docs</code>。本页会自动刷新。</p>
"""


class ClientNotBuilt(ShareliteError):
    code = "not_found"

    def __init__(self, what: str) -> None:
        self.message = f"{what} has not been built; run `make install` in the repository"


class BuiltFiles(StaticFiles):
    """A folder of built files, compressed where it pays. Files with a content hash are cached forever, others are
    revalidated."""

    def __init__(self, folder: str | Path, what: str, html: bool = False) -> None:
        super().__init__(directory=STATIC / folder, html=html, check_dir=False)
        self._what = what

    async def check_config(self) -> None:
        """Called before the first response. Raises ClientNotBuilt if the folder is missing."""
        if not os.path.isdir(str(self.directory)):
            raise ClientNotBuilt(self._what)

    async def get_response(self, path: str, scope: Scope) -> Response:
        if "\0" in path:
            raise HTTPException(404)
        try:
            response = await super().get_response(path, scope)
        except OSError as problem:
            if problem.errno in (errno.EINVAL, errno.EBADF):  # Windows has no files named `a*` or `con`
                raise HTTPException(404) from None
            raise
        if isinstance(response, FileResponse) and (file := Path(response.path)).suffix in MEDIA_TYPES:
            if accepts_gzip(Headers(scope=scope)):
                body = await asyncio.to_thread(compressed_file, file, file.stat().st_mtime)
                etag = f"W/{response.headers['etag']}"
                headers = {"content-encoding": "gzip", "vary": "Accept-Encoding", "etag": etag}
                response = Response(body, response.status_code, headers)
            response.headers["content-type"] = MEDIA_TYPES[file.suffix]
        is_immutable = HASHED_NAME.search(path) is not None
        response.headers["cache-control"] = "public, max-age=31536000, immutable" if is_immutable else "no-cache"
        response.headers["content-security-policy"] = CONTENT_SECURITY_POLICY
        return response


class Documentation(BuiltFiles):
    """`make demo` starts the server before the site is built. Until then, each path has a page that says so."""

    def __init__(self, folder: str | Path) -> None:
        super().__init__(folder, "the documentation", html=True)

    async def check_config(self) -> None:
        """The folder may appear later."""

    async def get_response(self, path: str, scope: Scope) -> Response:
        if os.path.isdir(str(self.directory)):
            return await super().get_response(path, scope)
        headers = {"cache-control": "no-store", "content-security-policy": CONTENT_SECURITY_POLICY}
        return HTMLResponse(DOCUMENTATION_NOT_BUILT, 404, headers)


async def console(request: Request) -> Response:
    """The start page of the console."""
    page = STATIC / "console" / "index.html"
    if not page.is_file():
        raise ClientNotBuilt("the console")
    return FileResponse(
        page, 200, {"cache-control": "no-cache", "content-security-policy": CONTENT_SECURITY_POLICY}, "text/html"
    )


async def healthz(request: Request) -> Response:
    """Responds while the event loop runs."""
    return json_response({"status": "ok"})


async def readyz(request: Request) -> Response:
    """Whether the server can handle requests; see `OperatorAccess.readiness`."""
    server = backend(request)
    try:
        identity = await server.identity(request)
    except ShareliteError:  # a probe without a valid token still gets the true status
        identity = ANONYMOUS_IDENTITY
    return json_response(await OperatorAccess(server.services, identity).readiness())


async def metrics(request: Request) -> Response:
    """Metrics in the Prometheus format."""
    server = backend(request)
    identity = await server.identity(request)
    try:
        text = OperatorAccess(server.services, identity).metrics()
    except Forbidden as forbidden:
        raise denial(identity, forbidden) from None
    return Response(text, headers={"content-type": CONTENT_TYPE, "cache-control": "no-store"})
