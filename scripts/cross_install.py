"""Installs programs from conda-forge, and Python packages for other platforms. Used by the long tests."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

from scripts.install import LOCKED, PYTHON_LOCK, ROOT, UV, digest, run, step, uv_index
from scripts.release import pack_server


def install_conda_packages(target: Path, platform: str, *packages: str) -> None:
    """Create an environment in `target`. `platform` is conda's name for it, such as win-64."""
    if not shutil.which("micromamba"):
        sys.exit(f"Installing {', '.join(packages)} needs micromamba. See https://mamba.readthedocs.io")
    shutil.rmtree(target, ignore_errors=True)
    options = ["--yes", "--override-channels", "--channel", "conda-forge", "--platform", platform]
    run(["micromamba", "create", *options, "--prefix", target, *packages], f"installing {', '.join(packages)}")


def install_dependencies(target: Path, platform: str, python_version: str) -> None:
    """Install the locked packages in `target`. uv runs natively, which is much faster than an emulated pip."""
    command = [str(UV), "pip", "install", *uv_index(), "--target", str(target)]
    command += ["--python-platform", platform, "--python-version", python_version, *LOCKED]
    command += ["--requirements", "pyproject.toml", "--group", "portable-tests"]
    inputs = digest([ROOT / "pyproject.toml", PYTHON_LOCK], str(command))
    step(platform, inputs, [target / "apsw"], lambda: run(command, f"installing the Python packages for {platform}"))


def build_wheel(folder: Path) -> Path:
    """Build the wheel from a copy of the sources in `folder`, so that earlier builds have no effect."""
    shutil.rmtree(folder, ignore_errors=True)
    return pack_server(folder)[0]
