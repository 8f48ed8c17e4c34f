"""Pages that show a file, changes to it, and commands with their output."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from sharelite.__main__ import sharelite
from tests.support.server_thread import ServerThread

ROOT = Path(__file__).resolve().parents[2]
FENCE = re.compile(r"^```(json|diff|console)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def run_page(page: str, file: str, folder: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[list[str], list[str]]:
    """Run the commands of a page in order, on a server of their own, with the page's JSON and diffs in a file.

    Returns the lines that the page shows, and those that the commands print.
    """
    blocks = FENCE.findall((ROOT / page).read_text())
    path = folder / file
    printed = []
    monkeypatch.chdir(folder)
    with ServerThread(folder / "data") as server:
        monkeypatch.setenv("SHARELITE_URL", server.url)
        for kind, body in blocks:
            if kind == "json":
                path.write_text(body)
            elif kind == "diff":
                path.write_text(_apply_diff(path.read_text(), body))
            else:
                for command in re.findall(r"^\$ sharelite (.*)$", body, re.MULTILINE):
                    done = CliRunner().invoke(sharelite, shlex.split(command))
                    printed += [f"$ sharelite {command}", *(line.rstrip() for line in done.output.splitlines())]
    shown = [line for kind, body in blocks if kind == "console" for line in body.splitlines()]
    return _without_ids(shown), _without_ids(printed)


def _apply_diff(text: str, change: str) -> str:
    """Apply the lines of a diff, which must match exactly once."""
    lines = [(line[0], line[1:]) for line in change.splitlines()]
    before, after = ("".join(f"{line}\n" for mark, line in lines if mark in marks) for marks in (" -", " +"))
    assert text.count(before) == 1, change
    return text.replace(before, after)


def _without_ids(lines: list[str]) -> list[str]:
    return [re.sub("[0-9a-f]{32}", "ID", line) for line in lines]
