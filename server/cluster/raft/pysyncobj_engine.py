"""Adapts PySyncObj: checks its version, disables pickle and sets its clock."""

from __future__ import annotations

import sys
from typing import NoReturn

import pysyncobj.pickle
import pysyncobj.syncobj
import pysyncobj.version

from ...common.errors import ShareliteError
from ...platforms import system

#: RaftNode overrides private methods, so no other version will do.
VERSION = "0.3.17"


class UnsupportedPySyncObj(ShareliteError):
    """The installed PySyncObj is not the supported version."""

    code = "wrong_engine"

    def __init__(self, version: str) -> None:
        self.version = version

    def __str__(self) -> str:
        return (
            f"Sharelite needs exactly PySyncObj {VERSION}, but version {self.version} is installed; run `pip install "
            f"pysyncobj=={VERSION}`"
        )


def now() -> float:
    """PySyncObj's monotonic clock in seconds."""
    moment: float = pysyncobj.syncobj.monotonicTime()
    return moment


def check_version(version: str = pysyncobj.version.VERSION) -> None:
    """Raises UnsupportedPySyncObj."""
    if version != VERSION:
        raise UnsupportedPySyncObj(version)


def use_sleep_aware_clock() -> None:
    """Use a clock that includes time in which the machine sleeps, so that a leader's lease expires during sleep."""
    pysyncobj.syncobj.monotonicTime = system.now


def disable_pickle() -> None:
    """Make PySyncObj's pickle functions raise in this process."""

    def reject(*_: object, **__: object) -> NoReturn:
        raise RuntimeError("pickle is disabled in the Raft process")

    for module in [module for name, module in sys.modules.items() if name.split(".")[0] == "pysyncobj"]:
        for name in ("load", "loads", "dump", "dumps"):
            if hasattr(module, name):
                setattr(module, name, reject)
