"""Reads damaged files, each in its own process with the limits of the real reader, and counts the exit statuses.

python -m tests.support.damaged_files FILE FOLDER COUNT SEED      prints a JSON object: status -> count
"""

from __future__ import annotations

import json
import os
import signal
import sys
from collections import Counter
from pathlib import Path

from sharelite.common.errors import FileRejected
from sharelite.transfer import import_database
from sharelite.transfer.transfer_process import limit_resources
from tests.support.foreign_databases import mutants

SECONDS = 10.0
IMPORTED = 0
REJECTED = 1
LEAKED = 3


def main(file: Path, folder: Path, count: int, seed: int) -> None:
    ends: Counter[str] = Counter()
    for number, content in enumerate(mutants(file.read_bytes(), count, seed)):
        path = folder / f"mutant-{number}.db"
        path.write_bytes(content)
        child = os.fork()
        if child == 0:
            os._exit(_read(path, folder / "base.db"))
        _, status = os.waitpid(child, 0)
        name = _status_name(status)
        ends[name] += 1
        if name in ("made", "rejected"):
            path.unlink()
        for left in (*folder.glob("*-wal"), *folder.glob("*-shm"), *folder.glob("*-journal")):
            ends["left behind"] += 1
            left.unlink()
        (folder / "base.db").unlink(missing_ok=True)
    print(json.dumps(ends))


def _read(path: Path, target: Path) -> int:
    limit_resources(path.stat().st_size, SECONDS)
    try:
        import_database.build(path, target, SECONDS, lambda phase, done, of: None)
        return IMPORTED
    except FileRejected:
        return REJECTED
    except BaseException as problem:
        print(f"{path}: {type(problem).__name__}: {problem}", file=sys.stderr)
        return 2


def _status_name(status: int) -> str:
    if os.WIFSIGNALED(status):
        return signal.Signals(os.WTERMSIG(status)).name
    return {IMPORTED: "made", REJECTED: "rejected"}.get(os.WEXITSTATUS(status), "failed")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]), int(sys.argv[3]), int(sys.argv[4]))
