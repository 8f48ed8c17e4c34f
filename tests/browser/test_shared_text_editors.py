"""The samples of docs/shared-text.md in two windows: a textarea, Tiptap and ProseMirror."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator

import pytest
from playwright.sync_api import Page, expect

from tests.browser.conftest import TIMEOUT, Open
from tests.support.console_pages import FENCE, ROOT
from tests.support.http_project import HttpProject
from tests.support.server_thread import ServerThread

CONTRACT = json.loads(FENCE.findall((ROOT / "docs/shared-text.md").read_text())[0][1])
BODY = '<textarea></textarea><div id="tiptap"></div><div id="prosemirror" style="white-space: pre-wrap"></div>'


@pytest.fixture(scope="module")
def script() -> str:
    command = ["node", "test/browser/bundle-page.js", "text-page.js"]
    return subprocess.run(command, cwd=ROOT / "client-js", check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("texts")) as serving:
        yield serving


@pytest.fixture
def plan(server: ServerThread) -> HttpProject:
    plan = HttpProject(server, CONTRACT)
    plan.do(["i", "note", ["n"], {"summary": "one\r\ntwo", "body": "Title"}])
    return plan


@pytest.fixture
def pages(server: ServerThread, plan: HttpProject, script: str, open_window: Open) -> list[Page]:
    expect.set_options(timeout=TIMEOUT)
    pages = [open_window(f"{server.url}/readyz#{plan.id}") for _ in range(2)]
    for page in pages:
        page.route("**/page.js", lambda route: route.fulfill(body=script, content_type="text/javascript"))
        page.evaluate("async (body) => { document.body.innerHTML = body; await import('/page.js'); }", BODY)
    return pages


def wait_for(page: Page, name: str, value: str) -> None:
    page.wait_for_function("([name, value]) => store.get(`note/n/${name}`) === value", arg=[name, value])


def test_two_users_type_into_a_textarea_one_with_an_input_method(pages: list[Page]) -> None:  # Z4
    ada, bob = pages
    mine, theirs = (page.locator("textarea") for page in pages)
    mine.press("Control+End")
    theirs.press("Control+Home")
    input_method = ada.context.new_cdp_session(ada)
    input_method.send("Input.imeSetComposition", {"text": "ni", "selectionStart": 2, "selectionEnd": 2})
    bob.keyboard.type("zero ")
    wait_for(ada, "summary", "zero one\ntwo")
    input_method.send("Input.imeSetComposition", {"text": "nihao", "selectionStart": 5, "selectionEnd": 5})
    expect(mine).to_have_value("one\ntwonihao")
    ada.keyboard.insert_text("你好")
    ada.keyboard.type("!")
    expect(theirs).to_have_value("zero one\ntwo你好!")

    for key in ("ArrowLeft", "Shift+ArrowLeft"):
        ada.keyboard.press(key)
    bob.keyboard.insert_text("😀")
    expect(mine).to_have_value("zero 😀one\ntwo你好!")
    ada.keyboard.insert_text("们")
    expect(theirs).to_have_value("zero 😀one\ntwo你们!")
    bob.keyboard.press("Control+z")
    expect(mine).to_have_value("zero one\ntwo你们!")


def test_tiptap_and_prosemirror_share_a_rich_text_and_follow_a_rollback(
    pages: list[Page], plan: HttpProject
) -> None:  # Y1
    ada, bob = pages
    tiptap = ada.locator("#tiptap > div")
    prosemirror = bob.locator("#prosemirror > div")
    tiptap.evaluate("({ editor }) => { editor.commands.setTextSelection(6); editor.view.focus(); }")
    for key in ("Enter", "Control+b", *"bold"):
        ada.keyboard.press(key)
    expect(prosemirror.locator("strong")).to_have_text("bold")
    wait_for(bob, "body", "Title\nbold")
    version = bob.evaluate("store.status.version")

    prosemirror.fill("全新")
    expect(tiptap).to_have_text("全新")
    wait_for(ada, "body", "全新")
    plan.rollback(version)
    for editor in (tiptap, prosemirror):
        expect(editor).to_have_js_property("innerHTML", "<p>Title</p><p><strong>bold</strong></p>")
