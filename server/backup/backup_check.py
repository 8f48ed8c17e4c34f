"""Check that backup storage works and that its projects can be restored (SPEC A9). Blocking."""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from msgspec import Struct

from ..common.errors import ShareliteError
from ..storage.files import Files
from ..storage.object_store import ObjectNotFound, ObjectStore, ObjectStoreError
from .backup_layout import CLOCK_SECONDS, BackupIndex
from .project_restorer import Progress, Restorer, no_progress
from .restore_point import RestorePoint


class CheckResult(Struct, frozen=True):
    """The result of one check. `error` is empty if it passed."""

    what: str
    seconds: float
    error: str = ""


def check(backup: ObjectStore) -> Iterator[CheckResult]:
    """Write, find, read, list and delete an object, and compare clocks. Stops at the first failure."""
    name = f"check/{secrets.token_hex(8)}"
    content = secrets.token_bytes(100_000)

    def require(found: bool, what: str) -> None:
        if not found:
            raise ObjectStoreError(backup.address, what, "do not use this store for backups")

    def check_clock() -> None:
        found = backup.stat(name)
        skew = 0.0 if found is None else time.time() - found.at
        require(found is not None and found.size == len(content), "an object that was just written is missing")
        if abs(skew) > CLOCK_SECONDS:
            raise ObjectStoreError(
                backup.address,
                f"its clock differs from this machine's by {skew:.0f} s",
                "synchronise this machine with NTP",
            )

    def check_delete() -> None:
        backup.delete(name)
        require(backup.stat(name) is None, "a deleted object still exists")

    steps: dict[str, Callable[[], None]] = {
        "write": lambda: backup.put(name, content),
        "find, and compare clocks": check_clock,
        "read": lambda: require(backup.get(name) == content, "an object has other content than was written"),
        "list": lambda: require(name in {each.name for each in backup.names("check/")}, "the list is incomplete"),
        "delete": check_delete,
    }
    for what, step in steps.items():
        started = time.monotonic()
        try:
            step()
        except ShareliteError as problem:
            yield CheckResult(what, time.monotonic() - started, str(problem))
            return
        yield CheckResult(what, time.monotonic() - started)


def verify_restore(
    backup: ObjectStore, index: BackupIndex, folder: Path, progress: Progress = no_progress
) -> list[str]:
    """Restore the newest version of a project to a temporary folder, and check that its older objects exist. Returns
    the problems found."""
    files = Files()
    problems = []
    try:
        found = Restorer(backup, files, index, progress).restore(
            RestorePoint(), folder / index.id, index.id, index.epoch
        )
        problems += [f"the snapshot of version {version} cannot be read" for version in found.unreadable]
        if found.version != index.version:
            problems.append(f"the restored version is {found.version}, not {index.version}")
    except ShareliteError as problem:
        problems.append(str(problem))
    finally:
        files.remove_folder(folder / index.id)
    for name in sorted(index.object_names()):
        if backup.stat(name) is None:
            versions = [snapshot.version for snapshot in index.snapshots if snapshot.name == name]
            problems.append(
                str(ObjectNotFound(name)) + (f" (the snapshot of version {versions[0]})" if versions else "")
            )
    return problems
