"""Faults while writing, storing and reading a backup (SPEC A7)."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from msgspec.structs import replace

from sharelite.backup.backup_check import verify_restore
from sharelite.backup.backup_layout import FormerLog, encode, index_key
from sharelite.backup.garbage_collection import sweep
from sharelite.backup.project_restorer import Restorer, Unrestorable, find_project
from sharelite.backup.restore_point import RestorePoint
from sharelite.backup.uploader import BackupConflict, BackupIndexChanged, Uploader, UploadReport, UploadTask
from sharelite.common.names import CATALOG_ID
from sharelite.config import BackupPolicy, SnapshotPolicy
from sharelite.storage.files import Files
from sharelite.storage.folder_store import FolderStore, open_store
from sharelite.storage.object_store import ObjectStore, ObjectStoreError, StoredObject
from tests.support.backup_stores import credentials
from tests.support.server_process import ROOT
from tests.support.server_thread import ServerThread


class Killed(BaseException):
    """Simulates a kill: code that uses the backup runs no further."""


class FailingStore:
    """A store that fails at the n-th write or deletion."""

    def __init__(self, backup: ObjectStore, last: int) -> None:
        self._backup = backup
        self.left = last
        self.address = backup.address

    def _take(self) -> None:
        self.left -= 1
        if self.left <= 0:
            raise Killed

    def put(self, name: str, content: bytes) -> None:
        self._take()
        self._backup.put(name, content)

    def delete(self, name: str) -> None:
        self._take()
        self._backup.delete(name)

    def get(self, name: str) -> bytes:
        return self._backup.get(name)

    def read(self, name: str, start: int, length: int) -> bytes:
        return self._backup.read(name, start, length)

    def stat(self, name: str) -> StoredObject | None:
        return self._backup.stat(name)

    def names(self, prefix: str) -> Iterator[StoredObject]:
        return self._backup.names(prefix)


class TwoVersions:
    """A project in two data directories, at version 2 and at version 3, each with a snapshot."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        for version in (2, 3):
            with ServerThread(
                folder / "data", snapshots=SnapshotPolicy(quiet_seconds=0.0, min_interval_seconds=0.0)
            ) as server:
                self.project = getattr(self, "project", "") or server.project("Plan")
                with server.open(self.project) as ws:
                    ws.push("a", text=f"of version {version}")
                    ws.receive()
                assert server.http.get(f"/v1/projects/{self.project}/db").status_code == 200
            shutil.copytree(folder / "data", folder / f"at{version}")

    def upload(self, backup: ObjectStore, version: int, uploader: Uploader | None = None) -> UploadReport:
        data = self.folder / f"at{version}"
        folder = data / "projects" / self.project
        snapshot = max(
            (path for path in (folder / "snapshots").iterdir() if path.name != "changed"), key=lambda path: path.name
        )
        task = UploadTask(self.project, str(folder), "Plan", snapshot=str(snapshot))
        return (uploader or self.uploader(backup, version)).upload(task)

    def uploader(self, backup: ObjectStore, version: int) -> Uploader:
        return Uploader(backup, Files(), self.folder / f"at{version}", BackupPolicy())


@pytest.fixture(scope="module")
def two_versions(tmp_path_factory: pytest.TempPathFactory) -> TwoVersions:
    return TwoVersions(tmp_path_factory.mktemp("ground"))


def check_backup(backup: ObjectStore, project: str, folder: Path) -> int:
    """Check that all objects exist and can be restored. Returns the version in the backup."""
    there = find_project(backup, project)
    assert verify_restore(backup, there, folder) == []
    return there.version


def test_an_upload_killed_at_any_step_keeps_the_old_backup_and_resumes(
    two_versions: TwoVersions, tmp_path: Path
) -> None:  # A7
    found = set()
    for number in range(1, 100):
        backup = open_store(str(tmp_path / f"kept{number}"))
        two_versions.upload(backup, 2)
        failing = FailingStore(backup, number)
        try:
            two_versions.upload(failing, 3)
        except Killed:
            found.add(check_backup(backup, two_versions.project, tmp_path))
            assert two_versions.upload(backup, 3).version == 3
        assert check_backup(backup, two_versions.project, tmp_path) == 3
        if failing.left > 0:
            break
    assert found == {2, 3} and number > 5


def test_a_garbage_collection_killed_at_any_step_removes_nothing_in_use(
    two_versions: TwoVersions, tmp_path: Path
) -> None:  # A7
    backup = open_store(str(tmp_path / "kept"))
    two_versions.upload(backup, 2)
    two_versions.upload(backup, 3)
    backup.put("chunks/aa/" + "aa" * 32, b"")
    for each in backup.names(""):
        os.utime(tmp_path / "kept" / each.name, (0, 0))
    policy = BackupPolicy(grace_seconds=0.0)
    assert sweep(backup, policy) == 0
    for number in range(2, 100):
        try:
            sweep(FailingStore(backup, number), policy)
            break
        except Killed:
            assert check_backup(backup, two_versions.project, tmp_path) == 3
    assert number > 2 and check_backup(backup, two_versions.project, tmp_path) == 3


class InterleavingStore(FolderStore):
    """A store in which another server does something after each upload of a log segment."""

    def __init__(self, folder: Path, other: Callable[[], object]) -> None:
        super().__init__(folder)
        self._other = other

    def put(self, name: str, content: bytes) -> None:
        super().put(name, content)
        if "/log/" in name:
            self._other()


def test_a_former_leader_does_not_overwrite_a_newer_backup(two_versions: TwoVersions, tmp_path: Path) -> None:  # A6
    backup = open_store(str(tmp_path / "kept"))
    slow = InterleavingStore(tmp_path / "kept", lambda: two_versions.upload(backup, 3))
    with pytest.raises(BackupIndexChanged, match="another server has backed up"):
        two_versions.upload(slow, 2)
    assert check_backup(backup, two_versions.project, tmp_path) == 3


def test_an_upload_keeps_the_mark_of_a_project_that_was_deleted_meanwhile(
    two_versions: TwoVersions, tmp_path: Path
) -> None:  # A6
    backup = open_store(str(tmp_path / "kept"))
    two_versions.upload(backup, 2)
    slow = InterleavingStore(tmp_path / "kept", lambda: two_versions.uploader(backup, 3).delete(two_versions.project))
    with pytest.raises(BackupIndexChanged):
        two_versions.upload(slow, 3)
    assert find_project(backup, two_versions.project).deleted is not None


def test_a_replaced_log_stays_in_the_backup_until_it_is_old(two_versions: TwoVersions, tmp_path: Path) -> None:  # A8
    backup = open_store(str(tmp_path / "kept"))
    two_versions.upload(backup, 2)
    there = find_project(backup, two_versions.project)
    replaced = FormerLog("e" * 32, 0, there.log, ())  # so long ago by the clock of this server
    backup.put(index_key(two_versions.project), encode(replace(there, former=(replaced,))))
    two_versions.upload(backup, 3)
    assert find_project(backup, two_versions.project).former == (replaced,)
    sweep(backup, BackupPolicy())
    two_versions.upload(backup, 3)
    assert find_project(backup, two_versions.project).former == ()


@pytest.mark.long
def test_a_restore_in_place_killed_at_any_step_is_atomic(two_versions: TwoVersions, tmp_path: Path) -> None:  # A7
    two_versions.upload(open_store(str(tmp_path / "kept")), 3)
    run = [sys.executable, "-m", "tests.support.restore_crashes", str(tmp_path), str(two_versions.folder / "at2")]
    run += [str(tmp_path / "kept"), two_versions.project]
    done = subprocess.run(run, cwd=ROOT, capture_output=True, text=True, timeout=250)
    assert done.returncode == 0 and done.stderr == "", done.stderr[-3000:]
    outcomes = json.loads(done.stdout)
    assert (
        set(outcomes) == {"died", "done", "version 2", "version 3"}
        and outcomes["died"] > 10
        and outcomes["version 3"] > 1
    )


def test_stale_reads_of_the_backup_store_lose_no_data(two_versions: TwoVersions, tmp_path: Path) -> None:  # A7
    backup = open_store(str(tmp_path / "kept"))
    two_versions.upload(backup, 2)
    old = backup.get(index_key(two_versions.project))
    uploader = two_versions.uploader(backup, 3)
    two_versions.upload(backup, 3, uploader)
    backup.put(index_key(two_versions.project), old)
    assert two_versions.upload(backup, 3, uploader).version == 3
    assert check_backup(backup, two_versions.project, tmp_path) == 3


def test_a_different_log_does_not_overwrite_the_backup(two_versions: TwoVersions, tmp_path: Path) -> None:  # A6
    """For example from an older copy of a data directory, or from a server that started with an empty disk."""
    backup = open_store(str(tmp_path / "kept"))
    two_versions.upload(backup, 3)
    before = backup.get(index_key(two_versions.project))
    with pytest.raises(BackupConflict, match="is at entry .* is this data directory an older copy"):
        two_versions.upload(backup, 2)
    uploader = two_versions.uploader(backup, 3)
    catalog = str(two_versions.folder / "at3" / "catalog")
    uploader.upload(UploadTask(CATALOG_ID, catalog, "catalog"))
    with pytest.raises(BackupConflict, match="is a different project in the backup"):
        uploader.upload(UploadTask(two_versions.project, catalog, "Plan"))
    assert backup.get(index_key(two_versions.project)) == before


def test_a_restore_uses_an_older_snapshot_if_the_newest_is_damaged(
    two_versions: TwoVersions, tmp_path: Path
) -> None:  # A3
    backup = open_store(str(tmp_path / "kept"))
    two_versions.upload(backup, 2)
    two_versions.upload(backup, 3)
    there = find_project(backup, two_versions.project)
    backup.delete(there.snapshots[-1].name)
    done = Restorer(backup, Files(), there).restore(RestorePoint(), tmp_path / "folder", "f" * 32, "e" * 32)
    assert (done.version, done.snapshot, done.unreadable) == (3, 2, (3,))
    for name in [each.name for each in backup.names("chunks/")]:
        backup.put(name, b"harmed")
    done = Restorer(backup, Files(), there).restore(RestorePoint(), tmp_path / "folder", "f" * 32, "e" * 32)
    assert (done.version, done.snapshot, done.unreadable) == (3, 0, (3, 2))


def test_a_restore_on_a_full_disk_fails_and_leaves_no_files(two_versions: TwoVersions, tmp_path: Path) -> None:  # A7
    backup = open_store(str(tmp_path / "kept"))
    two_versions.upload(backup, 3)
    files = Files()
    files.make_folder(tmp_path / "mine")

    def full(path: Path) -> None:
        raise OSError(28, "No space left on device", str(path))

    files.sync_file = full  # type: ignore[method-assign]
    with pytest.raises(Unrestorable, match="the disk is full"):
        Restorer(backup, files, find_project(backup, two_versions.project)).restore(
            RestorePoint(), tmp_path / "mine" / "folder", "f" * 32, "e" * 32
        )
    assert list((tmp_path / "mine").iterdir()) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("status", "code", "advice", "times"),
    [
        (503, "SlowDown", "the store limits requests", 3),
        (403, "InvalidAccessKeyId", "AWS_ACCESS_KEY_ID is unknown", 1),
    ],
)
def test_backup_store_errors_have_a_next_step(status: int, code: str, advice: str, times: int) -> None:  # A7
    requests = []

    class RejectingStore(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            requests.append(self.path)
            body = f"<Error><Code>{code}</Code><Message>no</Message></Error>".encode()
            self.send_response(status)
            self.send_header("content-length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None: ...

    with credentials(), HTTPServer(("127.0.0.1", 0), RejectingStore) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            with pytest.raises(ObjectStoreError, match=f"{code}: no; {advice}"):
                open_store(f"s3://b?endpoint=http://127.0.0.1:{server.server_port}").get("a")
        finally:
            server.shutdown()
            thread.join()
    assert len(requests) == times
