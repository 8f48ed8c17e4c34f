"""Prints the path of libfaketime, for the test with wrong clocks, and installs Debian's package if necessary."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path


def find() -> str | None:
    """The path of the library; installs nothing."""
    return next((str(path) for path in Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")), None)


def install() -> None:
    if not (shutil.which("apt-get") and os.geteuid() == 0):
        return
    environment = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
    for action in (["update"], ["install", "-y", "--no-install-recommends", "libfaketime"]):
        subprocess.run(["apt-get", "-q", *action], stdin=subprocess.DEVNULL, env=environment)


def main() -> None:
    if not find():
        print("installing libfaketime for the tests ...", flush=True)
        install()
    if not find():
        print("No libfaketime: `make test-long` needs it for wrong clocks. Debian: sudo apt install libfaketime.")
    else:
        print(f"libfaketime for tests: {find()}")


if __name__ == "__main__":
    main()
