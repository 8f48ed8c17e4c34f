"""Builds the files of a release: wheel, sdist, two npm tarballs, release notes and checksums.

It packs what `make release` has built before, and uploads nothing.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Callable
from pathlib import Path

from scripts.install import ROOT, uv_index

#: Without these, the wheel would install but lack a part of the product.
BUILT = (
    "client-js/dist/index.js",
    "server/static/client/sharelite.js",
    "server/static/client/patterns.js",
    "server/static/client/assets.js",
    "server/static/console/index.html",
    "server/static/demo/index.html",
    "server/static/docs/index.html",
    "server/static/docs/zh/index.html",
    "server/static/demo-data/projects.json",
)


def main() -> None:
    options = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    options.add_argument("folder", nargs="?", type=Path, default=ROOT / "dist", help="for the files; default: dist")
    for file in build(options.parse_args().folder):
        print(f"{file.stat().st_size / 1000:>8,.0f} kB  {file}")


def build(folder: Path) -> list[Path]:
    """Build all files, and copy them to `folder` only if every step has succeeded."""
    notes = release_notes((ROOT / "CHANGELOG.md").read_text(encoding="utf-8"), version())
    if missing := [name for name in BUILT if not (ROOT / name).is_file()]:
        sys.exit(f"Not built: {', '.join(missing)}. Run `make release`.")
    with tempfile.TemporaryDirectory() as temporary:
        work = Path(temporary)
        wheel, sdist = pack_server(work / "server")
        client = pack_npm("client-js", "dist", work)
        (vendor := work / "create-sharelite/vendor").mkdir(parents=True)
        for file in (wheel, client):
            shutil.copy(file, vendor)
        packages = [wheel, sdist, client, pack_npm("create-sharelite", "templates", work)]
        folder.mkdir(parents=True, exist_ok=True)
        files = [Path(shutil.copy(file, folder)) for file in packages]
    sums = "".join(f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in files)
    for name, text in (("SHA256SUMS", sums), ("RELEASE_NOTES.md", notes)):
        (folder / name).write_bytes(text.encode())
        files.append(folder / name)
    return files


def version(root: Path = ROOT) -> str:
    """The version of all packages. Exits if they disagree."""
    readers: dict[str, Callable[[str], str]] = {
        "pyproject.toml": lambda text: tomllib.loads(text)["project"]["version"],
        "server/__init__.py": lambda text: re.findall(r'__version__ = "(.+)"', text)[0],
        "client-js/package.json": lambda text: json.loads(text)["version"],
        "create-sharelite/package.json": lambda text: json.loads(text)["version"],
    }
    versions = {name: read((root / name).read_text(encoding="utf-8")) for name, read in readers.items()}
    if len(set(versions.values())) > 1:
        found = ", ".join(f"{name} has {number}" for name, number in versions.items())
        sys.exit(f"The versions differ: {found}. Set the same one in all of them.")
    return versions["pyproject.toml"]


def release_notes(changelog: str, number: str) -> str:
    """The changelog's section for a version, without its heading."""
    for section in re.split(r"^## ", changelog, flags=re.MULTILINE)[1:]:
        heading, _, body = section.partition("\n")
        if heading.split()[0] == number:
            return f"{body.strip()}\n"
    sys.exit(f"CHANGELOG.md has no section for this version. Add one with the heading `## {number}`.")


def pack_server(copy: Path) -> tuple[Path, Path]:
    """The wheel and the sdist. The wheel is built from the sdist, so both contain the built pages."""
    shutil.copytree(ROOT / "server", copy / "server", ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("pyproject.toml", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, copy)
    run(copy, sys.executable, "-m", "uv", "build", "--python", sys.executable, *uv_index())
    return next(copy.glob("dist/*.whl")), next(copy.glob("dist/*.tar.gz"))


def pack_npm(package: str, contents: str, work: Path) -> Path:
    """The tarball of a package with its folder `contents`. It is packed from a copy that also has the licence."""
    copy = work / package
    shutil.copytree(ROOT / package / contents, copy / contents)
    for file in (ROOT / "LICENSE", *filter(Path.is_file, (ROOT / package).iterdir())):
        shutil.copy(file, copy)
    return copy / run(copy, shutil.which("npm") or "npm", "pack", "--loglevel=error").strip()


def run(folder: Path, *command: str) -> str:
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True)
    if done.returncode:
        sys.exit(f"{done.stdout}{done.stderr}`{' '.join(command)}` failed with exit status {done.returncode}.")
    return done.stdout


if __name__ == "__main__":
    main()
