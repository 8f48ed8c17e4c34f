"""Installs this checkout's wheel in a Python for Windows under Wine: `.venv/bin/python -m scripts.windows`.

Needs Linux on x86-64 and micromamba. Debian's packages are installed if permitted.
"""

from __future__ import annotations

import shutil
from pathlib import Path

from scripts.cross_install import build_wheel, install_conda_packages, install_dependencies
from scripts.install import STAMPS, debian_package, run, step

VERSION = "3.13"
FOLDER = STAMPS / "windows"
PREFIX = FOLDER / "wine"
INTERPRETER = FOLDER / "python/python.exe"
VENV = FOLDER / "venv"
PYTHON = VENV / "Scripts/python.exe"
SHARELITE = VENV / "Scripts/sharelite.exe"
#: Wine converts file names with the encoding of the locale.
ENVIRONMENT = ("env", f"WINEPREFIX={PREFIX}", "WINEDEBUG=-all", "LC_ALL=C.UTF-8")
WINE = (*ENVIRONMENT, "wine")


def windows_path(path: Path) -> str:
    """The name of a file of this system under Wine."""
    return "Z:" + str(path).replace("/", "\\")


def main() -> None:
    for program, package in (("wine", "wine"), ("ld", "binutils")):
        if not shutil.which(program):
            debian_package(package, f"The tests for Windows need {program}.")
    step("windows-python", f"{VERSION} {FOLDER}", [PYTHON, PREFIX], install_python)
    install_dependencies(VENV / "Lib/site-packages", "x86_64-pc-windows-msvc", VERSION)
    wheel = windows_path(build_wheel(FOLDER / "source"))
    pip = [*WINE, str(PYTHON), "-m", "pip"]
    run([*pip, "install", "--no-index", "--no-deps", "--force-reinstall", wheel], "installing the wheel")
    run([*pip, "check"], "checking its dependencies")
    print("Python for Windows:", *WINE, PYTHON)


def install_python() -> None:
    install_conda_packages(INTERPRETER.parent, "win-64", f"python={VERSION}")
    run([*WINE, "winecfg", "-v", "win10"], "setting up Wine")
    # Wine gives a service 10 s to start, which is too short on a busy machine.
    control = r"HKLM\System\CurrentControlSet\Control"
    run([*WINE, "reg", "add", control, "/v", "ServicesPipeTimeout", "/d", "120000", "/f"], "configuring services")
    # Wine 8 crashes in WMI queries and in CopyFile2. The standard library has a fallback for each.
    (INTERPRETER.parent / "DLLs/_wmi.pyd").unlink()
    (INTERPRETER.parent / "Lib/sitecustomize.py").write_text("import _winapi\ndel _winapi.CopyFile2\n")
    # Wine 8 lacks the function from which Rust gets random numbers. This library forwards it to an older one.
    exports = FOLDER / "random.def"
    library = PREFIX / "drive_c/windows/system32/bcryptprimitives.dll"
    if not library.exists():
        exports.write_text(f"LIBRARY {library.name}\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n")
        run(["ld", "-m", "i386pep", "--shared", "-e", "0", exports, "-o", library], f"building {library.name}")
    run([*WINE, INTERPRETER, "-m", "venv", "--clear", windows_path(VENV)], "creating a virtual environment")


if __name__ == "__main__":
    main()
