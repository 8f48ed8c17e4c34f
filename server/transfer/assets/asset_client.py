"""`sharelite.open_assets`: the assets of a project, for programs that use the Python driver."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import cycle
from os import PathLike
from pathlib import Path
from typing import Self

from ...common.errors import ShareliteError
from ...dbapi.exceptions import DatabaseError, DataError, Untrusted, error_from_answer
from ...dbapi.failover import TRANSIENT_CODES, project_id
from ...dbapi.project_url import ProjectUrl, parse
from ...dbapi.sql_socket import SocketLost
from .asset_transfer import RETRY_SECONDS, AddedAsset, TryAgain, asset_id, download, no_progress, retry, upload
from .http_assets import CONNECT_SECONDS, HttpAssets, RemoteAsset, RemovedAssets, RequestFailed
from .local_asset import AssetProgress, LocalAsset


class AssetClient:
    """The assets of one project. Thread-safe. `asset` is an id or a reference.

    Methods raise the errors of the driver, with the server's `code`, and OSError for local files.
    """

    def __init__(self, http: HttpAssets, timeout: float) -> None:
        self._http = http
        self._timeout = timeout

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._http.close()

    def add(self, source: str | PathLike[str], *, progress: AssetProgress = no_progress) -> AddedAsset:
        """Upload a file, or all files in a folder as one asset. After an interruption, call it again: it sends only
        what is missing. `progress` is called on this thread with the phase, and its completed and total bytes."""
        with _driver_errors():
            return upload(self._http, LocalAsset(Path(source), progress), progress, self._timeout)

    def download(self, asset: str, folder: str | PathLike[str], *, progress: AssetProgress = no_progress) -> list[Path]:
        """Write all files of an asset into a folder, checked against its id. Existing files are never replaced."""
        with _driver_errors():
            id = asset_id(asset)
            files = retry(partial(self._http.files, id), self._timeout)
            return download(self._http, id, files, Path(folder), progress, self._timeout)

    def get(self, asset: str) -> RemoteAsset:
        """The state, the URL and the files of an asset."""
        with _driver_errors():
            return retry(partial(self._http.get, asset_id(asset)), self._timeout)

    def remove(self, asset: str) -> None:
        """Remove an asset from all versions of the project. Rows that refer to it stay, and forks keep it."""
        attempts = 0

        def attempt() -> None:
            nonlocal attempts
            attempts += 1
            try:
                self._http.remove(asset_id(asset))
            except RequestFailed as problem:
                if problem.code != "not_found" or attempts == 1:  # an unanswered attempt may have removed it
                    raise

        with _driver_errors():
            retry(attempt, self._timeout)

    def prune(self, *, before: int | str | None = None, keep_days: int = 30, dry_run: bool = False) -> RemovedAssets:
        """Remove the assets that no kept version refers to and that are older than `keep_days`. With `before`, a
        version or its name, earlier versions count only if they have a name."""
        with _driver_errors():
            return retry(partial(self._http.prune, before, keep_days, dry_run), self._timeout)

    def list(self) -> list[RemoteAsset]:
        """All assets of the project, without their `files`."""
        with _driver_errors():
            return self._http.all(self._timeout)


def open_assets(
    url: str, *, token: str | Callable[[], str] | None = None, timeout: float = RETRY_SECONDS
) -> AssetClient:
    """Open the assets of a project: `with sharelite.open_assets("sharelite://token@host1,host2/acme/plan") as assets`.

    `url`, `token`: as in `connect`. `timeout`: seconds during which a failed request is retried, on all hosts.
    """
    address = parse(url)
    token = token or address.token
    with _driver_errors():
        project = _find_project(address._replace(token=token() if callable(token) else token), timeout)
    servers = [address.http(host) for host in address.hosts]
    return AssetClient(HttpAssets(servers, project, token, address.context()), timeout)


def _find_project(address: ProjectUrl, timeout: float) -> str:
    hosts = cycle(address.hosts)

    def attempt() -> str:
        host = next(hosts)
        try:
            return project_id(address, host, CONNECT_SECONDS)
        except SocketLost as lost:
            raise TryAgain(RequestFailed("unavailable", f"{host}: {lost}")) from None
        except DatabaseError as problem:
            if problem.code not in TRANSIENT_CODES:
                raise
            raise TryAgain(RequestFailed(problem.code, str(problem))) from None

    return retry(attempt, timeout)


@contextmanager
def _driver_errors() -> Iterator[None]:
    try:
        yield
    except ShareliteError as problem:
        if (kind := {"invalid": DataError, "untrusted": Untrusted}.get(problem.code)) is not None:
            raise kind(str(problem), problem.code) from None
        raise error_from_answer({"error": {"code": problem.code, "message": str(problem)}}) from None
