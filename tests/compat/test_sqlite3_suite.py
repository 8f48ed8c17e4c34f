"""Python's own tests of `sqlite3`, run against the driver. server/dbapi/README.md lists the excluded ones."""

from __future__ import annotations

import json
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.support.server_thread import ServerThread

SECONDS = 900.0
#: Some distributions package Python without its tests.
INSTALLED = find_spec("test") is not None and find_spec("test.test_sqlite3") is not None


if INSTALLED:

    @pytest.mark.long
    def test_the_test_suite_of_sqlite3_passes(tmp_path: Path) -> None:  # D1
        with ServerThread(tmp_path / "data") as server:
            command = [sys.executable, "-m", "tests.compat.sqlite3_suite.suite", server.url]
            done = subprocess.run(command, capture_output=True, text=True, timeout=SECONDS)
        assert done.returncode == 0, done.stderr[-2000:]
        *failed, last = [json.loads(line) for line in done.stdout.splitlines() if line.startswith(("[", "{"))]
        assert failed == [] and last["run"] > 150
