"""Finds Firefox and WebKitGTK for the long tests, and installs Debian's packages if necessary."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path


def firefox() -> str:
    return installed(lambda: shutil.which("firefox-esr") or shutil.which("firefox"), "firefox-esr")


def webkit() -> str:
    """The path of WebKitGTK's MiniBrowser. It needs a display, so this also installs `xvfb-run`."""
    installed(lambda: shutil.which("xvfb-run"), "xvfb", "xauth")
    return installed(lambda: next(Path("/usr/lib").glob("*/webkit*/MiniBrowser"), None), "webkit2gtk-driver")


def installed(find: Callable[[], object], *packages: str) -> str:
    if not find() and shutil.which("apt-get") and os.geteuid() == 0:
        environment = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
        for action in (["update"], ["install", "-y", "--no-install-recommends", *packages]):
            command = ["apt-get", "-q", "-o", "DPkg::Lock::Timeout=600", *action]
            subprocess.run(command, stdin=subprocess.DEVNULL, env=environment)
    if not find():
        raise FileNotFoundError(f"A browser for the long tests is missing. Debian: apt install {' '.join(packages)}")
    return str(find())
