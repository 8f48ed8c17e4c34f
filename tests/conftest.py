"""Where tests keep their files, how many examples property tests try, and their lanes and workers."""

from __future__ import annotations

import gc
import os
import shutil
import tempfile
from pathlib import Path
from typing import Any

import pytest
from hypothesis import is_hypothesis_test, settings
from xdist.scheduler import LoadGroupScheduling
from xdist.workermanage import WorkerController

from sharelite.platforms import system
from tests.support.lanes import resources_of

LONG = bool(os.environ.get("SHARELITE_LONG"))
MEMORY = Path("/dev/shm")
#: Bytes. More than a whole run uses at any time.
MIN_FREE_BYTES = 4 << 30

# Tests mostly wait for disk syncs, from which they learn nothing: lost syncs are tested with simulated disks
# (tests/support/faulty_disk.py). Hence test files are in memory. TMPDIR passes the folder to child processes.
if "TMPDIR" not in os.environ and MEMORY.is_dir() and shutil.disk_usage(MEMORY).free > MIN_FREE_BYTES:
    tempfile.tempdir = os.environ["TMPDIR"] = str(MEMORY)

system.allow_open_files(10_000)  # macOS allows 256 by default, and servers also run in the process of the tests

# Normal runs always try the same examples; the long run tries new ones.
settings.register_profile("every run", deadline=None, max_examples=40, derandomize=True, database=None)
settings.register_profile("long", deadline=None, max_examples=2000, print_blob=True)
settings.load_profile("long" if LONG else "every run")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Runs first, because `-m` and xdist read the markers in the same hook."""
    for item in items:
        assert isinstance(item, pytest.Function)
        resources = resources_of(item)
        for resource in resources:
            item.add_marker(resource)
        if resources:
            item.add_marker(pytest.mark.slow)
        if LONG and is_hypothesis_test(getattr(item, "obj", None)):
            item.add_marker(pytest.mark.long)
        if uses_module_fixture(item):
            item.add_marker(pytest.mark.xdist_group(item.path.stem))


def pytest_collection_finish() -> None:
    """Keep the garbage collector from scanning all modules and test items again and again: 5 % of a run (measured)."""
    gc.freeze()


def uses_module_fixture(item: pytest.Item) -> bool:
    """Whether it uses a module-scoped fixture such as a server: two workers would start it twice."""
    info: Any = getattr(item, "_fixtureinfo", None)
    return info is not None and any(found[-1].scope == "module" for found in info.name2fixturedefs.values() if found)


class Scheduling(LoadGroupScheduling):  # type: ignore[misc]  # xdist has no types
    """xdist's scheduler, which waits forever after a worker has crashed.

    It reassigns the work that the crashed worker had completed, as work without tests, and the run never ends. A worker
    needs two tests to continue: it holds the last one back until it knows the next.
    """

    def _reschedule(self, node: WorkerController) -> None:
        super()._reschedule(node)
        while not node.shutting_down and self._pending_of(self.assigned_work[node]) < 2:
            super()._reschedule(node)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Scheduling | None:
    return Scheduling(config, log) if config.getoption("dist") == "loadgroup" else None
