"""The form of docs/formily.md in a real browser, with Ant Design's components and a real server."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Locator, Page, expect

from tests.browser.conftest import TIMEOUT, Open
from tests.support.project_assets import AssetFiles
from tests.support.sample_files import choose, landscape, write_files
from tests.support.server_process import ROOT
from tests.support.server_thread import ServerThread
from tests.support.tenants import Caller, login

ADA = "ada:acme:owner"
BOB = "bob:acme:editor"
READER = "rob:acme:reader"
HTML = '<!doctype html><html lang="{language}"><meta charset="utf-8"><title>Form</title><main></main>'
#: The paths of the fields that have a control which a user can see and operate.
EDITABLE_PATHS = """() => [...document.querySelectorAll('.ant-formily-item[data-path]')]
  .filter((item) => !item.querySelector('[data-path]'))
  .filter((item) => [...item.querySelectorAll('input, textarea, button')].some((it) => it.offsetWidth && !it.disabled))
  .map((item) => item.dataset.path)"""
#: A value, once the server has answered all mutations.
CONFIRMED = """async (path) => {
  while (store.status.pending > 0) await new Promise((resolve) => store.on('status', resolve));
  return store.rejected.list[0]?.reason ?? store.get(path);
}"""
NUMBER = {"type": "number"}
TEXT = {"type": "string"}


def list_of(title: str, properties: dict[str, Any], *required: str, **sql: Any) -> dict[str, Any]:
    items = {"type": "object", "properties": properties, "required": required}
    return {"type": "array", "title": title, "items": items, "x-sql": sql}


def parts(**more: Any) -> dict[str, Any]:
    """A contract with the kinds of properties that annotations lack."""
    properties = {
        "id": TEXT,
        "serial": TEXT,
        "origin": {"type": "array", "items": NUMBER, "minItems": 3, "maxItems": 3},
        "settings": {"type": "object"},
        "icon": {**TEXT, "contentEncoding": "base64"},
        "count": {"type": "integer"},
        "report": {**TEXT, "x-sql": {"sharedText": "rich"}},
        "steps": list_of("Steps", {"text": TEXT}),
        "points": list_of("Points", {"id": TEXT, "height": NUMBER}, "id", "height"),
        "tags": list_of("Tags", {"code": TEXT, "weight": NUMBER}, "code", key="code"),
    }
    return {"type": "object", "properties": {"part": list_of("Parts", {**properties, **more}, "id")}}


def example(name: str) -> Any:
    return json.loads((ROOT / f"contracts/{name}.schema.json").read_text("utf-8"))


def leaves(contract: dict[str, Any], schema: dict[str, Any], path: str) -> set[str]:
    if "$ref" in schema:
        schema = contract["$defs"][schema["$ref"].split("/")[-1]]
    inner = [leaves(contract, one, f"{path}/{name}") for name, one in schema.get("properties", {}).items()]
    return set().union(*inner) or {path}


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    expect.set_options(timeout=TIMEOUT)
    with ServerThread(tmp_path_factory.mktemp("formily") / "data", authenticate=login) as serving:
        yield serving


@pytest.fixture(scope="module")
def script() -> str:
    command = ["node", "test/browser/bundle-page.js", "formily-page.js", "formily.md", "production"]
    return subprocess.run(command, cwd=ROOT / "client-js", check=True, capture_output=True, encoding="utf-8").stdout


class Forms:
    """Creates a project, and opens the form of one of its rows for several users."""

    def __init__(self, server: ServerThread, script: str, open_window: Open) -> None:
        self.server = server
        self.script = script
        self.open_window = open_window
        self.project = ""

    def create(self, contract: Any, *rows: tuple[str, str, dict[str, Any]]) -> None:
        self.project = Caller(self.server, ADA).create("acme", contract=contract)
        self.mutate(*(["i", table, [key], cells] for table, key, cells in rows))

    def mutate(self, *changes: list[Any]) -> None:
        Caller(self.server, BOB).do("POST", f"projects/{self.project}/mutations", {"changes": changes})

    def open(self, path: str, token: str = ADA, language: str = "en") -> Page:
        page = self.open_window(f"{self.server.url}/healthz")
        page.set_content(HTML.format(language=language))
        page.route("**/form.js", lambda route: route.fulfill(body=self.script, content_type="text/javascript"))
        page.evaluate("(values) => import('/form.js').then(() => showPage(...values))", [self.project, token, path])
        page.locator("form").wait_for()
        return page


@pytest.fixture
def forms(server: ServerThread, script: str, open_window: Open) -> Forms:
    return Forms(server, script, open_window)


def field(page: Page, path: str) -> Locator:
    return page.locator(f'[data-path$="/{path}"]')


def save(page: Page, path: str) -> Any:
    """Press OK, and return the value at a path that the server has accepted."""
    page.locator("[type=submit]").click()
    page.wait_for_function("() => store.drafts.every((draft) => draft.changes.length === 0)")
    return page.evaluate(CONFIRMED, path)


def test_every_property_of_a_map_annotation_has_an_input_unless_the_user_may_only_read(forms: Forms) -> None:  # G29
    contract = example("annotation")
    forms.create(contract, ("annotation", "a", {"name": "Oslo", "position.lon": 10, "position.lat": 60}))
    page = forms.open("annotation/a")
    expected = leaves(contract, contract["properties"]["annotation"]["items"], "annotation/a")
    assert set(page.evaluate(EDITABLE_PATHS)) == expected - {"annotation/a/id", "annotation/a/order"}

    size = field(page, "text/font/size").locator("input")
    before = size.input_value()
    size.fill("")
    size.press_sequentially("30")
    assert page.evaluate("store.get('annotation/a/text/font/size')") == 30
    page.get_by_text("Cancel", exact=True).click()
    expect(size).to_have_value(before)
    field(page, "position/lon").locator("input").fill("11.5")
    assert page.evaluate("store.drafts[0].changes") == ["annotation/a/position/lon"]
    assert save(page, "annotation/a/position")["lon"] == 11.5

    assert forms.open("annotation/a", READER).evaluate(EDITABLE_PATHS) == []


def test_an_annotation_of_a_building_site_is_edited_in_chinese(forms: Forms, tmp_path: Path) -> None:  # G29
    contract = example("building-site")
    elements = [("element", key, {"name": name, "storey": "s"}) for key, name in (("e1", "Wall"), ("e2", "Roof"))]
    forms.create(contract, ("storey", "s", {"name": "Ground"}), *elements, ("annotation", "a", {"name": "Crack"}))
    page = forms.open("annotation/a", language="zh-CN")
    expected = leaves(contract, contract["properties"]["annotation"]["items"], "annotation/a")
    assert set(page.evaluate(EDITABLE_PATHS)) == expected - {"annotation/a/id"}
    expect(field(page, "a/icon").locator("h3")).to_have_text("图标")
    expect(field(page, "icon/size")).to_contain_text("px")

    field(page, "a/name").get_by_label("名称").fill("")
    expect(field(page, "a/name")).to_contain_text("至少需要 1 个字符")
    page.locator("[type=submit]").click()
    expect(page.locator(".ant-alert")).to_have_text("名称：至少需要 1 个字符")
    field(page, "a/name").locator("input").fill("裂缝")

    photo = AssetFiles({"crack.png": landscape()})
    choose(field(page, "photo").get_by_text("选择文件", exact=True), write_files(tmp_path, photo.files) / "crack.png")
    expect(field(page, "photo")).to_contain_text("已上传")
    field(page, "element").locator("input").fill("roo")
    page.get_by_title("Roof").click()
    expect(field(page, "element")).to_contain_text("Roof")
    field(page, "note").locator("textarea").fill("请修补")
    field(page, "position/z").locator("input").fill("2.5")
    field(page, "icon/visible").get_by_role("switch").click()
    field(page, "icon/shape").locator(".ant-select").click()
    page.get_by_title("方形", exact=True).click()
    field(page, "icon/size").get_by_role("slider").press("ArrowRight")
    field(page, "icon/color").get_by_role("button").click()
    page.locator(".ant-color-picker-hex-input input").fill("AA0000")
    field(page, "text/color").locator("input").fill("#00bb00")

    row = save(page, "annotation/a")
    assert (row["name"], row["photo"], row["element"], row["position"]["z"]) == ("裂缝", photo.ref, "e2", 2.5)
    assert [row["icon"][name] for name in ("visible", "shape", "size", "color")] == [False, "square", 14.5, "#aa0000"]
    assert row["text"]["color"] == "#00bb00"
    page.wait_for_function("() => store.get('annotation/a/note') === '请修补'")


def test_vectors_json_bytes_and_lists_are_edited(forms: Forms, tmp_path: Path) -> None:  # G29
    forms.create(parts(), ("part", "p", {}))
    page = forms.open("part/p")
    for axis, number in zip("XYZ", "123", strict=True):
        page.get_by_label(f"Origin {axis}").fill(number)
    page.get_by_label("Settings").fill('{"target": ')
    page.locator("[type=submit]").click()
    expect(page.locator(".ant-alert")).to_contain_text("Settings: This is not valid JSON")
    page.get_by_label("Settings").fill('{"target": {"value": 1}}')
    choose(field(page, "icon").locator("button"), write_files(tmp_path, {"a.bin": b"\0\1\2"}) / "a.bin")
    expect(page.get_by_label("Icon")).to_have_value("AAEC")
    page.get_by_label("Count").fill(str(2**60 + 1))
    page.get_by_label("Report").fill("Fine")
    for name, label in (("steps", "Text"), ("points", "Height"), ("tags", "Code")):
        for index, text in enumerate(("1", "12", "3")):
            field(page, name).get_by_label("Add").click()
            field(page, name).get_by_label(label).nth(index).press_sequentially(text)
        field(page, name).get_by_label("Move up").last.click()
        field(page, name).get_by_label("Remove").first.click()
    page.get_by_label("Code").last.fill("3")
    page.get_by_label("Weight").last.fill("7")
    expect(field(page, "tags")).to_contain_text("Give each item its own “Code”.")
    page.get_by_label("Code").last.fill("12")

    part = save(page, "part/p")
    assert (part["origin"], part["settings"], part["icon"]) == ([1, 2, 3], {"target": {"value": 1}}, "AAEC")
    assert (part["count"], part["report"]) == (2**60 + 1, "Fine")
    assert [step["text"] for step in part["steps"]] == ["3", "12"]
    assert [point["height"] for point in part["points"]] == [3, 12]
    assert part["tags"] == [{"code": "3"}, {"code": "12", "weight": 7}]


def test_two_users_see_each_other_and_keep_their_drafts_through_an_upgrade(forms: Forms) -> None:  # G30
    Caller(forms.server, "root").do("PUT", "contracts/parts", parts())
    forms.create("parts", ("part", "p", {}))
    ada = forms.open("part/p")
    bob = forms.open("part/p", BOB, "zh")
    bob.get_by_label("Serial").fill("B")
    expect(field(ada, "serial")).to_contain_text("Bob is editing")
    ada.get_by_label("Serial").fill("A")
    field(ada, "steps").get_by_label("Add").click()
    field(ada, "steps").get_by_label("Text").fill("Drill")
    save(ada, "part/p")
    expect(field(bob, "steps").get_by_label("Text")).to_have_value("Drill")
    expect(field(bob, "serial")).to_contain_text("Ada 也修改了此项")
    bob.get_by_text("采用对方的").click()
    expect(bob.get_by_label("Serial")).to_have_value("A")

    ada.get_by_label("Count").fill("5")
    Caller(forms.server, "root").do("PUT", "contracts/parts", parts(maker={**TEXT, "default": "Acme"}))
    expect(ada.get_by_label("Maker")).to_have_value("Acme")
    expect(ada.get_by_label("Count")).to_have_value("5")
    ada.get_by_label("Maker").fill("Bolt")
    save(ada, "part/p")
    expect(bob.get_by_label("Maker")).to_have_value("Bolt")
    expect(bob.get_by_label("Count")).to_have_value("5")

    forms.mutate(["d", "part", ["p"]])
    expect(ada.locator("form")).to_have_count(0)


def test_inputs_read_a_decimal_comma_and_keep_line_breaks(forms: Forms) -> None:  # G29
    forms.create(parts(width=NUMBER), ("part", "a", {"width": 1, "serial": "one\ntwo"}))
    page = forms.open("part/a", language="de")
    width = field(page, "width").locator("input")
    for text, expected in (("2,5", 2.5), ("1.234,5", 2.5), ("3 x 4", 2.5), ("-7.25", -7.25)):
        width.select_text()
        page.keyboard.type(text)
        field(page, "serial").get_by_role("textbox").press("Control+End")
        page.keyboard.type("!")
        assert save(page, "part/a/width") == expected
    assert page.evaluate(CONFIRMED, "part/a/serial") == "one\ntwo!!!!"
