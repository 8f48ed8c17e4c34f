"""The examples of docs/login.md: users log in with a cookie or a token, from a page and from a script."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

from playwright.sync_api import Page, expect

from tests.browser.conftest import TIMEOUT, Open
from tests.support.server_process import ROOT, ExampleServer, RunningServer

PAGE = (ROOT / "docs/login.md").read_text()
LOGIN, FASTAPI, CREATE_TOKEN, COOKIE_OR_TOKEN = re.findall(r"^```python\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)
WITH_COOKIE, WITH_TOKEN = re.findall(r"^```js\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)


class LoginServer(ExampleServer):
    application = "examples.login:app"


class SampleServer(ExampleServer):
    """An application from the page, as main.py."""

    application = "main:app"


def log_in(page: Page, user: str, password: str) -> None:
    page.locator("[name=user]").fill(user)
    page.locator("[name=password]").fill(password)
    page.get_by_role("button").click()


def run_sample(page: Page, sample: str) -> Any:
    """Run a sample in the page. Returns the user and the role of its store."""
    code = f"const {{ openStore }} = await import('/client/sharelite.js'); {sample}; return store.status"
    return page.evaluate(f"async () => {{ {code} }}")


def tokens(folder: Path) -> tuple[str, str]:
    """A token for an owner, with a new key file in the folder, and the one of the page's sample."""
    create = ("-m", "sharelite", "token", "--key", "keys.json", "--create", "--user", "olga", "--admin")
    owner, ada = (
        subprocess.run([sys.executable, *arguments], cwd=folder, check=True, capture_output=True, text=True).stdout
        for arguments in (create, ("-c", f"{CREATE_TOKEN}\nprint(token)"))
    )
    return owner.strip(), ada.strip()


def test_the_page_shows_the_example() -> None:
    assert (ROOT / "examples/login.py").read_text() == LOGIN


def test_users_log_in_and_have_their_roles(tmp_path: Path, open_window: Open) -> None:  # P15
    expect.set_options(timeout=TIMEOUT)
    with LoginServer(tmp_path / "data") as server:
        assert server.request("GET", "/v1/projects")[0] == 401
        ada, ben = (open_window(f"{server.url}/login") for _ in range(2))
        log_in(ada, "ada", "wrong")
        log_in(ada, "ada", "lovelace")
        ada.wait_for_function("() => document.forms[0].onsubmit")
        ada.get_by_placeholder("What needs to be done?").fill("Buy bread")
        ada.get_by_role("button", name="Add").click()
        log_in(ben, "ben", "franklin")
        expect(ben.get_by_label("Buy bread")).to_be_visible()
        status = run_sample(ben, WITH_COOKIE)
        assert (status["user"], status["role"]) == ("ben", "reader")


def test_users_of_one_browser_have_their_own_copies_on_the_device(tmp_path: Path, open_window: Open) -> None:  # B5
    script = """async () => {
      const { openStore } = await import('/client/sharelite.js');
      window.store = await openStore({ project: 'name:Hello', device: true });
      return [store.status.user, store.status.storage, store.drafts.length];
    }"""

    def visit(page: Page, user: str, password: str) -> Any:
        page.goto(f"{server.url}/login")
        log_in(page, user, password)
        page.wait_for_function("() => document.forms[0].onsubmit")
        return page.evaluate(script)

    with LoginServer(tmp_path / "data") as server:
        ada = open_window(f"{server.url}/login")
        assert visit(ada, "ada", "lovelace") == ["ada", "device", 0]
        ada.evaluate("() => store.draft([], { name: 'a' }).transact((t) => t.insert('todo', { id: 'a', title: 'A' }))")
        later = ada.context.new_page()
        assert visit(later, "ben", "franklin") == ["ben", "device", 0]
        assert visit(later, "ada", "lovelace") == ["ada", "device", 1]


def test_a_page_gets_its_tokens_from_a_login_service(tmp_path: Path, open_window: Open) -> None:  # P1
    owner, ada = tokens(tmp_path)
    with RunningServer(tmp_path / "data", "--keys", str(tmp_path / "keys.json")) as server:
        page = open_window(f"{server.url}/healthz")
        page.route("**/token", lambda route: route.fulfill(body=ada))
        contract = json.loads((ROOT / "contracts/todo.schema.json").read_text())
        headers = {"authorization": f"Bearer {owner}"}
        assert server.request("POST", "/v1/projects", {"name": "Hello", "contract": contract}, headers)[0] == 201
        status = run_sample(page, WITH_TOKEN)
        assert (status["user"], status["role"]) == ("ada", "editor")


def test_fastapi_serves_its_own_routes_and_sharelite(tmp_path: Path) -> None:  # P15
    (tmp_path / "main.py").write_text(FASTAPI)
    with SampleServer(tmp_path / "data") as server:
        assert server.request("GET", "/me") == (200, None)
        with closing(server.connection()) as connection:
            connection.request("POST", "/login", "user=ada&password=lovelace")
            cookie = str(connection.getresponse().headers["set-cookie"]).partition(";")[0]
        assert server.request("GET", "/me", headers={"cookie": cookie}) == (200, "ada")
        assert server.request("GET", "/v1/projects", headers={"cookie": cookie}) == (
            200,
            {"projects": [], "next": None},
        )


def test_scripts_use_tokens_beside_cookies(tmp_path: Path) -> None:  # P15
    _, ada = tokens(tmp_path)
    serve = 'from sharelite.app import create_app\napp = create_app("data", authenticate=authenticate)'
    (tmp_path / "main.py").write_text(f"{COOKIE_OR_TOKEN}\n{serve}")
    with SampleServer(tmp_path / "data") as server:
        assert server.request("GET", "/v1/projects")[0] == 401
        assert server.request("GET", "/v1/projects", headers={"authorization": f"Bearer {ada}"})[0] == 200
