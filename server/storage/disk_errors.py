"""Translate disk errors on opening files into messages that tell an operator what to fix."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import apsw

from ..common.errors import DiskError, DiskFull, NotWritable
from .files import Files

DISK_FULL_CODES = (errno.ENOSPC, errno.EDQUOT)
#: About what it takes to open a project and commit to it.
PROBE_BYTES = 256 << 10


@contextmanager
def disk_errors_explained(folder: Path) -> Iterator[None]:
    """Wrap code that opens the databases of a folder. Raises DiskFull and NotWritable; other errors pass through."""
    try:
        yield
    except (apsw.FullError, apsw.ReadOnlyError, apsw.CantOpenError, OSError) as problem:
        if isinstance(problem, apsw.FullError) or getattr(problem, "errno", None) in DISK_FULL_CODES:
            raise DiskFull from problem
        denied = _denied(folder)  # SQLite does not report which file failed
        if denied is None:
            raise
        raise NotWritable(str(denied)) from problem


def check_disk(files: Files, folder: Path) -> None:
    """Raise DiskError unless a file can be written to the folder now.

    Unlike the number of free bytes, a real write also shows quotas, missing inodes and a read-only file system. The
    file is deleted before the system writes it to the disk.
    """
    probe = folder / "disk-probe"
    try:
        with disk_errors_explained(folder):
            try:
                files.create(probe, bytes(PROBE_BYTES))
            finally:
                files.unlink(probe)
    except OSError as problem:
        raise DiskError(f"the data directory cannot be written: {problem.strerror}", 5.0) from problem


def _denied(folder: Path) -> Path | None:
    """The folder, or the first file in it, that the server may not write."""
    paths = [folder, *sorted(folder.glob("*"))] if folder.exists() else []
    return next((path for path in paths if not os.access(path, os.W_OK)), None)
