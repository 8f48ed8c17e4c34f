"""The files of a release work in empty environments and fresh projects. Needs npm's registry and PyPI."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect

from scripts import release
from tests.browser.conftest import Open, window_opener
from tests.support import three_template as three
from tests.support.free_ports import free_port
from tests.support.fresh_projects import documented_commands, run, serving, write_samples
from tests.support.openid_provider import openid_provider
from tests.support.server_process import ROOT, RunningServer
from tests.support.static_file_host import serve_files
from tests.support.waiting import wait_for

pytestmark = pytest.mark.long
USE_EVERY_FILE = ROOT / "tests/support/use_every_file.js"
#: The folder of this Python also has uv.
WITH_UV = f'PATH="$PATH{os.pathsep}{Path(sys.executable).parent}"'


@pytest.fixture(scope="module")
def release_files(tmp_path_factory: pytest.TempPathFactory) -> list[Path]:
    expect.set_options(timeout=120_000)
    return release.build(tmp_path_factory.mktemp("release"))


@pytest.fixture
def downloads(release_files: list[Path]) -> Iterator[Path]:
    """A folder with the files of the release. Not in `tmp_path`, which may be in memory and forbid programs."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
        for file in release_files:
            shutil.copy(file, folder)
        yield Path(folder)


@pytest.fixture
def project(downloads: Path) -> Path:
    """An npm project with nothing but the client."""
    (downloads / "package.json").write_text('{"private": true, "type": "module"}')
    run(documented_commands("npm install"), downloads)
    shutil.copy(USE_EVERY_FILE, downloads)
    return downloads


def server_for(origin: str, folder: Path) -> RunningServer:
    return RunningServer(folder / "data", "--contracts", str(ROOT / "contracts"), "--origin", origin)


def assert_every_file_loads(page: Page, server: RunningServer, mode: str) -> None:
    """Also checks that there was an inspector only in development."""
    page.wait_for_function("() => 'useEveryFile' in window")
    results = page.evaluate("([url, project]) => useEveryFile(url, project)", [server.url, f"name:{mode}"])
    assert results == [["sqlite-wasm", "committed", True], ["sqljs", "committed", False], [{"name": "todo"}]]
    assert page.locator("sharelite-inspector").count() == mode.startswith("dev")


class InstalledServer(RunningServer):
    def python(self) -> tuple[str, ...]:
        return (str(self.data.parent / ".venv/bin/python"),)


def test_the_checksums_cover_all_packages(downloads: Path) -> None:
    assert run(documented_commands("sha256sum"), downloads).count(": OK") == 4


@pytest.mark.parametrize("ending", ["-py3-none-any.whl", ".tar.gz"])
def test_the_installed_server_serves_its_pages(ending: str, downloads: Path) -> None:
    commands = documented_commands("python3").replace("python3", sys.executable).replace("-py3-none-any.whl", ending)
    assert f"version {release.version()}" in run(commands, downloads)
    with InstalledServer(downloads / "data", command="demo") as server:
        for path in ("/", "/demo/", "/docs/", "/client/sharelite.js", "/client/sqlite3.wasm"):
            assert server.request("GET", path)[0] == 200, path


def test_node_edits_a_project(project: Path, tmp_path: Path) -> None:  # G2
    with RunningServer(tmp_path / "data", "--contracts", str(ROOT / "contracts")) as server:
        write_samples(project, server.url)
        run("npm install ws", project)
        assert run("node add-todo.mjs", project) == "committed\n"


def test_the_tarball_has_every_entry_point_and_its_command(project: Path) -> None:  # G2
    package = project / "node_modules/sharelite"
    entries = re.findall(r'"\./(dist/[^"]+)"', (package / "package.json").read_text())
    assert "dist/index.js" in entries
    assert [name for name in (*entries, "LICENSE") if not (package / name).is_file()] == []
    assert "Project" in run(f"node_modules/.bin/sharelite types '{ROOT}/contracts/todo.schema.json'", project)


def test_a_script_tag_loads_the_client(project: Path, tmp_path: Path, open_window: Open) -> None:  # G2
    shutil.copytree(project / "node_modules/sharelite/dist/browser", project / "lib")
    names = json.dumps({"imports": {"sharelite/devtools": "./lib/sharelite.js", "sharelite/viewer": "./lib/viewer.js"}})
    scripts = f'<script type="importmap">{names}</script><script type="module" src="use_every_file.js"></script>'
    (project / "index.html").write_text(scripts)
    with serve_files(site=project) as host, server_for(host.url, tmp_path) as server:
        assert_every_file_loads(open_window(f"{host.url}/site/index.html"), server, "script")


@pytest.mark.parametrize("mode", ["development", "production"])
def test_webpack_needs_no_configuration(mode: str, project: Path, tmp_path: Path, open_window: Open) -> None:  # G2
    run("npm install webpack@5 webpack-cli@7", project)
    run(f"npx webpack --mode {mode} --no-performance --fail-on-warnings ./use_every_file.js", project)
    (project / "dist/index.html").write_text('<meta charset="utf-8"><script src="main.js"></script>')
    with serve_files(site=project / "dist") as host, server_for(host.url, tmp_path) as server:
        assert_every_file_loads(open_window(f"{host.url}/site/index.html"), server, mode)


def test_vite_needs_no_configuration(project: Path, tmp_path: Path, chromium: Browser) -> None:  # G2
    (project / "index.html").write_text('<script type="module" src="/use_every_file.js"></script>')
    run("npm install vite@8; npx vite build", project)
    assert {"sharelite-inspector" in script.read_text() for script in project.glob("dist/assets/*.js")} == {False}
    for mode in ("dev", "preview"):
        with (
            serving(f"npx vite {mode} --port {free_port()}", project) as url,
            server_for(url, tmp_path) as server,
            window_opener(chromium) as open_window,
        ):
            assert_every_file_loads(open_window(url), server, mode)


def test_the_inspector_takes_all_windows_offline(project: Path, tmp_path: Path, chromium: Browser) -> None:  # G6
    (project / "index.html").write_text('<script type="module" src="/use_every_file.js"></script>')
    run("npm install vite@8", project)
    with (
        serving("npx vite", project) as url,
        server_for(url, tmp_path) as server,
        window_opener(chromium) as open_window,
    ):
        first = open_window(url)
        second = first.context.new_page()
        second.goto(url)
        options = {"url": server.url, "project": "name:Todos", "contract": "todo", "device": True}
        for page in (first, second):
            page.evaluate("async (options) => { window.store = await openStore(options) }", options)
            page.get_by_role("button", name="Online").click()

        second.get_by_label("Simulate offline").check()
        expect(first.get_by_label("Simulate offline")).to_be_checked()
        second.evaluate("void store.transact((t) => t.insert('todo', { id: 'milk', title: 'Milk' }))")
        for page in (first, second):
            expect(page.get_by_role("button", name="Offline · v1 · 1 pending")).to_be_visible()

        first.get_by_label("Simulate offline").uncheck()
        expect(second.get_by_role("cell", name="+ todo/milk")).to_be_visible()
        second.evaluate("store.close()")
        expect(second.get_by_label("Sharelite inspector")).to_have_count(0)


@pytest.mark.parametrize("command", ["npx next dev", "npx next build && npx next start"], ids=["dev", "build"])
def test_next_renders_on_the_server_and_edits_in_the_browser(
    command: str, project: Path, tmp_path: Path, chromium: Browser
) -> None:  # G2
    run("npm install next@16 react@19 react-dom@19", project)
    port = free_port()
    with server_for(f"http://127.0.0.1:{port}", tmp_path) as server:
        write_samples(project, server.url)
        (project / "app/layout.jsx").write_text(
            "'use client'; import '../use_every_file.js';"
            "export default function Layout({ children }) { return <html><body>{children}</body></html>; }"
        )
        with serving(f"{command} -H 127.0.0.1 -p {port}", project) as url, window_opener(chromium) as open_window:
            ada = open_window("about:blank")
            ada.goto(url, timeout=600_000)  # the development server compiles the page now
            bob = open_window(url)
            ada.get_by_role("textbox").fill("Milk")
            ada.get_by_role("button", name="Add").click()
            expect(bob.get_by_role("listitem")).to_have_text("Milk")
            assert "<li>Milk</li>" in bob.request.get(url).text()
            assert_every_file_loads(ada, server, command.split()[-1])


def edit_together(open_window: Open, url: str) -> None:
    """Two users try each feature of a template, and leave three notes."""
    ada = open_window(url)
    expect(ada.get_by_role("status")).to_have_text("Online")
    bob = open_window(url)
    ada.get_by_role("button", name="Add note").click()
    mine, theirs = (page.get_by_role("article").nth(3) for page in (ada, bob))
    mine.get_by_role("textbox").press_sequentially("Hi 你好")
    expect(theirs.get_by_role("textbox")).to_have_value("Hi 你好")
    theirs.get_by_role("button", name="Properties").click()
    bob.get_by_role("combobox", name="Colour").select_option(label="Pink")
    bob.get_by_role("button", name="Close", exact=True).click()
    expect(bob.get_by_role("combobox", name="Colour")).to_be_hidden()
    expect(mine).to_have_class("note pink")
    mine.get_by_label("Move note").hover()
    ada.mouse.down()
    ada.mouse.move(1, 400)
    expect(theirs).to_have_css("left", "0px")
    expect(bob.locator(".pointer")).to_have_css("top", "400px")
    ada.mouse.up()
    mine.get_by_label("Move note").press("ArrowRight")
    expect(theirs).to_have_css("left", "24px")
    ada.get_by_role("button", name="Undo").click()
    expect(theirs).to_have_css("left", "0px")
    theirs.get_by_label("Delete note").click()
    expect(ada.get_by_role("article")).to_have_count(3)


@pytest.mark.parametrize("template", ["react", "vue", "svelte", "plain"])
def test_one_command_starts_an_editor(template: str, downloads: Path, chromium: Browser) -> None:
    command = f"{WITH_UV} {documented_commands('npx').replace('react', template)}"
    with serving(command, downloads) as url, window_opener(chromium) as open_window:
        edit_together(open_window, url)
    with (
        serving("npm run build && npm run preview", downloads / "my-editor") as url,
        window_opener(chromium) as open_window,
    ):
        edit_together(open_window, url)


def test_creating_an_editor_overwrites_nothing(downloads: Path) -> None:
    assert "Choose one of" in run(documented_commands("npx").replace("react", "angular"), downloads, status=1)
    run(f"{documented_commands('npx')} --no-start", downloads)
    assert "my-editor is not empty" in run(documented_commands("npx"), downloads, status=1)


def test_the_development_server_follows_the_contract(downloads: Path, chromium: Browser) -> None:
    editor = downloads / "my-editor"
    log = downloads / "serving.log"
    contract = editor / "contracts/board.schema.json"
    evaluate = "import('/src/store.ts').then(({{ store }}) => {})".format
    with (
        serving(documented_commands("npx").replace("react", "plain"), downloads) as url,
        window_opener(chromium) as open_window,
    ):
        (editor / "vite.config.ts").touch()
        wait_for(lambda: "server restarted" in log.read_text())
        page = open_window(url)
        original = contract.read_text()
        expect(page.get_by_role("status")).to_have_text("Online")

        contract.write_text(original.replace('"text":', '"votes": {"type": "integer", "default": 7}, "text":'))
        wait_for(lambda: page.evaluate(evaluate("store.get('note/welcome-0/votes')")) == 7)
        page.evaluate(evaluate("store.set('note/welcome-0/votes', 8).confirmed"))

        contract.write_text(original)
        expect(page.get_by_text("would lose values")).to_be_visible()
        assert page.evaluate(evaluate("store.get('note/welcome-0/votes')")) == 8
        assert "upgraded, with losses" in run(re.findall(r".+ --yes", log.read_text())[-1], editor)

        assert "did not start" in (second := run("npx vite", editor, status=1)), "the data directory is in use"
        contract.write_text("{")
        expect(page.locator("vite-error-overlay")).to_contain_text("board.schema.json")
        (server,) = run(f"pgrep -f '^{editor}/.sharelite/venv/bin/python -m sharelite serve'", editor).split()
        os.kill(int(server), signal.SIGKILL)
        wait_for(lambda: "The Sharelite server has stopped (SIGKILL)" in log.read_text())
    assert "board.schema.json" in (invalid := run("npx vite", editor, status=1))
    assert not re.search(r"^ +at |Traceback", log.read_text() + second + invalid, re.MULTILINE)


@pytest.fixture(scope="module")
def scene_editor(release_files: list[Path]) -> Iterator[Path]:
    """The template `three`, with its packages."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
        shutil.copy(next(file for file in release_files if file.name.startswith("create-")), folder)
        run(f"{documented_commands('npx').replace('react', 'three')} --no-start", Path(folder))
        run("npm install", Path(folder, "my-editor"))
        yield Path(folder, "my-editor")


def test_two_customers_and_a_guest_use_the_scene_editor(scene_editor: Path, tmp_path: Path, chromium: Browser) -> None:
    with serving(f"{WITH_UV} npm run dev", scene_editor) as url, window_opener(chromium) as open_window:
        ada = three.log_in(open_window(url), "Ada")
        three.create_project(ada, "Harbour")
        ben = three.log_in(open_window(url), "Ben")
        ben.get_by_role("link", name="Harbour").click()
        three.drag_and_undo(ada, ben)
        three.cancel_and_confirm(ada, ben)
        three.upload(ada, ben, tmp_path)

        three.expire_token(ben)
        with ben.expect_request("**/dev-login/token"):
            ben.reload()
        ben.get_by_role("button", name="All projects").click()
        ben.get_by_role("button", name="Log out").click()
        li = three.log_in(ben, "李白")
        expect(li.get_by_role("heading", level=2)).to_have_text(["globex"])
        li.goto(ada.url)
        expect(li.get_by_role("alert")).to_contain_text("does not exist, or you have no access")
        li.close()

        three.select(ada, "Cabin")
        ada.get_by_role("spinbutton", name="Cost").fill("900")
        three.button(ada, "OK").click()
        guest = open_window("about:blank")
        with guest.expect_response("**/red%20brick.png"):
            guest.goto(three.create_link(ada))
        three.select(guest, "Cabin")
        expect(three.position_x(guest)).not_to_be_editable()
        expect(guest.get_by_role("spinbutton", name="Cost")).to_have_count(0)
        expect(guest.get_by_text("View only")).to_be_visible()
        expect(three.button(guest, "Add a box")).to_have_count(0)
        three.button(ada, "Delete").click()
        expect(guest.get_by_role("navigation").get_by_role("button")).to_have_text(["Ground", "Tree", "hall #1"])


def test_the_scene_editor_is_deployed_as_its_readme_says(scene_editor: Path, tmp_path: Path, open_window: Open) -> None:
    readme = (scene_editor / "README.md").read_text("utf-8")
    files = dict(re.findall(r"```\w+ (\S+)\n(.*?)```", readme, re.DOTALL))
    (scene_editor / "dist").mkdir(exist_ok=True)
    with serve_files(site=scene_editor / "dist") as host, openid_provider(f"{host.url}/site/index.html") as issuer:
        (tmp_path / "keys.json").write_text(files["keys.json"].replace("https://login.example", issuer))
        options = ("--contracts", str(scene_editor / "contracts"), "--keys", str(tmp_path / "keys.json"))
        with RunningServer(tmp_path / "data", *options, "--origin", host.url) as server:
            settings = files[".env.production"].replace("https://login.example", issuer)
            (scene_editor / ".env.production").write_text(settings.replace("https://sharelite.example", server.url))
            run("npm run build", scene_editor)
            built = b"".join(file.read_bytes() for file in scene_editor.glob("dist/assets/*.js"))
            assert (issuer.encode() in built, b"dev-login" in built, b"Lovelace" in built) == (True, False, False)

            eve = open_window(f"{host.url}/site/index.html")
            eve.route("https://fonts.googleapis.com/**", lambda route: route.abort())  # in the provider's pages
            three.button(eve, "Log in").click()
            eve.locator("[name=login]").fill("eve")
            eve.locator("[name=password]").fill("any")
            three.button(eve, "Sign-in").click()
            three.button(eve, "Continue").click()
            expect(eve.get_by_role("heading", level=2)).to_have_text(["acme"])
            three.create_project(eve, "Quarry")
            three.upload(eve, open_window(three.create_link(eve)), tmp_path)
