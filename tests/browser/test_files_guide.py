"""The samples of docs/files.md in a real browser: the file field, dropped folders, three.js and thumbnails."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from tests.browser.conftest import TIMEOUT, Open
from tests.support.accessibility import serious_violations
from tests.support.command_line import output_of
from tests.support.project_assets import AssetFiles, ProjectAssets
from tests.support.sample_files import SITE, choose, drop, gltf_folder, landscape, write_files
from tests.support.server_process import ROOT
from tests.support.server_thread import ServerThread
from tests.support.tenants import Caller, login
from tests.support.web_console import button

OWNER = "ada:acme:owner"
READER = "rob:acme:reader"
PHOTO = AssetFiles({"pier.png": landscape()})
MODEL = AssetFiles(gltf_folder())
HTML = """<!doctype html><html lang="{language}"><meta charset="utf-8"><title>Site</title>
<h1>Site</h1><input id="picker" type="file" aria-label="Any file"><main></main>"""
#: The corners of the model, and the width of its texture.
LOAD_MODEL = """async (ref) => {
  const [{ geometry, material }] = (await loadModel(assets, ref)).children;
  return [geometry.attributes.position.count, material.map.image.width];
}"""
#: Holds back all hashing until the test calls `finishHashing`.
HOLD_HASHING = """() => {
  const digest = crypto.subtle.digest.bind(crypto.subtle);
  const released = new Promise((resolve) => { window.finishHashing = resolve; });
  crypto.subtle.digest = (...values) => released.then(() => digest(...values));
}"""
Visit = Callable[..., Page]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    expect.set_options(timeout=TIMEOUT)
    with ServerThread(tmp_path_factory.mktemp("guide") / "data", authenticate=login) as serving:
        yield serving


@pytest.fixture(scope="module")
def script() -> str:
    command = ["node", "test/browser/bundle-page.js", "files-page.js", "files.md"]
    return subprocess.run(command, cwd=ROOT / "client-js", check=True, capture_output=True, encoding="utf-8").stdout


@pytest.fixture
def assets(server: ServerThread) -> ProjectAssets:
    created = ProjectAssets(server.http, Caller(server, OWNER).create("acme", contract=SITE, meta={"tag": 1}), OWNER)
    created.set_layer("l1", None)
    return created


@pytest.fixture
def visit(server: ServerThread, assets: ProjectAssets, script: str, open_window: Open) -> Visit:
    def show(token: str = OWNER, language: str = "en") -> Page:
        page = open_window(f"{server.url}/healthz")
        page.set_content(HTML.format(language=language))
        page.add_script_tag(content=script, type="module")
        page.wait_for_function("() => window.showPage")
        page.evaluate("([project, token]) => showPage(project, token)", [assets.project, token])
        return page

    return show


def sample(kind: str) -> str:
    return str(re.findall(rf"^```{kind}\n(.*?)^```$", (ROOT / "docs/files.md").read_text("utf-8"), re.M | re.S)[0])


@pytest.mark.slow
def test_the_contract_and_the_commands_of_the_guide_work(
    server: ServerThread, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert json.loads(sample("json")) == SITE
    Caller(server, "root").create("default", name="Site", contract=SITE)
    hall = AssetFiles({"hall.gltf": b"{}", "wall.png": landscape()})
    write_files(tmp_path / "hall", hall.files)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SHARELITE_URL", server.url)
    monkeypatch.setenv("SHARELITE_TOKEN", "root")
    added, listed, _ = (output_of(*shlex.split(line, comments=True)[1:]) for line in sample("sh").splitlines())
    assert hall.ref in added and hall.id in listed


def test_three_loads_a_dropped_folder_before_and_after_its_upload(visit: Visit, tmp_path: Path) -> None:  # G15, J20
    ada = visit()
    rob = visit(READER, "zh")
    ada.route("**/assets/*/0", lambda route: route.abort())
    drop(ada.locator("h1"), write_files(tmp_path, MODEL.files))
    expect(ada.get_by_role("group", name="Model")).to_contain_text("3 files · Waiting for upload")
    assert ada.evaluate(LOAD_MODEL, MODEL.ref) == [3, 8]
    field = rob.get_by_role("group", name="Model")
    expect(field).to_contain_text("正在传输")

    ada.unroute("**/assets/*/0")
    assert rob.evaluate(LOAD_MODEL, MODEL.ref) == [3, 8]
    expect(field).to_contain_text("3 个文件 · 已上传")
    expect(field.get_by_role("button")).to_have_count(0)


def test_a_plain_page_follows_the_photo(visit: Visit, assets: ProjectAssets) -> None:
    page = visit()
    page.evaluate("() => showPhoto(store, assets, (window.image = new Image()))")

    page.evaluate("(ref) => store.set('layer/l1/photo', ref)", assets.add(PHOTO).ref)

    page.wait_for_function("() => image.naturalWidth === 8")


def test_a_pdf_shows_in_a_frame_and_cannot_be_a_page(
    server: ServerThread, assets: ProjectAssets, open_window: Open
) -> None:  # J22
    url = assets.url(assets.add({"plan.PDF": b"<!doctype html><script>parent.attacked = true</script>"})) + "plan.PDF"
    page = open_window(f"{server.url}/healthz")
    page.set_content(f'<iframe src="{url}"></iframe>')
    headers = assets.http.get(url).headers
    assert (headers["content-type"], headers.get("content-disposition")) == ("application/pdf", None)
    assert "sandbox" not in headers["content-security-policy"] and page.evaluate("window.attacked") is None


def test_a_chosen_photo_is_shown_and_becomes_a_panorama(visit: Visit, tmp_path: Path) -> None:  # G15
    page = visit()
    page.get_by_label("Any file").set_input_files(write_files(tmp_path, PHOTO.files) / "pier.png")
    field = page.get_by_role("group", name="Photo")
    expect(field).to_contain_text(f"pier.png{len(landscape())} B · Uploaded")
    for image in (page.get_by_alt_text("The site"), field.locator("img")):
        expect(image).to_have_js_property("naturalWidth", 8)
    assert page.evaluate("async (ref) => (await loadPanorama(assets, ref)).image.width", PHOTO.ref) == 8
    assert serious_violations(page, "file field") == []
    button(field, "Clear").click()
    expect(button(field, "Choose file")).to_be_focused()
    assert page.evaluate("store.get('layer/l1')") == {"id": "l1"}


def test_the_pattern_refuses_other_types_and_selects_the_main_file(visit: Visit, tmp_path: Path) -> None:  # G14
    page = visit()
    field = page.get_by_role("group", name="Model")
    folder = write_files(tmp_path, {**MODEL.files, "._site.glb": b"", "site.glb": b"glTF"})
    drop(field, folder / "model/hall.bin")
    expect(field.get_by_role("alert")).to_have_text(
        "“hall.bin” does not fit here. Choose a file that ends in .glb or .gltf."
    )
    drop(field, folder / "textures")
    expect(field.get_by_role("alert")).to_contain_text("red brick.png")
    assert page.evaluate("async () => [assets.uploads, (await assets.list()).assets]") == [[], []]

    choose(button(field, "Choose folder"), folder)
    expect(field.get_by_label("Main file")).to_have_value("site.glb")
    field.get_by_label("Main file").select_option("model/hall #1.gltf")
    assert page.evaluate(LOAD_MODEL, page.evaluate("store.get('layer/l1/model')")) == [3, 8]


def test_a_cancelled_draft_leaves_no_file_and_a_saved_one_does(visit: Visit, tmp_path: Path) -> None:  # G16
    page = visit()
    field = page.get_by_role("group", name="Photo")
    folder = write_files(tmp_path, {**PHOTO.files, "other.png": landscape(4, 4)})
    page.evaluate(HOLD_HASHING)
    button(page, "Edit").click()
    choose(button(field, "Choose file"), folder / "other.png")
    expect(field).to_contain_text("Reading…")
    assert not field.evaluate("(it) => it.querySelector('input').checkValidity()")
    button(page, "Discard").click()
    page.evaluate("finishHashing()")

    for ending, expected in (("Discard", None), ("OK", PHOTO.ref)):
        button(page, "Edit").click()
        choose(button(field, "Choose file"), folder / "pier.png")
        expect(field).to_contain_text("Uploaded")
        button(page, ending).click()
        assert page.evaluate("store.get('layer/l1/photo')") == expected
    assert page.evaluate("async () => (await assets.list()).assets.map(({ id }) => id)") == [PHOTO.id]


def test_a_rejected_upload_shows_its_reason_and_can_be_retried(
    server: ServerThread, visit: Visit, tmp_path: Path
) -> None:  # G15
    page = visit()
    field = page.get_by_role("group", name="Photo")
    operator = Caller(server, "root")
    used = operator.do("GET", "workspaces/acme")["usage"]["bytes"]
    operator.do("PATCH", "workspaces/acme", {"quotas": {"bytes": used + 2**20}})
    choose(button(field, "Choose file"), write_files(tmp_path, {"large.png": bytes(2**21)}) / "large.png")
    expect(field).to_contain_text("2.0 MB · Not uploaded")
    expect(field.get_by_role("alert")).to_contain_text("quota")
    operator.do("PATCH", "workspaces/acme", {"quotas": {"bytes": 2**30}})
    button(field, "Try again").click()
    expect(field).to_contain_text("2.0 MB · Uploaded")


def test_a_canvas_becomes_the_thumbnail_and_other_metadata_stay(server: ServerThread, visit: Visit) -> None:  # G17
    page = visit()
    project = page.evaluate("setThumbnail(projects, store.project, assets, document.createElement('canvas'))")
    assert project["meta"]["tag"] == 1
    listed = page.evaluate("async () => (await projects.list({ sort: '-created' })).projects[0].thumbnail")
    assert listed.startswith(f"{server.url}/v1/assets/{project['id']}/")
    assert server.http.get(listed).headers["content-type"] == "image/png"
    cleared = page.evaluate("projects.setThumbnail(store.project, null)")
    assert cleared["meta"] == {"tag": 1} and "thumbnail" not in cleared
