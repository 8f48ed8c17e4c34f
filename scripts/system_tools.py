"""Finds the system programs that tests need. As a script, also installs the Debian packages of missing ones."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

EXTRA_PATH = ("/usr/sbin", "/sbin", "/usr/local/sbin", "/opt/homebrew/bin", "/usr/local/bin")


def find_nginx() -> str | None:
    return os.environ.get("SHARELITE_NGINX") or _which("nginx")


def find_ip() -> str | None:
    return _which("ip")


def find_strace() -> str | None:
    return _which("strace")


def find_faketime() -> str | None:
    return next((str(path) for path in Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")), None)


def _which(program: str) -> str | None:
    return shutil.which(program, path=os.pathsep.join((os.environ.get("PATH", ""), *EXTRA_PATH)))


#: Debian package, how to find it, the tests that use it, and whether `make test` needs it (or only `make test-long`).
TOOLS = (
    ("nginx-light", find_nginx, "the tests with a proxy (macOS: brew install nginx; or set SHARELITE_NGINX)", True),
    ("iproute2", find_ip, "the tests of network partitions", True),
    ("strace", find_strace, "the long tests with failing disks", False),
    ("libfaketime", find_faketime, "the long tests with wrong clocks", False),
)


def install(package: str) -> None:
    """Install a Debian package if permitted. RUNLEVEL keeps its service from starting: the tests run their own."""
    if not (shutil.which("apt-get") and os.geteuid() == 0):
        return
    environment = {**os.environ, "DEBIAN_FRONTEND": "noninteractive", "RUNLEVEL": "1"}
    for action in (["update"], ["install", "-y", "--no-install-recommends", package]):
        subprocess.run(["apt-get", "-q", *action], stdin=subprocess.DEVNULL, env=environment)


def main() -> None:
    for package, find, tests, is_required in TOOLS:
        if not find():
            print(f"installing {package} for the tests ...", flush=True)
            install(package)
        if path := find():
            print(f"{package} for tests: {path}")
            continue
        message = f"Install {package} for {tests}. Debian, Ubuntu: sudo apt install {package}"
        if is_required:
            sys.exit(message)
        print(message)


if __name__ == "__main__":
    main()
