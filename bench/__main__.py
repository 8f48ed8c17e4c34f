"""`make bench`: runs all benchmarks and prints one table.

    python -m bench [--runs N] [--seconds S] [--history N] [--full] [--write] [benchmark ...]

Results replace those in bench/README.md if they were measured with the default options on a machine of normal
speed, or with --write.
"""

from __future__ import annotations

import argparse
import datetime
import os
import platform
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path

from rich.console import Console
from rich.table import Table

from . import (
    assets,
    backlog,
    browser,
    calls,
    capacity,
    catalog,
    cluster,
    demo,
    device,
    driver,
    editor,
    etcd,
    fairness,
    fanout,
    history,
    hocuspocus,
    idle,
    import_export,
    opening,
    projects,
    raft,
    scoped_feed,
    scopes,
    search,
    sequential,
    shards,
    snapshots,
    sql,
    sql_http,
    throughput,
    tokens,
    viewer,
)
from .cpu_speed import MIN_SPEED, relative_speed
from .figure import HEADINGS, Bench, Figure

#: The headings of bench/README.md, and the modules whose results are listed under them.
SECTIONS = {
    "Commits": (sequential, throughput, calls, fairness),
    "Changefeed and connections": (fanout, scoped_feed, idle, tokens),
    "Projects": (opening, projects, catalog),
    "SQL": (sql, sql_http),
    "Python driver": (driver,),
    "Search": (search,),
    "Snapshots and history": (snapshots, history),
    "Scopes": (scopes,),
    "Import and export": (import_export,),
    "Assets": (assets,),
    "Cluster": (cluster, raft),
    "Shards": (shards,),
    "Capacity": (capacity,),
    "Browser": (browser, demo, device, backlog, editor, viewer),
    "Other systems": (etcd, hocuspocus),
}
BENCHMARKS = {
    module.__name__.removeprefix("bench."): (section, module)
    for section, modules in SECTIONS.items()
    for module in modules
}
#: The options that make a run shorter.
SIZES = ("runs", "seconds", "history", "projects", "megabytes", "asset_megabytes", "uploads", "editors")
PAGE = Path(__file__).parent / "README.md"
COLUMNS = (*HEADINGS, "date")
MARKERS = ("<!-- table -->\n", "<!-- end of table -->")


def main() -> int:
    defaults = Bench(Path())
    options = argparse.ArgumentParser(prog="python -m bench", description="Runs Sharelite's benchmarks.")
    options.add_argument("benchmarks", nargs="*", metavar="benchmark", help=f"only these: {', '.join(BENCHMARKS)}")
    options.add_argument("--runs", type=int, default=defaults.runs)
    options.add_argument("--seconds", type=float, default=defaults.seconds, help="length of a throughput run")
    options.add_argument(
        "--history", type=int, default=defaults.history, help="commits in the project with a long history"
    )
    options.add_argument(
        "--projects", type=int, default=defaults.projects, help="projects in the many-projects benchmark"
    )
    options.add_argument(
        "--megabytes", type=int, default=defaults.megabytes, help="size of the projects in `snapshots` and `scopes`"
    )
    options.add_argument(
        "--asset-megabytes", type=int, default=defaults.asset_megabytes, help="size of the file in `assets`, in MiB"
    )
    options.add_argument("--uploads", type=int, default=defaults.uploads, help="uploads at once in `assets`")
    options.add_argument("--editors", type=int, default=defaults.editors, help="editors of one server in `capacity`")
    options.add_argument("--full", action="store_true", help="a joining node fetches 1 GB instead of 200 MB")
    options.add_argument("--site", type=Path, metavar="DIR", help="a folder with a COPC point cloud, for `demo`")
    options.add_argument("--write", action="store_true", help="update README.md even after a short or slow run")
    args = options.parse_args()
    requested = {name: getattr(args, name) for name in SIZES}
    with tempfile.TemporaryDirectory(prefix="sharelite-bench-") as folder:
        bench = Bench(Path(folder), full=args.full, site=args.site, **requested)
        before = relative_speed()
        results = run(args.benchmarks or BENCHMARKS, bench)
    speed = min(before, relative_speed())
    show(results, speed)
    has_defaults = all(value == getattr(defaults, name) for name, value in requested.items())
    if args.write or (has_defaults and speed >= MIN_SPEED):
        write(results, speed)
    return 1 if any(figure.verdict == "fail" for figures in results.values() for figure in figures) else 0


def run(names: Iterable[str], bench: Bench) -> dict[str, list[Figure]]:
    """Run these benchmarks. Returns their figures by section."""
    results: dict[str, list[Figure]] = {}
    for name in names:
        print(f"measuring {name} ...", file=sys.stderr, flush=True)
        section, module = BENCHMARKS[name]
        results.setdefault(section, []).extend(module.measure(bench))
    return results


def show(results: dict[str, list[Figure]], speed: float) -> None:
    table = Table(*HEADINGS, title=f"{machine()}, CPU at {speed:.2f}x")
    for section, figures in results.items():
        table.add_section()
        table.add_row(section, style="bold")
        for figure in figures:
            table.add_row(*figure.row())
    Console(width=None if sys.stdout.isatty() else 160).print(table)


def write(results: dict[str, list[Figure]], speed: float) -> None:
    """Replace the rows with the same name and unit in bench/README.md; append new ones to their section."""
    head, rest = PAGE.read_text("utf-8").split(MARKERS[0])
    tables, tail = rest.split(MARKERS[1])
    recorded = {title: lines for title, *lines in (part.splitlines() for part in tables.split("\n## ")[1:])}
    date = f"{datetime.date.today()}{'' if speed >= MIN_SPEED else f', CPU at {speed:.1f}x'}"
    text = f"Measured on {machine()}.\n\n"
    for section in SECTIONS:
        old = [columns_of(line) for line in recorded.get(section, ()) if line][2:]  # without the header
        new = [(*figure.row(), date) for figure in results.get(section, ())]
        rows = (COLUMNS, ["---"] * len(COLUMNS), *{row[:2]: row for row in old + new}.values())
        text += f"## {section}\n\n" + "".join(f"| {' | '.join(row)} |\n" for row in rows) + "\n"
    PAGE.write_text(head + MARKERS[0] + text + MARKERS[1] + tail, "utf-8")


def columns_of(line: str) -> tuple[str, ...]:
    """Split a line of a Markdown table into its columns."""
    return tuple(column.strip() for column in line.strip().removeprefix("|").removesuffix("|").split("|"))


def machine() -> str:
    return f"{os.cpu_count()} cores, {platform.system()} {platform.machine()}, Python {platform.python_version()}"


if __name__ == "__main__":
    sys.exit(main())
