"""Opening a project's databases while another connection uses them."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import apsw
import pytest

from sharelite.storage.files import Files

pytestmark = pytest.mark.portable

LOCKED_SECONDS = 0.1
OPENERS: dict[str, Callable[[Files, Path], apsw.Connection]] = {
    "writer": lambda files, path: files.data(path, "apply"),
    "reader": lambda files, path: files.data(path, "read"),
    "log": lambda files, path: files.log(path),
    "log reader": lambda files, path: files.log(path, read_only=True),
    "unverified": lambda files, path: files.unverified(path),
}


@pytest.mark.parametrize("opener", OPENERS)
def test_opening_waits_for_a_lock(tmp_path: Path, opener: str) -> None:
    """The first connection to a closed database has such a lock, while it recovers the write-ahead log."""
    files = Files()
    path = tmp_path / "data.db"
    other = files.data(path, "apply")
    other.execute("PRAGMA locking_mode=EXCLUSIVE; CREATE TABLE note(id); INSERT INTO note VALUES(7)").fetchall()
    unlocking = threading.Timer(LOCKED_SECONDS, other.close)
    unlocking.start()
    with closing(OPENERS[opener](files, path)) as connection:
        assert connection.execute("SELECT id FROM note").fetchall() == [(7,)]
    unlocking.join()


def test_two_threads_open_a_closed_database_at_once(tmp_path: Path) -> None:
    """The one that waits for the other's recovery must wake up. With blocking locks under Wine, it did not."""
    files = Files()
    path = tmp_path / "log.db"
    files.log(path).close()
    both = threading.Barrier(2, timeout=60)

    def open_often(read_only: bool) -> None:
        for _ in range(50):
            both.wait()
            files.log(path, read_only=read_only).close()

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(open_often, (True, False)))
