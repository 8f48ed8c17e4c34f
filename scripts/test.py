"""Runs the checks of one or more lanes, and continues after a failure. tests/README.md describes the lanes.

Exits with status 1 if a check failed. The output ends with one line for each check.
"""

from __future__ import annotations

import argparse
import io
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent
BIN = ROOT / (".venv/Scripts" if sys.platform == "win32" else ".venv/bin")
#: One test often starts several servers or a browser, so more workers than cores only slow each other down.
WORKERS = min(max(os.cpu_count() or 2, 2), 6)


class Check(NamedTuple):
    name: str
    command: tuple[str, ...]


class Result(NamedTuple):
    check: Check
    passed: bool
    seconds: float
    output: str


def python(name: str, *arguments: str) -> Check:
    return Check(name, (str(BIN / "python"), "-m", *arguments))


def npm(name: str, *arguments: str) -> Check:
    return Check(name, (shutil.which("npm") or "npm", "--silent", *arguments))  # on Windows, npm is npm.cmd


def portable_files() -> list[str]:
    """The test files with the marker `portable`. `-m` would import the others too, which fails without Linux."""
    marker = re.compile(r"^pytestmark = .*\bpytest\.mark\.portable\b", re.MULTILINE)
    files = sorted(ROOT.glob("tests/**/test_*.py"))
    return [path.relative_to(ROOT).as_posix() for path in files if marker.search(path.read_text("utf-8"))]


def pytest(markers: str, *options: str) -> Check:
    workers = ("-n", str(WORKERS), "--dist", "loadgroup", "--max-worker-restart", "2")
    files = () if sys.platform == "linux" else portable_files()
    return python(f"pytest: {markers}", "pytest", "-q", "--durations", "15", "-m", markers, *workers, *options, *files)


def client(script: str) -> Check:
    return npm(f"client: {script}", "run", script, "--workspace", "client-js")


def mypy(platform: str, *arguments: str) -> list[Check]:
    """It needs uvloop and a symbolic link, which a checkout on Windows lacks."""
    options = ("--platform", platform, "--cache-dir", f".mypy_cache/{platform}")
    return [] if sys.platform == "win32" else [python(f"mypy: {platform}", "mypy", *options, *arguments)]


LINT = [
    python("ruff check", "ruff", "check"),
    python("ruff format", "ruff", "format", "--check"),
    npm("biome", "run", "lint"),
    python("structure and prose", "scripts.lint"),
]
#: The first check of a lane prints as it goes. The others run beside it, one after another, the long ones first.
LANES = {
    "lint": LINT,
    "quick": [
        pytest("(quick or not slow) and not long"),
        client("test:quick"),
        npm("tsc", "run", "typecheck", "--workspaces", "--if-present"),
        *mypy("linux"),
        npm("tsc: docs", "exec", "--no", "--", "tsc", "--project", "docs/.vitepress"),
        *LINT,
    ],
    "slow": [
        pytest("slow and not (quick or browser or long)"),
        client("test"),
        client("typecheck:api"),
        client("docs"),
        *mypy("win32", "--package", "sharelite"),
    ],
    "browser": [pytest("browser and not (quick or long)")],
    "long": [pytest("long", "-o", "faulthandler_timeout=7200"), client("test")],
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("lanes", nargs="+", choices=LANES)
    lanes = parser.parse_args().lanes
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(encoding="utf-8")  # on Windows, pipes use a legacy code page
    results = [result for lane in lanes for result in run_lane(LANES[lane], environment_of(lane))]
    print()
    for result in results:
        print(f"{'ok    ' if result.passed else 'FAILED'} {result.check.name} ({result.seconds:.0f} s)")
    return 0 if all(result.passed for result in results) else 1


def run_lane(checks: Sequence[Check], environment: Mapping[str, str]) -> list[Result]:
    first, *others = checks
    with ThreadPoolExecutor(1) as pool:
        beside = {check: pool.submit(run, check, environment, capture=True) for check in others}
        print(f"\n--- {first.name}", flush=True)
        results = [run(first, environment, capture=False)]
        # This core is free now, and takes the checks that have not begun.
        taken = {check: run(check, environment, capture=True) for check in reversed(others) if beside[check].cancel()}
        for check in others:
            result = taken.get(check) or beside[check].result()
            print(f"\n--- {result.check.name}\n{result.output}", end="", flush=True)
            results.append(result)
    return results


def run(check: Check, environment: Mapping[str, str], capture: bool) -> Result:
    start = time.monotonic()
    done = subprocess.run(
        check.command,
        cwd=ROOT,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE if capture else None,
        stderr=subprocess.STDOUT if capture else None,
    )
    return Result(check, done.returncode == 0, time.monotonic() - start, (done.stdout or b"").decode(errors="replace"))


def environment_of(lane: str) -> dict[str, str]:
    """Let Python cache bytecode: the tests start hundreds of servers, each in half the time (measured)."""
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    environment["PYTHONUTF8"] = "1"  # tests read their files without naming an encoding
    if lane == "long":
        environment |= {"SHARELITE_LONG": "1", "FUZZ_HISTORIES": "1000", "FUZZ_ROUNDS": "40"}
    environment["FORCE_COLOR" if sys.stdout.isatty() else "NO_COLOR"] = "1"
    return environment


if __name__ == "__main__":
    sys.exit(main())
