"""Replay a history that `sharelite export --format ndjson` wrote, as a new project with the same versions."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import click
import msgspec
from rich.console import Console

from ..names import BEING_IMPORTED
from .command_failed import CommandFailed
from .progress import progress_bar
from .remote_server import RemoteServer, ServerError


def replay(server: RemoteServer, file: Path, name: str, public: bool) -> None:
    """Create a project and push every commit of the file as one mutation. The project is deleted if that fails.

    The whole file is validated first. Authors and times are not preserved: the commits belong to the current user. An
    interrupted import of the same file is resumed. Raises CommandFailed, ServerError.
    """
    contract, newest = _check(file)
    # Repeated imports of a file push the same mutation ids, so that nothing is applied twice.
    with open(file, "rb") as content:
        digest = hashlib.file_digest(content, "sha256")
    digest.update(name.encode())
    client = digest.hexdigest()[:32]
    temporary_name = f"{name} ({client[:8]}{BEING_IMPORTED}"
    project = _find_unfinished(server, temporary_name) or server.request(
        "POST", "/v1/projects", {"name": temporary_name, "contract": contract, "public": False}
    )
    try:
        with progress_bar() as progress:
            bar = progress.add_task("replaying", total=file.stat().st_size)
            for line, commit in _commits(file):
                if line > project["version"]:
                    # Stored triggers are disabled, because the commits contain their changes.
                    body = {"id": [client, line - 1], "changes": commit["changes"], "triggers": False}
                    status, response = server.push(
                        project["id"], body | ({"tag": commit["tag"]} if "tag" in commit else {})
                    )
                    if status != 200:
                        raise CommandFailed(f"{file}, line {line}: {response['error']['message']}")
                progress.advance(bar, commit["bytes"])
        version = server.request("GET", f"/v1/projects/{project['id']}")["version"]
        if version != newest:
            raise CommandFailed(f"{file}: replaying {newest:,} commits created {version:,} versions")
        server.request("PATCH", f"/v1/projects/{project['id']}", {"name": name, "public": public})
    except BaseException:
        with suppress(ServerError):  # keep the first error
            server.request("DELETE", f"/v1/projects/{project['id']}")
        raise
    Console(stderr=True, highlight=False).print(f"[bold]{name}[/]: {newest:,} versions")
    click.echo(project["id"])


def _check(file: Path) -> tuple[dict[str, Any], int]:
    """The initial contract and the newest version of a history. Raises CommandFailed."""
    contract: dict[str, Any] | None = None
    version = 0
    for line, commit in _commits(file):
        version += 1
        if commit.get("v") != version:
            raise CommandFailed(
                f"{file}, line {line}: version {version} is missing; the file must contain the whole history"
            )
        if "base" in commit:
            why = "starts with an imported file, whose rows are not in the log; export the project as .db instead"
            raise CommandFailed(f"{file}, line {line}: this history {why}")
        if version == 1:
            contract = commit.get("contract")
        elif commit.get("kind") == "schema":
            why = "the tables change, which cannot be replayed; export the project as .db or .json instead"
            raise CommandFailed(f"{file}, line {line}: here {why}")
    if not isinstance(contract, dict):
        raise CommandFailed(f"{file} is not the history of a project; to fill a table use --into and --table")
    return contract, version


def _find_unfinished(server: RemoteServer, temporary_name: str) -> dict[str, Any] | None:
    """The unfinished project of an earlier import of the same file."""
    projects: list[dict[str, Any]] = server.request("GET", "/v1/projects")["projects"]
    existing = next((project for project in projects if project["name"] == temporary_name), None)
    if existing is None:
        return None
    found: dict[str, Any] = server.request("GET", f"/v1/projects/{existing['id']}")
    text = f"resuming an interrupted import of this file after version {found['version']:,}"
    Console(stderr=True, highlight=False).print(text)
    return found


def _commits(file: Path) -> Iterator[tuple[int, dict[str, Any]]]:
    """Line number and commit, with its size in bytes. Raises CommandFailed."""
    with open(file, "rb") as lines:
        for number, line in enumerate(lines, 1):
            try:
                commit = msgspec.json.decode(line)
            except msgspec.DecodeError as problem:
                raise CommandFailed(f"{file}, line {number}: {problem}") from None
            if not isinstance(commit, dict) or not isinstance(commit.get("changes"), list):
                raise CommandFailed(f"{file}, line {number}: not a commit; to fill a table use --into and --table")
            yield number, {**commit, "bytes": len(line)}
