"""Files are replaced and deleted while others read them, which only Unix allows. See also test_windows.py."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import closing, contextmanager
from pathlib import Path
from threading import Event

import apsw
import pytest

from sharelite.backup.uploader import Uploader, UploadTask
from sharelite.catalog.catalog import Catalog
from sharelite.catalog.catalog_records import ProjectSettings
from sharelite.config import BackupPolicy
from sharelite.platforms import system
from sharelite.storage.files import Files
from sharelite.storage.folder_store import FolderStore
from sharelite.storage.snapshots.chunk_store import ChunkStore
from tests.support.server_process import TIMEOUT
from tests.support.write_pipelines import SCENE
from tests.unit.catalog.test_catalog import run

pytestmark = pytest.mark.portable

#: Seconds for which a reader keeps its file open, so that an operation that does not wait for it fails.
HOLD = 0.3


@contextmanager
def repeating(read: Callable[[], object]) -> Iterator[None]:
    """Call a function again and again on another thread during the block. Raises its error."""
    ended = Event()

    def repeat() -> None:
        while not ended.is_set():
            read()

    with ThreadPoolExecutor() as pool:
        reader = pool.submit(repeat)
        try:
            yield
        finally:
            ended.set()
        reader.result()


def test_a_backup_object_is_replaced_while_it_is_read(tmp_path: Path) -> None:
    backup = FolderStore(tmp_path)
    backup.put("a/index", b"first")
    with repeating(lambda: backup.get("a/index")), repeating(lambda: backup.stat("a/index")):
        for number in range(30):
            backup.put("a/index", bytes([number]))
    assert [(each.name, backup.get(each.name)) for each in backup.names("")] == [("a/index", bytes([29]))]


def test_a_chunk_is_written_by_several_batches_while_it_is_read(tmp_path: Path) -> None:
    chunks = ChunkStore(Files(), tmp_path)
    first, *others = batches = [chunks.batch() for _ in range(30)]
    (digest,) = {batch.put(b"chunk") for batch in batches}
    first.finish()
    with repeating(lambda: chunks.read(digest)):
        for batch in others:
            batch.finish()
    assert list(chunks.names()) == [digest]


def test_a_folder_is_deleted_while_a_database_in_it_is_open(tmp_path: Path) -> None:
    (folder := tmp_path / "export").mkdir()
    with ThreadPoolExecutor() as pool:
        with system.using(folder), closing(apsw.Connection(str(folder / "copy.db"))):
            removal = pool.submit(Files().remove_folder, folder)
            wait([removal], HOLD)
        removal.result()
    assert not folder.exists()


def test_a_project_is_deleted_while_it_is_uploaded(tmp_path: Path) -> None:
    uploading = Event()
    deleted: Future[None] = Future()

    class SlowStore(FolderStore):
        def put(self, name: str, content: bytes) -> None:
            uploading.set()
            wait([deleted], HOLD)

    async def scenario(catalog: Catalog) -> None:
        project = (await catalog.create(ProjectSettings("Rome"), SCENE, "ann")).id
        uploader = Uploader(SlowStore(tmp_path / "backup"), Files(), tmp_path, BackupPolicy())
        with ThreadPoolExecutor() as pool:
            upload = pool.submit(uploader.upload, UploadTask(project, str(tmp_path / "projects" / project), "Rome"))
            assert await asyncio.to_thread(uploading.wait, TIMEOUT), upload
            await catalog.delete(project, "ann")
            deleted.set_result(None)
        assert Files().folders(tmp_path / "projects") == []

    run(tmp_path, scenario)
