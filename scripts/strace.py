"""Prints the path of `strace`, for the tests with failing disks, and installs Debian's package if necessary."""

from __future__ import annotations

import os
import shutil
import subprocess


def find() -> str | None:
    """The path of `strace`; installs nothing."""
    return shutil.which("strace")


def install() -> None:
    if not (shutil.which("apt-get") and os.geteuid() == 0):
        return
    environment = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
    for action in (["update"], ["install", "-y", "--no-install-recommends", "strace"]):
        subprocess.run(["apt-get", "-q", *action], stdin=subprocess.DEVNULL, env=environment)


def main() -> None:
    if not find():
        print("installing strace for the tests ...", flush=True)
        install()
    if not find():
        print("No strace: `make test-long` needs it for failing disks. Debian, Ubuntu: sudo apt install strace.")
    else:
        print(f"strace for tests: {find()}")


if __name__ == "__main__":
    main()
