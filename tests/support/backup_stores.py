"""Backups for tests: a folder, or a bucket of moto's S3 server on loopback."""

from __future__ import annotations

import os
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager

from moto.server import ThreadedMotoServer

from sharelite.backup.backup_layout import BackupIndex, decode, index_key
from sharelite.storage.object_store import ObjectNotFound, ObjectStore
from tests.support.waiting import wait_for

TIMEOUT = 30.0
CREDENTIALS = {"AWS_ACCESS_KEY_ID": "testing", "AWS_SECRET_ACCESS_KEY": "testing"}


@contextmanager
def credentials() -> Iterator[None]:
    """S3 credentials in the environment of this process and its children."""
    before = {name: os.environ.get(name) for name in CREDENTIALS}
    os.environ.update(CREDENTIALS)
    try:
        yield
    finally:
        for name, value in before.items():
            if value is None:
                del os.environ[name]
            else:
                os.environ[name] = value


@contextmanager
def s3_server() -> Iterator[str]:
    """Yields the endpoint. The credentials are in the environment meanwhile."""
    server = ThreadedMotoServer("127.0.0.1", 0, verbose=False)
    server.start()
    try:
        with credentials():
            host, port = server.get_host_and_port()
            yield f"http://{host}:{port}"
    finally:
        server.stop()


def make_bucket(endpoint: str, name: str) -> str:
    """Create a bucket. Returns the address of a backup in it."""
    request = urllib.request.Request(f"{endpoint}/{name}", method="PUT")
    request.add_header("authorization", "AWS4-HMAC-SHA256 Credential=testing/20260101/us-east-1/s3/aws4_request")
    urllib.request.urlopen(request, timeout=TIMEOUT).close()
    return f"s3://{name}/backups/one?endpoint={endpoint}"


def backup_index(backup: ObjectStore, project: str) -> BackupIndex | None:
    """The backup's index of a project."""
    try:
        return decode(backup.get(index_key(project)), BackupIndex, project)
    except ObjectNotFound:
        return None


def wait_for_backup(backup: ObjectStore, project: str, version: int, snapshot: int = 0) -> BackupIndex:
    """The backup's index of a project, once it has this version and a snapshot of at least version `snapshot`."""

    def found() -> BackupIndex | None:
        index = backup_index(backup, project)
        snapshot_version = index.snapshots[-1].version if index is not None and index.snapshots else 0
        return index if index is not None and index.version >= version and snapshot_version >= snapshot else None

    index: BackupIndex = wait_for(found)
    return index
