"""The asset routes of one project, on any node that answers. Callers repeat requests with `asset_transfer.retry`.

The server is not trusted: answers are read up to a limit and checked against their types.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Annotated, Any, Literal, TypeVar
from urllib.parse import quote

import httpx
import msgspec
from msgspec import Meta, Struct

from ...common.errors import ShareliteError
from ...dbapi.exceptions import untrusted
from ...storage.assets.asset_manifest import MAX_MANIFEST_BYTES
from .asset_transfer import AssetIncomplete, TryAgain, retry

T = TypeVar("T")
CONNECT_SECONDS = 5.0
#: Seconds without any data, after which a connection counts as lost.
IDLE_SECONDS = 60.0
PRUNE_SECONDS = 600.0
MAX_ANSWER_BYTES = 2 * MAX_MANIFEST_BYTES
#: A quota also gives 429, but waiting does not help.
TRANSIENT_STATUSES = frozenset({408, 429, 502, 503, 504})
FILE_ROUTE = "/v1/assets/"
BINARY = {"content-type": "application/octet-stream"}


class RequestFailed(ShareliteError):
    """An error of the server with its code, or of the connection."""

    def __init__(self, code: str, message: str) -> None:
        self.code = code
        self.message = message


class RemoteAsset(Struct):
    """An asset as `GET .../assets` describes it, with an absolute `url`."""

    id: str
    state: Literal["missing", "ready"]
    size: int
    received: int
    file_count: int
    path: str
    added: int
    url: str | None = None
    expires: int | None = None
    files: list[tuple[str, Annotated[int, Meta(ge=0)]]] | None = None


class RemoteAssetPage(Struct):
    assets: list[RemoteAsset]
    next: str | None = None


class RemovedAsset(Struct):
    id: str
    size: int


class RemovedAssets(Struct):
    removed: list[RemovedAsset]
    bytes: int


class _Missing(Struct):
    missing: list[int]


class _Problem(Struct):
    code: str
    message: str


class _ErrorAnswer(Struct):
    error: _Problem


class HttpAssets:
    """An `AssetTarget` and an `AssetOrigin`. `servers`: the URLs of the nodes. `token`: a function is called again
    when the server rejects its result."""

    def __init__(
        self,
        servers: Sequence[str],
        project: str,
        token: str | Callable[[], str] | None,
        context: ssl.SSLContext | None = None,
    ) -> None:
        self._servers = [server.rstrip("/") for server in servers]
        self._current = 0
        self._path = f"/v1/projects/{quote(project, safe='')}/assets"
        self._renew = token if callable(token) else None
        self._token = token() if callable(token) else token
        #: The signed paths of the assets that are being downloaded.
        self._signed: dict[str, str] = {}
        self._http = httpx.Client(verify=context or True)

    def close(self) -> None:
        self._http.close()

    def put_manifest(self, id: str, encoded: bytes) -> list[int]:
        return _decode(self._call("PUT", f"/{id}", BINARY, content=encoded), _Missing).missing

    def put_piece(self, id: str, number: int, content: bytes) -> bool:
        headers = {**BINARY, "content-length": str(len(content))}
        try:
            self._call("PUT", f"/{id}/{number}", headers, content=_Body(content))
        except RequestFailed as problem:
            if problem.code != "not_found":
                raise
            return False
        return True

    def get(self, id: str) -> RemoteAsset:
        return self._with_absolute_url(_decode(self._call("GET", f"/{id}"), RemoteAsset))

    def page(self, **query: str) -> RemoteAssetPage:
        """`query`: `after` or `ids`."""
        page = _decode(self._call("GET", "", params=query), RemoteAssetPage)
        return RemoteAssetPage([self._with_absolute_url(asset) for asset in page.assets], page.next)

    def all(self, timeout: float) -> list[RemoteAsset]:
        """All pages, each with its own retries."""
        assets = []
        after: str | None = ""
        while after is not None:
            page = retry(partial(self.page, after=after), timeout)
            assets += page.assets
            after = page.next
        return assets

    def remove(self, id: str) -> None:
        self._call("DELETE", f"/{id}")

    def prune(self, before: int | str | None, keep_days: int, dry_run: bool) -> RemovedAssets:
        body = {"keep_days": keep_days, "dry_run": dry_run, **({} if before is None else {"before": before})}
        return _decode(self._call("POST", "/prune", json=body, seconds=PRUNE_SECONDS), RemovedAssets)

    def files(self, id: str) -> list[tuple[str, int]]:
        return self._find_ready(id)[1]

    def read(self, id: str, path: str, start: int, length: int) -> bytes:
        signed = self._signed.get(id) or self._find_ready(id)[0]
        headers = {"range": f"bytes={start}-{start + length - 1}", "accept-encoding": "identity"}
        try:
            return self._send("GET", signed + quote(path), headers, length)
        except RequestFailed as problem:
            if problem.code != "forbidden":
                raise
            self._signed.pop(id, None)  # it has expired; if the access has ended too, renewing it says so
            raise TryAgain(problem) from None

    def _find_ready(self, id: str) -> tuple[str, list[tuple[str, int]]]:
        asset = self.get(id)
        if asset.url is None or asset.files is None:
            raise AssetIncomplete(id)
        signed = self._signed[id] = _signed_path(asset.url)
        return signed, asset.files

    def _with_absolute_url(self, asset: RemoteAsset) -> RemoteAsset:
        if asset.url is not None:
            asset.url = self._servers[self._current] + _signed_path(asset.url)
        return asset

    def _call(self, method: str, path: str, headers: dict[str, str] | None = None, **options: Any) -> bytes:
        token = self._token
        authorization = {"authorization": f"Bearer {token}"} if token else {}
        try:
            return self._send(method, self._path + path, (headers or {}) | authorization, MAX_ANSWER_BYTES, **options)
        except RequestFailed as problem:
            if problem.code != "unauthenticated" or self._renew is None:
                raise
            self._token = self._renew()
            if self._token == token:
                raise
            raise TryAgain(problem) from None

    def _send(
        self, method: str, path: str, headers: dict[str, str], limit: int, seconds: float = IDLE_SECONDS, **options: Any
    ) -> bytes:
        current = self._current
        server = self._servers[current]
        following = (current + 1) % len(self._servers)
        timeout = httpx.Timeout(seconds, connect=CONNECT_SECONDS)
        try:
            with self._http.stream(method, server + path, headers=headers, timeout=timeout, **options) as response:
                content = _read(response, limit if response.is_success else MAX_ANSWER_BYTES)
        except (httpx.InvalidURL, httpx.DecodingError) as problem:
            raise RequestFailed("internal", f"{server} sent an invalid answer: {problem}") from None
        except httpx.HTTPError as problem:
            if (final := untrusted(server, problem)) is not None:
                raise RequestFailed(final.code, str(final)) from problem
            self._current = following
            raise TryAgain(RequestFailed("unavailable", f"{server}: {str(problem) or 'no answer'}")) from None
        if response.is_success:
            return content
        failure = _error_of(server, response.status_code, content)
        is_moving = response.status_code == httpx.codes.MISDIRECTED_REQUEST and failure.code == "unavailable"
        if not (response.status_code in TRANSIENT_STATUSES or is_moving) or failure.code == "over_quota":
            raise failure
        if response.status_code != httpx.codes.TOO_MANY_REQUESTS:
            self._current = following
        retry_after = response.headers.get("retry-after", "")[:9]
        raise TryAgain(failure, int(retry_after) if retry_after.isdecimal() else 0)


class _Body:
    """Content that is freed once it is sent. httpx keeps requests in reference cycles, which can last for gigabytes."""

    def __init__(self, content: bytes) -> None:
        self._parts = [content]

    def __iter__(self) -> Iterator[bytes]:
        while self._parts:
            yield self._parts.pop()


def _signed_path(url: str) -> str:
    """Without the path at which the server is mounted: our URL of the server has that already."""
    return FILE_ROUTE + url.rpartition(FILE_ROUTE)[2]


def _read(response: httpx.Response, limit: int) -> bytes:
    content = bytearray()
    for part in response.iter_bytes():
        content += part
        if len(content) > limit:
            why = f"more than the expected {limit:,} bytes; does a proxy ignore the Range header?"
            raise RequestFailed("internal", f"{response.url.host} sent {why}")
    return bytes(content)


def _decode(content: bytes, kind: type[T]) -> T:
    try:
        return msgspec.json.decode(content, type=kind)
    except (msgspec.DecodeError, UnicodeError) as problem:
        raise RequestFailed("internal", f"the server sent an invalid answer: {problem}") from None


def _error_of(server: str, status: int, content: bytes) -> RequestFailed:
    with suppress(msgspec.DecodeError, UnicodeError):  # the answer of a proxy
        error = msgspec.json.decode(content, type=_ErrorAnswer).error
        return RequestFailed(error.code, error.message)
    if status == httpx.codes.REQUEST_ENTITY_TOO_LARGE:
        return RequestFailed("too_large", f"a proxy in front of {server} rejects requests of 8 MiB; raise its limit")
    return RequestFailed("unavailable", f"{server}: HTTP status {status} without an explanation")
