"""Functions for query processes that do not read anything."""

from __future__ import annotations

import os
import time
from pathlib import Path


def process_id(statements: object, put: object) -> int:
    return os.getpid()


def stuck(statements: object, put: object) -> None:
    """Cannot be interrupted, like one call of a slow SQL function."""
    time.sleep(600)


def stuck_once(statements: object, put: object, started: Path) -> int:
    """Is stuck if the file does not exist yet, and creates it."""
    if not started.exists():
        started.touch()
        stuck(statements, put)
    return os.getpid()
