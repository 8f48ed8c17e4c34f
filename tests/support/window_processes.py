"""Browser windows in processes of their own, which can be killed and frozen: Chromium, Firefox and WebKitGTK on Linux.

Each page takes its commands through a websocket of its own. That works alike in all browsers, and a frozen window
blocks no driver.
"""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from queue import Queue
from typing import Any

from playwright.sync_api import sync_playwright
from websockets.sync.server import ServerConnection, serve

from scripts.browser import FLAGS, find
from scripts.other_browsers import firefox, webkit
from tests.support.server_process import ROOT, TIMEOUT
from tests.support.static_file_host import serve_files

FIREFOX_PREFERENCES = {
    "dom.disable_open_during_load": False,
    "dom.popup_maximum": -1,
    "dom.ipc.processCount": 64,
    "dom.ipc.processCount.webIsolated": 64,
    "browser.link.open_newwindow": 2,
    "browser.sessionstore.resume_from_crash": False,
    "toolkit.startup.max_resumed_crashes": -1,
    "browser.aboutwelcome.enabled": False,
    "termsofuse.bypassNotification": True,
    "datareporting.policy.dataSubmissionEnabled": False,
    "network.manage-offline-status": False,
}
#: In the command line of a process that runs pages.
PAGE_PROCESSES = (b"--type=renderer", b"-isForBrowser", b"WebKitWebProcess")
SPIN = "for (const end = performance.now() + 150; performance.now() < end; );"


def wait_until(condition: Callable[[], object], describe: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline, describe()
        time.sleep(0.05)


class Window:
    """A page with the globals `sharelite`, `errors` and `connections()`, and `store` once it is opened."""

    def __init__(self, control: ServerConnection, browser: int) -> None:
        self._control = control
        self._browser = browser

    def run(self, script: str) -> Any:
        """Evaluate JavaScript and return the awaited result."""
        self._control.send(script)
        answer = json.loads(self._control.recv(TIMEOUT))
        assert "error" not in answer, answer["error"]
        return answer["value"]

    def wait(self, condition: str) -> None:
        wait_until(lambda: self.run(condition), lambda: (condition[:200], self.run("[window.store?.status, errors]")))

    def open_store(self, **options: object) -> Window:
        self.run(f"window.options = {json.dumps(options)}")
        self.run("sharelite.openStore(options).then((store) => { window.store = store; })")
        return self

    def find_process(self) -> int:
        """The process id. Browsers do not tell it, so this looks for the process that is busy while the page spins."""
        found: list[int] = []

        def is_certain() -> bool:
            before = page_times(self._browser)
            self.run(SPIN)
            used = sorted((now - before.get(pid, 0), pid) for pid, now in page_times(self._browser).items())
            found.append(used[-1][1] if used[-1][0] > 3 * used[-2][0] else 0)
            return found[-1] != 0 and found[-3:] == [found[-1]] * 3

        wait_until(is_certain, lambda: f"no process stands out: {found}")
        return found[-1]


@contextmanager
def frozen(pid: int) -> Iterator[None]:
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def leader_of(windows: Sequence[Window]) -> Window:
    """Wait until the windows are online and have one connection, and return the window that has it."""
    counts: list[int] = []

    def has_one() -> bool:
        counts[:] = [window.run("store.status.connection === 'online' ? connections() : 2") for window in windows]
        return sum(counts) == 1

    wait_until(has_one, lambda: (counts, [window.run("store.status") for window in windows]))
    return windows[counts.index(1)]


def descendants(pid: int) -> list[int]:
    """A process and all processes that it has started."""
    children: dict[int, list[int]] = {}
    for name in filter(str.isdigit, os.listdir("/proc")):
        with suppress(FileNotFoundError, ProcessLookupError):
            parent = Path(f"/proc/{name}/stat").read_bytes().rpartition(b")")[2].split()[1]
            children.setdefault(int(parent), []).append(int(name))
    found = [pid]
    for each in found:
        found.extend(children.get(each, []))
    return found


def page_times(browser: int) -> dict[int, int]:
    """Clock ticks that the main thread of each process with pages has used."""
    times = {}
    for pid in descendants(browser):
        with suppress(FileNotFoundError, ProcessLookupError):
            if any(mark in Path(f"/proc/{pid}/cmdline").read_bytes() for mark in PAGE_PROCESSES):
                fields = Path(f"/proc/{pid}/task/{pid}/stat").read_bytes().rpartition(b")")[2].split()
                times[pid] = int(fields[11]) + int(fields[12])
    return times


class BrowserProcess:
    """A browser whose profile stays when it is killed. Its first page has no store and opens the others."""

    def __init__(self, name: str, folder: Path, origin: str, control: str, pages: Queue[ServerConnection]) -> None:
        self.name = name
        self.origin = origin
        self._folder = folder
        self._control = control
        self._pages = pages
        self._profile = folder / "profile"
        self._profile.mkdir()
        self._opened = 0

    def start(self) -> None:
        environment = {name: value for name, value in os.environ.items() if not name.startswith("XDG_")}
        environment |= {"HOME": str(self._profile), "MOZ_CRASHREPORTER_DISABLE": "1"}
        environment |= {"WEBKIT_DISABLE_COMPOSITING_MODE": "1"}
        with (self._folder / "browser.log").open("ab") as log:
            # On another site than the pages that it opens, so that they do not stay in its process.
            command = [*self._command(), self._address("app").replace("127.0.0.1", "localhost", 1)]
            self._process = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self._first = self._accept()

    def kill(self) -> None:
        """kill -9 of all its processes."""
        if self._process.poll() is None:
            for pid in descendants(self._process.pid):
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
        self._process.wait(TIMEOUT)

    def open(self, build: str = "app") -> Window:
        """A new window. The build `next` has another format on the device than `app`."""
        self._first.run(f"void open('{self._address(build)}', '_blank', 'noopener,popup,width=300,height=200')")
        return self._accept()

    @contextmanager
    def storage_command(self, method: str, **parameters: object) -> Iterator[None]:
        """Send a command of Chromium's DevTools about the storage of the pages."""
        port = (self._profile / "DevToolsActivePort").read_text().split()[0]
        with sync_playwright() as playwright:
            context = playwright.chromium.connect_over_cdp(f"http://127.0.0.1:{port}").contexts[0]
            context.new_cdp_session(context.pages[0]).send(f"Storage.{method}", {"origin": self.origin, **parameters})
            yield

    def _address(self, build: str) -> str:
        self._opened += 1
        return f"{self.origin}/{build}/index.html?control={self._control}/{self._opened}"

    def _accept(self) -> Window:
        """The page of the last address. Browsers may also load killed pages again."""
        while True:
            page = self._pages.get(timeout=TIMEOUT)
            if page.request is not None and page.request.path == f"/{self._opened}":
                return Window(page, self._process.pid)

    def _command(self) -> list[str]:
        if self.name == "webkit":
            return ["xvfb-run", "--auto-servernum", webkit(), "--javascript-can-open-windows-automatically=true"]
        if self.name == "firefox":
            lines = [f'user_pref("{name}", {json.dumps(value)});\n' for name, value in FIREFOX_PREFERENCES.items()]
            (self._profile / "user.js").write_text("".join(lines))
            return [firefox(), "--headless", "--no-remote", "--profile", str(self._profile)]
        path = find()
        assert path, "no browser: `make develop` finds or installs one"
        options = ("--headless", "--disable-popup-blocking", "--remote-debugging-port=0", "--disable-dev-shm-usage")
        return [path, *FLAGS, *options, "--disable-breakpad", f"--user-data-dir={self._profile}"]


@contextmanager
def running_browser(name: str, folder: Path) -> Iterator[BrowserProcess]:
    """Start `chromium`, `firefox` or `webkit`, and a host for its pages."""
    app = shutil.copytree(ROOT / "client-js/dist/browser", folder / "app")
    shutil.copy(Path(__file__).with_suffix(".html"), app / "index.html")
    other = shutil.copytree(app, folder / "next")
    for script in (other / "sharelite.js", other / "device-worker.js"):
        assert b"sharelite 1" in script.read_bytes()
        script.write_bytes(script.read_bytes().replace(b"sharelite 1", b"sharelite 2"))
    pages: Queue[ServerConnection] = Queue()
    ended = threading.Event()

    def accept(page: ServerConnection) -> None:
        pages.put(page)
        ended.wait()

    with ExitStack() as stack:
        host = stack.enter_context(serve_files(app=app, next=other))
        control = stack.enter_context(serve(accept, "127.0.0.1", 0, ping_interval=None, max_size=None))
        threading.Thread(target=control.serve_forever).start()
        stack.callback(ended.set)
        browser = BrowserProcess(name, folder, host.url, f"ws://127.0.0.1:{control.socket.getsockname()[1]}", pages)
        stack.callback(browser.kill)
        browser.start()
        yield browser
