"""One user edits in three windows while windows, browser, network, storage and server fail. No edit is lost."""

from __future__ import annotations

import json
import os
import random
import signal
import sqlite3
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.command_line import output_of
from tests.support.counting_proxy import CountingProxy
from tests.support.server_process import ROOT, RunningServer
from tests.support.window_processes import BrowserProcess, Window, frozen, leader_of, running_browser

BROWSERS = ("chromium", pytest.param("firefox", marks=pytest.mark.long), pytest.param("webkit", marks=pytest.mark.long))
in_all_browsers = pytest.mark.parametrize("user", BROWSERS, indirect=True)
in_chromium = pytest.mark.parametrize("user", ["chromium"], indirect=True)
ROUNDS = 12

#: Each edit adds a row, which the server would reject a second time, and changes a row that all windows change.
EDITOR = """
window.made = [];
window.edit = () => {
  const id = `${store.status.client} ${made.length}`;
  store.transact((t) => { t.insert('todo', { id, title: id }); t.set('todo/last/title', id); });
  made.push(id);
};
window.pause = () => clearInterval(window.editing);
window.resume = () => {
  pause();
  // Without the limit, a slow machine would never catch up.
  window.editing = setInterval(() => store.status.pending < 12 && edit(), 100 + 200 * Math.random());
};
store.presence.set({ [store.status.client]: true });
"""
#: Enlarges the draft and resolves to whether storage has failed. Chromium reserves some space for each open file.
FILL = """
store.drafts[0].transact((t) => {
  for (let n = 0; n < 500; n++) t.insert('todo', { id: sharelite.newId(), title: 'x'.repeat(500) });
});
new Promise((stored) => setTimeout(stored, 1000)).then(() => store.status.storage === 'memory');
"""
ROWS = "SELECT id, title FROM todo ORDER BY id"
#: After the project and the row `last` were created.
FIRST_VERSION = 2


def token_of(user: str, keys: Path) -> str:
    return output_of("token", "--key", keys, "--create", "--user", user, "--admin").strip()


class User:
    """Ada, her windows and the faults that happen to them."""

    def __init__(self, browser: BrowserProcess, server: RunningServer, network: CountingProxy, token: str) -> None:
        self.browser = browser
        self.server = server
        self.network = network
        self.windows: list[Window] = []
        #: The edits that must arrive. Only the very last ones of a killed window may end with it.
        self._made: set[str] = set()
        self._headers = {"authorization": f"Bearer {token}"}
        contract = json.loads((ROOT / "contracts/todo.schema.json").read_text())
        project = server.request("POST", "/v1/projects", {"name": "List", "contract": contract}, self._headers)[1]["id"]
        self.options = {"url": network.url, "project": project, "token": token, "device": True}
        self.open().run("store.transact((t) => t.insert('todo', { id: 'last', title: 'none' })).confirmed")
        for _ in range(2):
            self.open().wait("store.get('todo/last')")

    def open(self, build: str = "app") -> Window:
        window = self.browser.open(build).open_store(**self.options)
        window.run(EDITOR)
        self.windows.append(window)
        return window

    def everywhere(self, script: str) -> None:
        for window in self.windows:
            window.run(script)

    def edit(self) -> None:
        """Make an edit in each window, and wait until all of them show all edits so far."""
        for window in self.windows:
            self._made.update(window.run("edit(); made"))
        for window in self.windows:
            window.wait(f"{json.dumps(list(self._made))}.every((id) => store.get(`todo/${{id}}/title`))")

    def edit_online(self) -> None:
        self.edit()
        self.everywhere("store.transact((t) => t.insert('todo', { id: sharelite.newId(), title: 'online' })).confirmed")

    def process_of(self, window: Window) -> int:
        """Find it while the other windows are idle. Afterwards, all of them edit continuously."""
        self.everywhere("pause()")
        pid = window.find_process()
        self.everywhere("resume()")
        return pid

    def kill_window(self, window: Window) -> None:
        pid = self.process_of(window)
        self.edit()
        os.kill(pid, signal.SIGKILL)
        self.windows.remove(window)
        self.edit()
        self.open()

    def freeze_window(self, window: Window) -> None:
        with frozen(self.process_of(window)):
            self.windows.remove(window)
            self.edit_online()
        self.windows.append(window)

    def cut_network(self, window: Window) -> None:
        with self.network.cut():
            self.kill_window(window)
            self.edit()

    def restart_server(self, _: Window) -> None:
        self.server.kill()
        self.edit()
        self.server.start()

    def kill_browser(self, window: Window) -> None:
        with self.network.cut():
            self.edit()
            last = json.dumps([each.run("made.at(-1)") for each in self.windows])
            stored = "sharelite.deviceCopy(options).then(JSON.stringify)"
            window.wait(f"{stored}.then((all) => {last}.every((id) => all.includes(id)))")
            self.browser.kill()
            self.windows.clear()
            self.browser.start()
            for _ in range(3):
                self.open()
            self.edit()

    def check(self) -> None:
        """Each edit is one commit, all windows equal the server's file, and nothing is pending."""
        for window in self.windows:
            self._made.update(window.run("pause(); made"))
        for window in self.windows:
            window.wait("store.status.connection === 'online' && store.status.pending === 0")
        file = self.server.data.with_name("download.db")
        file.write_bytes(
            self.server.request("GET", f"/v1/projects/{self.options['project']}/db", None, self._headers)[1]
        )
        with closing(sqlite3.connect(file)) as database:
            rows = [{"id": id, "title": title} for id, title in database.execute(ROWS)]
        assert self._made - {row["id"] for row in rows} == set()
        for window in self.windows:
            window.wait(f"store.status.version === {FIRST_VERSION + len(rows) - 1} && store.status.pending === 0")
            assert window.run(f"store.query('{ROWS}')") == rows
            assert window.run("[store.rejected.list, errors]") == [[], []]


@pytest.fixture
def user(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[User]:
    keys = tmp_path / "keys.json"
    token = token_of("ada", keys)
    with (
        running_browser(request.param, tmp_path) as browser,
        RunningServer(tmp_path / "data", "--origin", browser.origin, "--keys", str(keys)) as server,
        CountingProxy(server.port) as network,
    ):
        yield User(browser, server, network, token)
        browser.kill()  # or it would reconnect while the proxy closes


@in_all_browsers
def test_windows_keep_one_connection_and_presence_if_the_leader_fails(user: User) -> None:  # B13, B14
    observer = user.browser.open().open_store(**user.options | {"device": False})
    for fault in (user.kill_window, user.freeze_window):
        fault(leader_of(user.windows))
        user.check()
        leader_of(user.windows)
        clients = ",".join(sorted(window.run("store.status.client") for window in user.windows))
        states = "[...store.presence.peers.values()].map(({ state }) => Object.keys(state).sort())"
        observer.wait(f"{states}.join(' and ') === '{clients}'")


@in_all_browsers
def test_a_window_opens_offline_while_another_one_writes_all_the_time(user: User) -> None:  # B2
    with user.network.cut():
        # Recording a closed draft is cheap, and is done at once.
        user.windows[0].run("window.editing = setInterval(() => store.draft([], { name: 'panel' }).cancel(), 20)")
        for _ in range(2):
            assert user.open().run("store.status.storage") == "device"


@pytest.mark.long
@in_all_browsers
def test_no_edit_is_lost_in_random_faults(user: User) -> None:  # B2, B13
    seed = int(os.environ.get("FUZZ_SEED", time.time()))
    chance = random.Random(seed)
    faults = [user.kill_window, user.freeze_window, user.cut_network, user.restart_server, user.kill_browser]
    faults += chance.choices(faults[:-1], k=ROUNDS - len(faults))
    for fault in chance.sample(faults, ROUNDS):
        print(f"FUZZ_SEED={seed}: {fault.__name__}")
        user.everywhere("resume()")
        connected = [window for window in user.windows if window.run("connections()")]
        fault(chance.choice(user.windows + 2 * connected))
        if chance.random() < 0.6:
            user.check()
    user.check()
    leader_of(user.windows)


@pytest.mark.long
@in_chromium
@pytest.mark.parametrize(
    ("method", "parameters"),
    [("overrideQuotaForOrigin", {"quotaSize": 100}), ("clearDataForOrigin", {"storageTypes": "all"})],
    ids=["full", "cleared"],
)
def test_no_edit_is_lost_if_storage_fails_offline(user: User, method: str, parameters: dict[str, object]) -> None:  # B8
    leader = leader_of(user.windows)
    with user.network.cut():
        user.edit()
        with user.browser.storage_command(method, **parameters):
            leader.run("void store.draft([], { name: 'large' })")
            leader.wait(FILL)
            leader.run("store.drafts[0].cancel()")
            user.edit()
        os.kill(leader.find_process(), signal.SIGKILL)
        user.windows.remove(leader)
    user.open()
    user.check()


@pytest.mark.long
@in_all_browsers
def test_builds_with_different_formats_run_side_by_side(user: User) -> None:  # B2, B14
    old = list(user.windows)
    new = [user.open("next"), user.open("next")]
    with user.network.cut():
        user.everywhere("edit()")
        for windows in (old, new):
            windows[0].wait(f"store.status.pending === {len(windows)}")
    user.check()
    for windows in (old, new):
        leader_of(windows)


@pytest.mark.long
@in_all_browsers
def test_another_user_neither_sees_nor_sends_the_stored_edits(user: User, tmp_path: Path) -> None:  # B5
    as_bob = user.options | {"token": token_of("bob", tmp_path / "keys.json")}
    with user.network.cut():
        user.edit()
        user.everywhere("store.close()")
        bob = user.browser.open()
        assert bob.run(f"sharelite.openStore({json.dumps(as_bob)}).catch(({{ code }}) => code)") == "unreachable"
    bob.open_store(**as_bob).wait("store.status.connection === 'online'")
    assert bob.run("[store.status.pending, store.get('todo').length]") == [0, 1]
    user.windows.clear()
    user.open()
    user.check()
