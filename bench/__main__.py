"""`make bench`: measures every figure and prints one table.

    python -m bench [--runs N] [--seconds S] [--history N] [--full] [--write] [figure ...]

Results replace those in bench/README.md if they were measured with the default thoroughness on a machine of normal
speed, or with --write.
"""

from __future__ import annotations

import argparse
import datetime
import os
import platform
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from rich.console import Console
from rich.table import Table

from . import (
    browser,
    calls,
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
    search,
    sequential,
    size,
    snapshots,
    sql,
    sql_http,
    throughput,
    tokens,
    viewer,
)
from .figure import HEADINGS, Bench, Figure
from .pace import USUAL, pace

FIGURES = {
    "sequential": sequential.measure,
    "calls": calls.measure,
    "throughput": throughput.measure,
    "raft": raft.measure,
    "cluster": cluster.measure,
    "etcd": etcd.measure,
    "sql": sql.measure,
    "sql_http": sql_http.measure,
    "driver": driver.measure,
    "fairness": fairness.measure,
    "fanout": fanout.measure,
    "history": history.measure,
    "search": search.measure,
    "hocuspocus": hocuspocus.measure,
    "snapshots": snapshots.measure,
    "tokens": tokens.measure,
    "idle": idle.measure,
    "opening": opening.measure,
    "projects": projects.measure,
    "browser": browser.measure,
    "import_export": import_export.measure,
    "demo": demo.measure,
    "device": device.measure,
    "editor": editor.measure,
    "size": size.measure,
    "viewer": viewer.measure,
}
PAGE = Path(__file__).parent / "README.md"
COLUMNS = (*HEADINGS, "on")
MARKERS = ("<!-- table -->\n", "<!-- end of table -->")


def main() -> int:
    defaults = Bench(Path())
    options = argparse.ArgumentParser(prog="python -m bench", description="Runs Sharelite's benchmarks.")
    options.add_argument("figures", nargs="*", metavar="figure", help=f"only these: {', '.join(FIGURES)}")
    options.add_argument("--runs", type=int, default=defaults.runs)
    options.add_argument("--seconds", type=float, default=defaults.seconds, help="length of a throughput run")
    options.add_argument(
        "--history", type=int, default=defaults.history, help="commits in the project with a long history"
    )
    options.add_argument(
        "--projects", type=int, default=defaults.projects, help="projects in the many-projects benchmark"
    )
    options.add_argument(
        "--megabytes", type=int, default=defaults.megabytes, help="size of the project in the snapshot benchmark"
    )
    options.add_argument("--full", action="store_true", help="a joining node fetches 1 GB instead of 200 MB")
    options.add_argument("--write", action="store_true", help="update README.md even after a short or slow run")
    args = options.parse_args()
    requested = (args.runs, args.seconds, args.history, args.projects, args.megabytes, args.full)
    with tempfile.TemporaryDirectory(prefix="sharelite-bench-") as folder:
        bench, before = Bench(Path(folder), *requested), pace()
        figures = [figure for name in args.figures or FIGURES for figure in measured(name, bench)]
    speed = min(before, pace())
    show(figures, speed)
    thorough = requested[:-1] == (
        defaults.runs,
        defaults.seconds,
        defaults.history,
        defaults.projects,
        defaults.megabytes,
    )
    if args.write or (thorough and speed >= USUAL):
        write(figures, speed)
    return 1 if any(figure.verdict == "no" for figure in figures) else 0


def measured(name: str, bench: Bench) -> Sequence[Figure]:
    print(f"measuring {name} ...", file=sys.stderr, flush=True)
    return FIGURES[name](bench)


def show(figures: Sequence[Figure], speed: float) -> None:
    table = Table(*HEADINGS, title=f"{machine()}, {speed:.2f} times as fast as usual")
    for figure in figures:
        table.add_row(*figure.row())
    Console(width=None if sys.stdout.isatty() else 160).print(table)


def write(figures: Sequence[Figure], speed: float) -> None:
    """Replace the rows of the same name and unit in bench/README.md; append new ones."""
    head, rest = PAGE.read_text().split(MARKERS[0])
    tail = rest.split(MARKERS[1])[1]
    rows = {row[:2]: row for line in rest.splitlines() if len(row := columns_of(line)) == len(COLUMNS)}
    del rows[COLUMNS[:2]], rows["---", "---"]
    when = f"{datetime.date.today()}{'' if speed >= USUAL else f', {speed:.1f} of the speed'}"
    rows |= {(figure.name.strip(), figure.unit): (*figure.row(), when) for figure in figures}
    lines = [f"| {' | '.join(row)} |" for row in (COLUMNS, ["---"] * len(COLUMNS), *rows.values())]
    table = f"Measured on {machine()}.\n\n" + "\n".join(lines) + "\n\n"
    PAGE.write_text(head + MARKERS[0] + table + MARKERS[1] + tail)


def columns_of(line: str) -> tuple[str, ...]:
    """Split a line of a Markdown table into its columns."""
    return tuple(column.strip() for column in line.strip().removeprefix("|").removesuffix("|").split("|"))


def machine() -> str:
    return f"{os.cpu_count()} cores, {platform.system()} {platform.machine()}, Python {platform.python_version()}"


if __name__ == "__main__":
    sys.exit(main())
