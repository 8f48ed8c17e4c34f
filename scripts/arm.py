"""Installs this checkout's wheel in Debian's Python for ARM64 under QEMU: `.venv/bin/python -m scripts.arm`.

Needs Debian. The packages for ARM are only unpacked, so this needs neither chroot nor binfmt_misc.
"""

from __future__ import annotations

import shlex
import shutil
import subprocess

from scripts.cross_install import build_wheel, install_dependencies
from scripts.install import STAMPS, UV, debian_package, run, step

QEMU = "qemu-aarch64-static"
FOLDER = STAMPS / "arm"
SYSTEM = FOLDER / "system"
INTERPRETER = SYSTEM / "usr/bin/python3"
SITE = SYSTEM / "usr/lib/python3/dist-packages"
#: A script that starts the emulator. It is also `sys.executable`, so child processes are emulated too.
PYTHON = SYSTEM / "usr/bin/python"


def main() -> None:
    if not shutil.which(QEMU):
        debian_package("qemu-user-static", "The tests for ARM need QEMU.")
    step("arm-python", str(FOLDER), [PYTHON], install_python)
    install_dependencies(SITE, "aarch64-manylinux_2_36", INTERPRETER.resolve().name.removeprefix("python"))
    wheel = build_wheel(FOLDER / "source")
    run([UV, "pip", "install", "--no-deps", "--reinstall", "--target", SITE, wheel], "installing the wheel")
    print("Python for ARM:", PYTHON)


def install_python() -> None:
    state = FOLDER / "apt"
    for name in ("lists/partial", "archives/partial"):
        (state / name).mkdir(parents=True, exist_ok=True)
    # With an empty list of installed packages, apt downloads all dependencies.
    settings = [f"Dir::State={state}", f"Dir::Cache={state}", "Dir::State::status=/dev/null", "Debug::NoLocking=1"]
    settings += ["APT::Architecture=arm64", "APT::Architectures=arm64"]
    apt = ["apt-get", "-q", "-y", *(f"-o{setting}" for setting in settings)]
    run([*apt, "update"], "updating the list of packages for ARM")
    run([*apt, "install", "--download-only", "--no-install-recommends", "python3", "libstdc++6"], "downloading Python")
    for package in state.glob("archives/*.deb"):
        subprocess.run(["dpkg-deb", "--extract", package, SYSTEM], check=True)
    shutil.rmtree(state)
    if not (SYSTEM / "lib").exists():  # from Debian 13 on
        (SYSTEM / "lib").symlink_to("usr/lib")
    # The default processor has pointer authentication, which is slow to emulate.
    command = shlex.join([QEMU, "-cpu", "neoverse-n1", "-L", str(SYSTEM), "-0", str(PYTHON), str(INTERPRETER)])
    PYTHON.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    PYTHON.chmod(0o755)


if __name__ == "__main__":
    main()
