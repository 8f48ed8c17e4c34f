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
#: The parts of the long Python tests, each for at most 40 minutes on two cores. A file belongs to the first part that
#: lists the start of its path.
LONG_PARTS = {
    "windows": ("compat/test_windows",),
    "compat": ("compat/",),
    "release": ("repository/", "browser/test_release_files"),
    "browser": ("browser/",),
    "partitions": ("cluster/test_cluster_partitions",),
    "cluster": ("cluster/",),
    "shards": ("shards/",),
    "simulation": ("simulation/",),
    "crash": ("crash/",),
    "http": ("http/",),
    "formats": ("unit/schema/", "unit/transfer/"),
    "unit": ("unit/",),
}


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


def python_test_files() -> list[str]:
    return sorted(path.relative_to(ROOT).as_posix() for path in ROOT.glob("tests/**/test_*.py"))


def portable_files() -> list[str]:
    """The test files with the marker `portable`. `-m` would import the others too, which fails without Linux."""
    marker = re.compile(r"^pytestmark = .*\bpytest\.mark\.portable\b", re.MULTILINE)
    return [path for path in python_test_files() if marker.search((ROOT / path).read_text("utf-8"))]


def long_part_of(path: str) -> str | None:
    return next((part for part, starts in LONG_PARTS.items() if path.removeprefix("tests/").startswith(starts)), None)


def pytest(markers: str, *arguments: str) -> Check:
    workers = ("-n", str(WORKERS), "--dist", "loadgroup", "--max-worker-restart", "2")
    return python(f"pytest: {markers}", "pytest", "-q", "--durations", "15", "-m", markers, *workers, *arguments)


def long_pytest(part: str) -> Check:
    files = [path for path in python_test_files() if long_part_of(path) == part]
    return pytest("long", "-o", "faulthandler_timeout=7200", *files)._replace(name=f"pytest: long-{part}")


def client(script: str, *arguments: str) -> Check:
    return npm(" ".join(("client:", script, *arguments)), "run", script, "--workspace", "client-js", "--", *arguments)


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
TYPES = [
    *mypy("linux"),
    npm("tsc", "run", "typecheck", "--workspaces", "--if-present"),
    *mypy("win32", "--package", "sharelite"),
    client("typecheck:api"),
    client("docs"),
    npm("tsc: docs", "exec", "--no", "--", "tsc", "--project", "docs/.vitepress"),
]
FILES = [] if sys.platform == "linux" else portable_files()
#: The first check of a lane prints as it goes. The others run beside it, one after another, the long ones first.
LANES = {
    "lint": [*TYPES, *LINT],
    "quick": [pytest("(quick or not slow) and not long", *FILES), client("test:quick"), *LINT],
    # The type checkers use the time in which these tests wait for elections and timeouts.
    "slow": [pytest("slow and not (quick or browser or long)", *FILES), client("test:slow"), *TYPES],
    "browser": [pytest("browser and not (quick or long)", *FILES)],
    **{f"long-{part}": [long_pytest(part)] for part in LONG_PARTS},
    "long-client": [client("test", "--exclude", "test/{fuzz,laws}/**")],
    "long-fuzz": [client("test", "test/fuzz/")],
    "long-laws": [client("test", "test/laws/", "-t", "^(?!.* / (undo|redo) / )")],
    "long-laws-undo": [client("test", "test/laws/", "-t", " / undo / ")],
    "long-laws-redo": [client("test", "test/laws/", "-t", " / redo / ")],
}
LONG_LANES = [lane for lane in LANES if lane.startswith("long-")]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("lanes", nargs="+", choices=[*LANES, "long"], help="long stands for all its parts")
    lanes = [lane for name in parser.parse_args().lanes for lane in (LONG_LANES if name == "long" else [name])]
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
    if lane in LONG_LANES:
        environment |= {"SHARELITE_LONG": "1", "FUZZ_HISTORIES": "1000", "FUZZ_ROUNDS": "40"}
    environment["FORCE_COLOR" if sys.stdout.isatty() else "NO_COLOR"] = "1"
    return environment


if __name__ == "__main__":
    sys.exit(main())
