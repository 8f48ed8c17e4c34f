"""Runs the dialect suite of SQLAlchemy or Alembic, each of which needs a pytest process of its own."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

from tests.support.server_thread import ServerThread

ROOT = Path(__file__).resolve().parents[2]
SECONDS = 900.0


def run_suite(name: str, temporary: Path) -> int:
    """Run the suite in a folder of tests/compat on a new project. Returns the number of tests that passed."""
    folder = ROOT / "tests/compat" / name
    with ServerThread(temporary / "data") as server:
        project = server.http.post("/v1/projects", json={"name": "compliance"}).json()["id"]
        url = f"sharelite://127.0.0.1:{server.port}/{project}?timeout=60"
        options = ["-c", str(folder / "setup.cfg"), "--rootdir", str(folder), "--dburi", url, str(folder / "suite.py")]
        done = subprocess.run(
            [sys.executable, "-m", "pytest", *options], cwd=ROOT, capture_output=True, text=True, timeout=SECONDS
        )
    said = [line for line in done.stdout.splitlines() if line.startswith(("FAILED", "ERROR", "INTERNALERROR"))]
    assert done.returncode == 0, "\n".join([*said[:50], done.stdout[-4000:], done.stderr[-2000:]])
    passed = re.search(r"(\d+) passed", done.stdout)
    assert passed is not None, done.stdout[-1000:]
    return int(passed[1])
