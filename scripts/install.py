"""Sets up a checkout: Python environment, browser client, demo, and for the tests a browser and nginx.

Each step stores a hash of its inputs in .install/. A step with unchanged inputs and existing results does nothing, so a
second run is immediate and needs no network. Uses only the standard library, and runs on Linux, Windows and macOS.
"""

from __future__ import annotations

import argparse
import hashlib
import os
import platform
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
STAMPS = ROOT / ".install"
BIN, EXE = (ROOT / ".venv/Scripts", ".exe") if sys.platform == "win32" else (ROOT / ".venv/bin", "")
VENV_PYTHON = BIN / f"python{EXE}"
UV = BIN / f"uv{EXE}"
PIP_INSTALL = (VENV_PYTHON, "-m", "pip", "install", "--quiet", "--disable-pip-version-check")
STATIC = ROOT / "server/static"
#: The versions and hashes of all Python packages, for all platforms. `--lock` writes it.
PYTHON_LOCK = ROOT / "scripts/requirements.txt"
#: Makes uv install only files that are locked. The path is relative, because uv splits it at spaces.
LOCKED = (
    "--require-hashes",
    *(f"--{option}={PYTHON_LOCK.relative_to(ROOT)}" for option in ("constraints", "build-constraints")),
)
#: The inputs of a package's build; everything else in its folder is output or a test.
SOURCES = ("src", "scripts", "index.html", "package.json", "*.ts", "tsconfig*.json")
NPM_LOCK = ROOT / "package-lock.json"
DOCS_SOURCES = (
    *("*.md", "*/*.md", "server/*/*.md", "docs/**/*", "demo/pictures/*"),
    *("contracts/*", "examples/**/*", "server/**/*.py", "scripts/docs/*"),
)
MIN_NODE = (20, 19)


def main() -> None:
    options = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    options.add_argument("--for-tests", action="store_true", help="also install a browser, nginx and other test tools")
    options.add_argument("--lock", action="store_true", help="only update scripts/requirements.txt from pyproject.toml")
    options.add_argument("--newest", action="store_true", help="like --lock, and upgrade all Python packages")
    options.add_argument("--without-docs", action="store_true", help="do not build the site at /docs")
    arguments = options.parse_args()
    os.chdir(ROOT)
    STAMPS.mkdir(exist_ok=True)
    if arguments.lock or arguments.newest:
        lock_python_packages(arguments.newest)
        return
    node = node_version()
    purpose = "test" if arguments.for_tests else "demo"
    with ThreadPoolExecutor(2) as pool:
        python = pool.submit(install_environment, purpose)
        install_workspace(node)
        build_package(ROOT / "client-js", node)
        python.result()
        # The documentation takes as long as the rest, so it starts first.
        others = [] if arguments.without_docs else [pool.submit(build_documentation)]
        others += [pool.submit(build_package, ROOT / name, node) for name in ("demo", "console")]
        others.append(pool.submit(pack_demo_data))
        if arguments.for_tests and sys.platform == "linux":  # other systems run fewer tests: scripts/test.py
            others.append(pool.submit(install_test_tools))
        for each in others:
            each.result()


def install_test_tools() -> None:
    for script in ("browser", "system_tools"):
        subprocess.run([VENV_PYTHON, f"scripts/{script}.py"], check=True)


def install_environment(purpose: str) -> None:
    """The virtual environment with the dependencies that pyproject.toml lists for a purpose. It depends on its path and
    Python version."""
    install_uv()
    step(
        f"python-{purpose}",
        digest([ROOT / "pyproject.toml", PYTHON_LOCK], f"{sys.version} {ROOT}"),
        [BIN / f"sharelite{EXE}", *([BIN / f"pytest{EXE}"] if purpose == "test" else [])],
        lambda: install_python_packages(purpose),
    )


def install_uv() -> None:
    """Create the virtual environment with uv in it. Pip ignores hashes in constraints, so it gets a file of its own."""
    if not venv_is_current():
        make_venv()
    (entry,) = re.findall(r"^uv==.*\n(?: +--hash.*\n)+", PYTHON_LOCK.read_text("utf-8"), re.MULTILINE)
    requirement = STAMPS / "uv.txt"
    requirement.write_text(entry)
    step("uv", entry, [UV], lambda: run([*PIP_INSTALL, "--requirement", requirement], "installing uv"))


def install_python_packages(purpose: str) -> None:
    """Install with uv, which takes seconds instead of minutes, from the index that pip is configured to use.
    Pip does it where uv cannot, for example because only pip knows the credentials."""
    uv: list[str | Path] = [UV, "pip", "install", "--quiet", "--python", VENV_PYTHON, *uv_index()]
    packages = ["--requirements", "pyproject.toml", "--extra", purpose, "--group", "build"]
    if try_run([*uv, *LOCKED, *packages], "installing the Python packages"):
        run([*PIP_INSTALL, "--requirement", PYTHON_LOCK], "installing all locked Python packages with pip instead")
    # Without an index, this fails if pyproject.toml needs a package that is not locked.
    run([*uv, "--no-index", "--no-build-isolation", "--editable", f".[{purpose}]"], "installing the server")


def lock_python_packages(upgrade: bool) -> None:
    """Write PYTHON_LOCK. Without `upgrade`, it keeps the versions that pyproject.toml still allows."""
    install_uv()
    command = [str(UV), "pip", "compile", *uv_index(), "pyproject.toml", "--all-extras", "--group", "build"]
    command += ["--universal", "--python-version", "3.11", "--generate-hashes", "--no-annotate"]
    command += ["--custom-compile-command", "python scripts/install.py --lock", "--output-file", str(PYTHON_LOCK)]
    run([*command, "--upgrade"] if upgrade else command, "locking the Python packages")


def uv_index() -> list[str]:
    """The options that make uv use the same index as pip."""
    command = [str(VENV_PYTHON), "-m", "pip", "config", "get", "global.index-url"]
    index = subprocess.run(command, capture_output=True, text=True).stdout.strip()
    return ["--default-index", index] if index else []


def venv_is_current() -> bool:
    """Whether it was created at this path (which its scripts contain) with the current version of Python."""
    config = ROOT / ".venv/pyvenv.cfg"
    if not (config.is_file() and str(ROOT / ".venv") in config.read_text("utf-8")):
        return False
    check = f"import sys; sys.exit(sys.version != {sys.version!r})"
    return subprocess.run([VENV_PYTHON, "-c", check]).returncode == 0


def make_venv() -> None:
    if subprocess.run([sys.executable, "-c", "import ensurepip"], stderr=subprocess.DEVNULL).returncode:
        major, minor = sys.version_info[:2]
        debian_package(f"python{major}.{minor}-venv", "This Python cannot create virtual environments.")
    run([sys.executable, "-m", "venv", "--clear", ".venv"], "creating the Python environment .venv")


def node_version() -> str:
    """The part of Node's version that affects builds. Exits if Node is missing or too old."""
    found = ""
    if shutil.which("node"):
        found = subprocess.run(["node", "--version"], capture_output=True, text=True).stdout.strip()
    version = tuple(int(part) for part in (found or "v0.0").lstrip("v").split(".")[:2])
    if version < MIN_NODE or not shutil.which("npm"):
        oldest = ".".join(map(str, MIN_NODE))
        sys.exit(
            f"Sharelite needs Node {oldest} or newer, with npm; node is {found or 'missing'}.\n"
            "See https://nodejs.org (Debian 13: apt install nodejs npm, macOS: brew install node)"
        )
    return found


def install_workspace(node: str) -> None:
    """Install the npm packages of client, console and demo."""
    install = ["npm", "ci", "--no-audit", "--no-fund", "--loglevel=error", "--include=dev"]
    step(
        "npm",
        digest([NPM_LOCK, ROOT / "package.json", *ROOT.glob("*/package.json")], f"{node} {platform.machine()} {ROOT}"),
        [ROOT / "node_modules/.package-lock.json"],
        lambda: run(install, "installing the npm packages"),
    )


def build_package(folder: Path, node: str) -> None:
    """Build a package of the workspace, and put the result where the server finds it."""
    target = STATIC / ("client" if folder.name == "client-js" else folder.name)
    sources = {NPM_LOCK, *source_files(folder), *source_files(ROOT / "client-js")}
    step(f"{folder.name}-build", digest(sources, node), [target], lambda: build(folder, target))


def build(folder: Path, target: Path) -> None:
    """Build a package, and copy it unless it builds into the server's folder itself."""
    run(["npm", "run", "--silent", "build"], f"building {folder.name}", folder)
    if (built := folder / "dist/browser").is_dir():
        shutil.rmtree(target, ignore_errors=True)
        shutil.copytree(built, target)


def pack_demo_data() -> None:
    """Pack the demo's data next to its page, so that the wheel contains them."""
    sources = digest(
        [*ROOT.glob("demo/data/*.py"), *ROOT.glob("demo/data/files/*"), *ROOT.glob("contracts/*"), PYTHON_LOCK]
    )
    target = STATIC / "demo-data"
    pack: list[str | Path] = [VENV_PYTHON, "-m", "demo.data.pack", target]
    step("demo-data", sources, [target], lambda: run(pack, "packing the demo's data"))


def build_documentation() -> None:
    """Build the site at /docs. Missing comments in the client fail `make test-all`, not the installation."""
    client = ROOT / "client-js"
    typedoc = ["npm", "run", "--silent", "docs", "--", "--treatValidationWarningsAsErrors", "false"]
    api = digest([*source_files(client), client / "typedoc.json"])
    step("reference", api, [client / "reference"], lambda: run(typedoc, "generating the client's reference", client))
    sources = {path for pattern in DOCS_SOURCES for path in ROOT.glob(pattern) if "__pycache__" not in path.parts}
    step("docs", digest({NPM_LOCK, *sources}, api), [STATIC / "docs"], build_site)


def build_site() -> None:
    """A server may be running, so it gets the site only when that is complete."""
    run([VENV_PYTHON, "-m", "scripts.docs.pages"], "collecting the pages of the documentation")
    run(["npm", "exec", "--no", "vitepress", "build", "docs"], "building the documentation")
    shutil.rmtree(STATIC / "docs", ignore_errors=True)
    shutil.move(STAMPS / "site/dist", STATIC / "docs")


def source_files(folder: Path) -> Iterator[Path]:
    for pattern in SOURCES:
        for path in folder.glob(pattern):
            yield from (path.rglob("*") if path.is_dir() else [path])


def digest(files: Iterable[Path], extra: str = "") -> str:
    summary = hashlib.sha256(extra.encode())
    for path in sorted(path for path in files if path.is_file()):
        summary.update(f"\0{path.relative_to(ROOT)}\0".encode() + path.read_bytes())
    return summary.hexdigest()


def step(name: str, inputs: str, results: Sequence[Path], work: Callable[[], None]) -> None:
    """Do the work, unless it was done with the same inputs and the results still exist."""
    stamp = STAMPS / name
    if stamp.is_file() and stamp.read_text() == inputs and all(path.exists() for path in results):
        return
    stamp.unlink(missing_ok=True)
    work()
    for missing in (path for path in results if not path.exists()):  # npm 10 can exit with 0 after network errors
        sys.exit(f"The step {name} did not create {missing}. Check the network connection, and run this again.")
    stamp.write_text(inputs)


def run(command: Sequence[str | Path], what: str, folder: Path = ROOT) -> None:
    """Run a command, and show its output only if it fails."""
    if done := try_run(command, what, folder):
        sys.exit(f"{done.stdout}{what}: failed ({' '.join(map(str, command))} in {folder}, exit {done.returncode})")


def try_run(command: Sequence[str | Path], what: str, folder: Path = ROOT) -> subprocess.CompletedProcess[str] | None:
    """Run a command and print how long it took. Returns the result if it failed."""
    print(f"{what} ...\n", end="", flush=True)  # one write, because several threads print
    started = time.monotonic()
    done = subprocess.run(
        [shutil.which(str(command[0])) or command[0], *command[1:]],  # on Windows, npm is npm.cmd
        cwd=folder,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        encoding="utf-8",
        errors="replace",
    )
    outcome = "failed" if done.returncode else "done"
    print(f"{what}: {outcome} in {time.monotonic() - started:.0f} s\n", end="", flush=True)
    return done if done.returncode else None


def debian_package(package: str, why: str) -> None:
    """Install a Debian package if permitted; otherwise print the command."""
    if not (shutil.which("apt-get") and os.geteuid() == 0):
        sys.exit(f"{why} On Debian and Ubuntu: sudo apt install {package}")
    os.environ["DEBIAN_FRONTEND"] = "noninteractive"
    apt = ["apt-get", "-q", "-o", "DPkg::Lock::Timeout=600"]
    run([*apt, "update"], "updating the list of Debian packages")
    run([*apt, "install", "-y", "--no-install-recommends", package], f"installing {package}")


if __name__ == "__main__":
    main()
