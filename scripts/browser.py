"""Prints the path of a Chromium for the browser tests, and installs one if necessary.

Order: $SHARELITE_BROWSER, an installed Chromium or Chrome, an earlier download of Playwright, a new download, Debian's
package. The browser must respond to --version, because Ubuntu's `chromium-browser` may be a stub.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

#: Chromium 156 loads its own page behind the address bar of each window: 414 scripts, 0.7 s of processor time. Only the
#: last list of disabled features counts, so this one repeats those of Playwright.
DISABLED_FEATURES = (
    *("WebUIOmniboxAimPopup", "WebUIOmniboxPopup", "AimEnabled", "AvoidUnnecessaryBeforeUnloadCheckSync"),
    *("DestroyProfileOnBrowserClose", "HttpsUpgrades", "HttpsFirstBalancedModeAutoEnable", "LensOverlay"),
    *("MediaRouter", "PaintHolding", "ThirdPartyStoragePartitioning", "AvoidCorsURLLoaderRestartOnRedirect"),
    *("OptimizationHints", "NetworkTimeServiceQuerying", "PreconnectToSearch"),
)
#: For test machines: often root, no GPU (WebGL in software), no background requests.
FLAGS = (
    "--no-sandbox",
    "--disable-gpu",
    "--use-angle=swiftshader",
    "--enable-unsafe-swiftshader",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    f"--disable-features={','.join(DISABLED_FEATURES)}",
)
NAMES = ("chromium", "chromium-browser", "google-chrome", "google-chrome-stable")
MACOS = ("Chromium.app/Contents/MacOS/Chromium", "Google Chrome.app/Contents/MacOS/Google Chrome")


def find() -> str | None:
    """The path of a working browser; installs nothing."""
    return next((path for path in candidates() if works(path)), None)


def candidates() -> Iterator[str]:
    yield os.environ.get("SHARELITE_BROWSER", "")
    yield from (shutil.which(name) or "" for name in NAMES)
    yield from (str(base / "Applications" / app) for base in (Path("/"), Path.home()) for app in MACOS)
    yield playwright_chromium()


def works(path: str) -> bool:
    if not path or not os.access(path, os.X_OK):
        return False
    command = [path, "--version"]
    try:
        return subprocess.run(command, capture_output=True, stdin=subprocess.DEVNULL, timeout=60).returncode == 0
    except (OSError, subprocess.TimeoutExpired):
        return False


def playwright_chromium() -> str:
    from playwright.sync_api import sync_playwright

    with sync_playwright() as playwright:
        return playwright.chromium.executable_path


def install() -> None:
    """Install Playwright's Chromium, with its system libraries if permitted; otherwise Debian's package."""
    root = bool(shutil.which("apt-get")) and os.geteuid() == 0
    command = [sys.executable, "-m", "playwright", "install", *(["--with-deps"] if root else []), "chromium"]
    try:
        subprocess.run(command, stdin=subprocess.DEVNULL, timeout=900)
    except subprocess.TimeoutExpired:
        print("Downloading Playwright's Chromium timed out after 15 minutes.", file=sys.stderr)
    if root and not find():
        environment = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
        for action in (["update"], ["install", "-y", "--no-install-recommends", "chromium"]):
            subprocess.run(["apt-get", "-q", *action], stdin=subprocess.DEVNULL, env=environment)


def main() -> None:
    if not find():
        print("installing a browser for the tests ...", flush=True)
        install()
    path = find()
    if not path:
        sys.exit(
            "No browser for the browser tests. Install Chromium or Chrome (Debian: sudo apt install chromium, "
            "Ubuntu: sudo .venv/bin/playwright install --with-deps chromium) or name one in SHARELITE_BROWSER."
        )
    print(f"browser for tests: {path}")


if __name__ == "__main__":
    main()
