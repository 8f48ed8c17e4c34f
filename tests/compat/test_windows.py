"""The wheel on Windows, under Wine: scripts/windows.py."""

from __future__ import annotations

import signal
import subprocess
from contextlib import suppress
from pathlib import Path

import httpx
import pytest
from playwright.sync_api import expect, sync_playwright

from scripts import windows
from scripts.browser import FLAGS, find
from scripts.test import portable_files
from scripts.windows import windows_path
from tests.browser.test_hello_example import add
from tests.shards.test_serve_shards import is_unlocked
from tests.support.cluster_processes import NodeProcess
from tests.support.emulated_servers import check_mixed_cluster, run_tests
from tests.support.free_ports import free_port
from tests.support.server_process import ROOT, TIMEOUT, RunningServer
from tests.support.server_thread import NOTES
from tests.support.waiting import wait_for

pytestmark = pytest.mark.long


class WindowsServer(RunningServer):
    def python(self) -> tuple[str, ...]:
        """Without the launcher of the virtual environment, so that signals reach the server. Its output passes through
        a pipe, because Python under Wine cannot write to inherited files."""
        venv = f"__PYVENV_LAUNCHER__={windows_path(windows.PYTHON)}"
        return "bash", "-c", 'exec "$@" > >(cat) 2>&1', "-", "env", venv, *windows.WINE, str(windows.INTERPRETER)

    def module(self, command: str) -> tuple[str, ...]:
        return "sharelite", command, windows_path(self.data)


class WindowsNode(WindowsServer, NodeProcess):
    pass


@pytest.fixture(scope="module", autouse=True)
def python_for_windows() -> None:
    windows.main()


def test_the_portable_tests_pass(tmp_path: Path) -> None:  # X1, X2
    # With its default folder, pytest would rely on symbolic links, which Wine 8 only pretends to create.
    folder = f"--basetemp={windows_path(tmp_path / 'tests')}"
    # This test expects a stack overflow to end the process. Wine ends only the thread.
    overflow = "tests/http/test_shared_text.py::test_hostile_updates_are_deleted_and_the_others_kept"
    run_tests([*windows.WINE, str(windows.PYTHON)], folder, "--deselect", overflow, *portable_files())


def test_a_node_in_a_cluster_with_linux_has_the_same_snapshots(tmp_path: Path) -> None:  # X1
    check_mixed_cluster(tmp_path, WindowsNode)


def test_two_browsers_continue_after_the_server_was_killed(tmp_path: Path) -> None:  # X1
    expect.set_options(timeout=TIMEOUT * 1000)
    contracts = windows_path(ROOT / "contracts")
    with WindowsServer(tmp_path / "数据", "--contracts", contracts) as server, sync_playwright() as playwright:
        server.create("Hello", "todo")
        browser = playwright.chromium.launch(executable_path=find(), args=list(FLAGS))
        ada = browser.new_page()
        bob = browser.new_page()
        for page in (ada, bob):
            page.set_default_timeout(TIMEOUT * 1000)
            page.context.grant_permissions(["local-network-access"])  # a routed page does not count as local
            page.route("**/hello.html", lambda route: route.fulfill(path=ROOT / "examples/hello.html"))
            page.goto(f"{server.url}/examples/hello.html")
            page.wait_for_function("() => document.forms[0].onsubmit !== null")
        add(ada, "牛奶")
        expect(bob.get_by_label("牛奶")).not_to_be_checked()

        server.kill()
        bob.get_by_label("牛奶").check()
        add(ada, "Bread")
        server.start()
        expect(ada.get_by_label("牛奶")).to_be_checked()
        expect(bob.get_by_label("Bread")).to_be_visible()


def test_the_demo_starts_and_ctrl_c_stops_it(tmp_path: Path) -> None:  # X3
    with WindowsServer(tmp_path / "data", command="demo") as server:
        assert [server.request("GET", page)[0] for page in ("/", "/demo/")] == [200, 200]
        assert server.process
        server.process.send_signal(signal.SIGINT)  # Wine turns it into CTRL_C_EVENT
        assert server.process.wait(TIMEOUT) == 0
    assert "Traceback" not in server.log.read_text()


def test_ctrl_c_stops_all_shards(tmp_path: Path) -> None:  # K25
    with WindowsServer(tmp_path / "data", "--shards", "2") as server:
        assert server.process
        server.process.send_signal(signal.SIGINT)
        assert server.process.wait(TIMEOUT) == 0
    assert is_unlocked(server.data) and '"level": "error"' not in server.log.read_text()


def wine(*command: str) -> None:
    subprocess.run([*windows.WINE, *command], stdin=subprocess.DEVNULL, check=True, timeout=TIMEOUT)


def power_off() -> None:
    """Kill all processes of this checkout's Wine."""
    for option in ("--kill", "--wait"):
        subprocess.run([*windows.ENVIRONMENT, "wineserver", option], timeout=TIMEOUT)


@pytest.mark.parametrize("options", [(), ("--shards", "2")], ids=["one server", "shards"])
def test_a_service_starts_at_boot_and_stops_on_request(tmp_path: Path, options: tuple[str, ...]) -> None:  # X3
    port = free_port()
    log = tmp_path / "日志.log"
    serve = [windows_path(windows.SHARELITE), "serve", windows_path(tmp_path / "data"), "--port", str(port)]
    command = subprocess.list2cmdline([*serve, *options, "--windows-service", windows_path(log)])

    def is_ready() -> bool:
        with suppress(httpx.TransportError):
            return http.get("/readyz").is_success
        return False

    wine("sc", "create", "Sharelite", "binPath=", command, "start=", "auto")
    power_off()
    # Wine boots for its first program, and shuts down when the last one has ended.
    session = subprocess.Popen([*windows.WINE, "cmd"], stdin=subprocess.PIPE)
    try:
        with httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=TIMEOUT) as http:
            wait_for(is_ready, TIMEOUT)
            http.post("/v1/projects", json={"name": "plan", "contract": NOTES}).raise_for_status()
            http.get("/v1/projects/name:plan/export?format=csv").raise_for_status()  # needs child processes
            wine("sc", "stop", "Sharelite")
            wait_for(lambda: "The service has stopped." in log.read_text(), TIMEOUT)
            assert not is_ready() and "Traceback" not in log.read_text()
    finally:
        # After `sc delete` and a power-off, Wine may still start the service at its next boot.
        wine("reg", "delete", r"HKLM\System\CurrentControlSet\Services\Sharelite", "/f")
        power_off()
        session.communicate()
