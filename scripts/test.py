"""Runs all linters, type checkers and tests of every language, even after one has failed.

Exits with status 1 if any failed. The output ends with the summaries of vitest and pytest and one line per check.
"""

from __future__ import annotations

import io
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent
BIN = ROOT / (".venv/Scripts" if sys.platform == "win32" else ".venv/bin")
CLIENT = ROOT / "client-js"
DEMO = ROOT / "demo"


class Check(NamedTuple):
    name: str
    folder: Path
    command: tuple[str, ...]


VITEST = Check("vitest", CLIENT, ("npm", "run", "--silent", "test"))
#: One test often starts several servers or a browser, so more workers than cores only slow each other down.
WORKERS = str(min(max(os.cpu_count() or 2, 2), 6))
PYTEST_OPTIONS = ("--dist", "loadgroup", "--max-worker-restart", "2", "-q", "--durations", "25")
#: The tests for Windows and macOS. Many others need /proc, Unix signals, network namespaces or Debian's programs.
PORTABLE = (
    "tests/unit/test_platforms.py",
    "tests/unit/catalog/test_catalog.py",
    "tests/unit/cluster/test_poller.py",
    "tests/unit/storage/test_backup_stores.py",
    "tests/compat/test_any_platform.py",
    "tests/compat/test_open_files.py",
    "tests/http/test_backup_restore.py",
    "tests/http/test_driver.py",
    "tests/http/test_forks.py",
    "tests/http/test_imports.py",
    "tests/http/test_shared_text.py",
    "tests/cluster/test_divergence.py",
    "tests/crash/test_damaged_files.py",
)
SELECTION = () if sys.platform == "linux" else PORTABLE
PYTEST = Check("pytest", ROOT, (str(BIN / "pytest"), "-n", WORKERS, *PYTEST_OPTIONS, *SELECTION))
PYTEST_LONG = PYTEST._replace(command=(*PYTEST.command, "-m", "long", "-o", "faulthandler_timeout=7200"))
FOR_WINDOWS = ("--platform", "win32", "--cache-dir", ".mypy_cache/win32", "--package", "sharelite")
#: They check the code for all systems, but need uvloop and a symbolic link, which a checkout on Windows lacks.
MYPY = (
    Check("mypy", ROOT, (str(BIN / "mypy"), "--platform", "linux")),
    Check("mypy for Windows", ROOT, (str(BIN / "mypy"), *FOR_WINDOWS)),
)
#: Each uses at most one core most of the time. In the order of the report.
PARALLEL_CHECKS = (
    Check("ruff", ROOT, (str(BIN / "ruff"), "check")),
    *(() if sys.platform == "win32" else MYPY),
    Check("tsc", CLIENT, ("npm", "run", "--silent", "typecheck")),
    Check("reference", CLIENT, ("npm", "run", "--silent", "docs")),
    Check("tsc console", ROOT / "console", ("npm", "run", "--silent", "typecheck")),
    Check("tsc demo", DEMO, ("npm", "run", "--silent", "typecheck")),
    VITEST,
)


def main() -> int:
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(encoding="utf-8")  # on Windows, pipes use a legacy code page
    if "--long" in sys.argv[1:]:
        lines = long_run()
    else:
        lines = [*run_in_pairs(), run_live(PYTEST, test_environment(long=False))]
    print("", *lines, sep="\n")
    return 1 if any(line.startswith("FAILED") for line in lines) else 0


def run_in_pairs() -> Iterator[str]:
    """Run the checks in pairs, the longest first. Yields the output of each as a whole."""
    environment = test_environment(long=False)
    with ThreadPoolExecutor(2) as pool:
        running = [(check, pool.submit(run, check, environment, True)) for check in reversed(PARALLEL_CHECKS)]
        for check, future in reversed(running):
            yield print_output(check, *future.result())


def long_run() -> list[str]:
    """The long run of vitest uses at most one core, so it runs in parallel with pytest."""
    environment = test_environment(long=True)
    with ThreadPoolExecutor(1) as pool:
        editors = pool.submit(run, VITEST, environment, True)
        others = run_live(PYTEST_LONG, environment)
        return [print_output(VITEST, *editors.result()), others]


def run_live(check: Check, environment: Mapping[str, str]) -> str:
    """Run a check that prints its own output."""
    print(f"\n--- {check.name}", flush=True)
    return run(check, environment, False)[0]


def print_output(check: Check, line: str, output: bytes) -> str:
    print(f"\n--- {check.name}\n{output.decode(errors='replace')}", end="", flush=True)
    return line


def run(check: Check, environment: Mapping[str, str], capture: bool) -> tuple[str, bytes]:
    start = time.monotonic()
    done = subprocess.run(
        (shutil.which(check.command[0]) or check.command[0], *check.command[1:]),  # on Windows, npm is npm.cmd
        cwd=check.folder,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE if capture else None,
        stderr=subprocess.STDOUT if capture else None,
    )
    line = f"{'FAILED' if done.returncode else 'ok    '} {check.name} ({time.monotonic() - start:.0f} s)"
    return line, done.stdout or b""


def test_environment(long: bool) -> dict[str, str]:
    """Let Python cache bytecode: the tests start hundreds of servers, each in half the time (measured)."""
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    environment["PYTHONUTF8"] = "1"  # tests read their files without naming an encoding
    if long:
        environment |= {"SHARELITE_LONG": "1", "FUZZ_HISTORIES": "1000", "FUZZ_ROUNDS": "40"}
    environment["FORCE_COLOR" if sys.stdout.isatty() else "NO_COLOR"] = "1"
    return environment


if __name__ == "__main__":
    sys.exit(main())
