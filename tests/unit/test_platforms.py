"""What the server needs from the operating system. These tests also run on Windows: tests/compat/test_windows.py."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

import pytest

from sharelite.platforms import system
from tests.support.server_process import TIMEOUT

pytestmark = pytest.mark.portable

LOCK = """
import sys
from sharelite.platforms import system
print(system.try_lock(system.open_file(sys.argv[1])))
"""


@pytest.fixture
def path(tmp_path: Path) -> Path:
    folder = tmp_path / "项目 ü"
    folder.mkdir()
    return folder / "文件"


@pytest.fixture
def handle(path: Path) -> Iterator[int]:
    handle = system.open_file(path, write=True)
    yield handle
    os.close(handle)


def test_bytes_are_read_and_written_at_an_offset(handle: int, path: Path) -> None:
    assert system.write_at(handle, b"a\r\n\x1ab", 2) == 5
    assert system.write_at(handle, memoryview(b"xyz")[:2], 0) == 2
    assert path.read_bytes() == b"xya\r\n\x1ab"
    assert [system.read_at(handle, size, offset) for size, offset in ((3, 1), (9, 5), (9, 7), (9, 99))] == [
        b"ya\r", b"\x1ab", b"", b"",
    ]  # fmt: skip
    assert system.read_cached(handle, 3, 1) in (b"ya\r", None)


def test_an_offset_may_exceed_four_gigabytes(handle: int) -> None:
    system.write_at(handle, b"far", 5 << 30)
    assert system.read_at(handle, 9, 5 << 30) == b"far"


def test_an_open_file_can_be_renamed_and_deleted(handle: int, path: Path) -> None:
    system.write_at(handle, b"still here", 0)
    os.replace(path, path.with_name("new name"))
    os.unlink(path.with_name("new name"))
    assert system.read_at(handle, 5, 6) == b"here"


def test_a_missing_file_is_named(path: Path) -> None:
    with pytest.raises(FileNotFoundError) as problem:
        system.open_file(path)
    assert problem.value.filename == str(path)


def test_a_file_is_locked_by_one_process_and_can_be_read_by_all(handle: int, path: Path) -> None:
    system.write_at(handle, b"123\n", 0)
    assert system.try_lock(handle)
    found = subprocess.run([sys.executable, "-c", LOCK, str(path)], capture_output=True, text=True)
    assert (found.stdout.strip(), found.stderr) == ("False", "")
    assert path.read_bytes() == b"123\n"


def test_syncing_reaches_the_operating_system(handle: int, path: Path) -> None:  # L1
    system.write_at(handle, b"x", 0)
    system.start_writeback(handle)
    system.start_writeback(handle, wait=True)
    system.sync(handle)
    system.sync_folder(path.parent)
    closed = os.dup(handle)
    os.close(closed)
    with pytest.raises(OSError):
        system.sync(closed)


def test_a_file_is_appended_to_another(handle: int, path: Path) -> None:
    content = os.urandom(3 << 20)
    system.write_at(handle, content, 0)
    with open(path.with_name("both"), "wb", buffering=0) as target:
        target.write(b"before")
        system.append(handle, target.fileno())
    assert path.with_name("both").read_bytes() == b"before" + content


def test_a_process_limits_itself() -> None:
    code = (
        "from sharelite.platforms import system; system.lower_priority(); system.limit_memory_arenas();"
        "system.release_memory(); system.limit_resources(60, memory=1 << 30, file_size=1 << 20, files=64); print('ok')"
    )
    assert subprocess.run([sys.executable, "-c", code], capture_output=True, text=True).stdout == "ok\n"


def test_a_process_that_the_system_ended_differs_from_one_that_failed() -> None:
    crash = "import faulthandler; faulthandler._read_null()"
    statuses = [subprocess.run([sys.executable, "-c", code]).returncode for code in ("", "exit(1)", crash)]
    assert [system.was_killed(status) for status in statuses] == [False, False, True]


def test_killing_a_child_kills_its_children() -> None:
    grandchild = "import socket, sys; socket.create_connection(('127.0.0.1', sys.argv[1])).recv(1)"
    code = (
        "import subprocess, sys; from sharelite.platforms import system; system.limit_resources(60);"
        f"subprocess.run([sys._base_executable, '-c', {grandchild!r}, sys.argv[1]])"
    )
    ours, its = system.socket_pair()
    with ours, its, socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(TIMEOUT)
        port = str(listener.getsockname()[1])
        with system.start_child(("-c", code, port), its, None, new_session=True) as child:
            with listener.accept()[0] as connection, suppress(ConnectionResetError):
                system.kill(child, new_session=True)
                connection.settimeout(TIMEOUT)
                assert connection.recv(1) == b""


def test_the_clock_advances() -> None:
    before = system.now()
    time.sleep(0.05)
    assert 0.03 < system.now() - before < 10


def test_ctrl_c_reaches_the_event_loop() -> None:
    async def interrupted() -> int:
        received: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        with system.stop_signals(received.set_result):
            signal.raise_signal(signal.SIGINT)
            return await asyncio.wait_for(received, 10)

    with asyncio.Runner(loop_factory=system.new_event_loop) as runner:
        assert runner.run(interrupted()) == signal.SIGINT


def test_one_server_listens_on_an_address() -> None:
    with closing(socket.socket()) as first, closing(socket.socket()) as second:
        for each in (first, second):
            system.set_address_reuse(each)
        first.bind(("127.0.0.1", 0))
        first.listen()
        with pytest.raises(OSError):
            second.bind(first.getsockname())
            second.listen()
