"""Both kinds of backup storage, a folder and an S3 bucket, behave the same."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from sharelite.storage.folder_store import UNFINISHED, open_store
from sharelite.storage.object_store import ObjectNotFound, ObjectStore, ObjectStoreError, in_parallel
from tests.support.backup_stores import make_bucket, s3_server

pytestmark = pytest.mark.portable


@pytest.fixture(scope="module")
def endpoint() -> Iterator[str]:
    with s3_server() as address:
        yield address


@pytest.fixture(params=["folder", "bucket"])
def backup(request: pytest.FixtureRequest, tmp_path: Path, endpoint: str) -> ObjectStore:
    if request.param == "folder":
        return open_store(str(tmp_path / "there"))
    return open_store(make_bucket(endpoint, f"b{abs(hash(request.node.name))}"))


def test_stored_objects_keep_their_bytes(backup: ObjectStore) -> None:  # A1
    backup.put("chunks/ab/abcd", b"one")
    backup.put("chunks/ab/abcd", bytes(range(256)) * 300)
    assert backup.get("chunks/ab/abcd") == bytes(range(256)) * 300
    found = backup.stat("chunks/ab/abcd")
    assert found is not None and found.size == 76_800


def test_a_range_ends_with_its_object(backup: ObjectStore) -> None:  # J20
    backup.put("assets/0", b"0123456789")
    ranges = [backup.read("assets/0", start, length) for start, length in ((0, 1), (2, 3), (8, 5), (10, 1))]
    assert ranges == [b"0", b"234", b"89", b""]
    with pytest.raises(ObjectNotFound, match="assets/1"):
        backup.read("assets/1", 0, 1)


def test_a_missing_object_is_reported(backup: ObjectStore) -> None:  # A1
    assert backup.stat("projects/none") is None
    backup.delete("projects/none")
    with pytest.raises(ObjectNotFound, match="projects/none"):
        backup.get("projects/none")


def test_objects_are_listed_by_prefix(backup: ObjectStore) -> None:  # A1
    backup.page = 2  # type: ignore[attr-defined]
    names = {f"projects/a{number}/project.json" for number in range(5)}
    list(in_parallel(lambda name: backup.put(name, b"{}"), names | {"chunks/ab/abcd"}))
    assert {each.name for each in backup.names("projects/")} == names
    assert [each.name for each in backup.names("projects/a1/")] == ["projects/a1/project.json"]
    backup.delete("chunks/ab/abcd")
    assert list(backup.names("chunks/")) == []


def test_a_folder_lists_only_complete_objects(tmp_path: Path) -> None:  # A1
    backup = open_store(str(tmp_path))
    backup.put("a/b", b"one")
    (tmp_path / UNFINISHED / "killed").write_bytes(b"on")
    (tmp_path / "a/.DS_Store").touch()  # Finder writes it into each folder that it shows
    assert [each.name for each in backup.names("")] == ["a/b"]
    with pytest.raises(ObjectStoreError, match="not a valid object name"):
        backup.get("../secret")


@pytest.mark.parametrize(
    ("address", "message"),
    [
        ("s3://b?endpoint={0}", "NoSuchBucket.*create the bucket"),
        ("s3://?endpoint={0}", "s3://bucket/prefix"),
        ("s3://me:secret@b/", "credentials belong in the environment"),
        ("s3://b?endpoint=http://127.0.0.1:9", "check the endpoint"),
        ("gs://b", "neither s3://bucket/prefix nor a folder"),
    ],
)
def test_the_error_for_an_invalid_backup_url_has_a_next_step(endpoint: str, address: str, message: str) -> None:
    with pytest.raises(ObjectStoreError, match=message):
        open_store(address.format(endpoint)).put("a", b"")


@pytest.mark.slow
def test_an_interrupted_download_is_retried(endpoint: str) -> None:  # A1
    answers = [
        b"HTTP/1.1 200 OK\r\ncontent-length: 6\r\n\r\nhal",
        b"HTTP/1.1 200 OK\r\ncontent-length: 6\r\n\r\nwhole!",
    ]
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def serve() -> None:
            for answer in answers:
                connection, _ = listener.accept()
                with connection:
                    connection.recv(65_536)
                    connection.sendall(answer)

        thread = threading.Thread(target=serve)
        thread.start()
        backup = open_store(f"s3://b?endpoint=http://127.0.0.1:{listener.getsockname()[1]}")
        assert backup.get("a") == b"whole!"
        thread.join()
