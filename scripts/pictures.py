"""Regenerates the pictures of the demo and the console: `.venv/bin/python -m scripts.pictures [NAME ...]`.

Starts the demo on a new project, acts as two users in a headless browser, takes screenshots, and compresses them with
`pngquant` and `img2webp` (Debian, Ubuntu: apt install pngquant webp). Look at each picture before you commit it.
"""

from __future__ import annotations

import base64
import shutil
import subprocess
import sys
import tempfile
from base64 import b64encode
from collections.abc import Callable
from pathlib import Path

import httpx
from playwright.sync_api import Browser, Page, ViewportSize, sync_playwright

from scripts.browser import FLAGS, find
from tests.support.project_assets import AssetFiles, ProjectAssets
from tests.support.sample_files import SITE, landscape
from tests.support.scene_editor import Scene
from tests.support.server_process import ROOT, RunningServer
from tests.support.web_console import button, follow, run_sql

PICTURES = ROOT / "demo/pictures"
ANIMATION = "together"
COLORS = 128
WIDE = ViewportSize(width=1360, height=820)
LOW = ViewportSize(width=1100, height=640)
TIMEOUT = 120_000


class Stage:
    """The demo and its windows. Each picture starts with new windows."""

    def __init__(self, browser: Browser, url: str) -> None:
        self.browser = browser
        self.url = url

    def enter(self, name: str, size: ViewportSize = WIDE, *, theme: str = "dark", lang: str = "en") -> Scene:
        context = self.browser.new_context(viewport=size, reduced_motion="reduce")
        context.set_default_timeout(TIMEOUT)
        context.add_init_script(f"localStorage.setItem('sharelite-demo-theme', '{theme}')")
        page = context.new_page()
        page.goto(f"{self.url}/demo/?user={name}&lang={lang}")
        return Scene(page)

    def leave(self) -> None:
        for context in self.browser.contexts:
            context.close()


def city(scene: Scene, name: str) -> str:
    """Select a city with the search. Returns its id."""
    scene.find("search").fill(name)
    found = scene.find("cities").locator("button", has_text=name).first
    found.click()
    test_id = found.get_attribute("data-testid")
    assert test_id
    scene.find("search").fill("")
    scene.wait("() => window.__scene.still")
    return test_id.removeprefix("city:")


def globe(stage: Stage) -> Page:
    ada = stage.enter("Ada")
    mira = stage.enter("Mira")
    mira.page.mouse.move(760, 470)
    ada.wait("() => window.__scene.others().some((other) => other.at)")
    return ada.page


def session(stage: Stage) -> Page:
    ada = stage.enter("Ada")
    mira = stage.enter("Mira")
    for scene in (ada, mira):
        city(scene, "Istanbul")
    ada.find("edit").click()
    ada.find("select:icon.shape").select_option("pin")
    ada.slide("icon.size", 34)
    ada.find("color:icon.color").fill("#f4d35e")
    mira.find("slider:icon.rotation").focus()
    ada.find("field:icon.rotation").get_by_test_id("here").wait_for()
    ada.page.mouse.move(640, 560)
    return ada.page


def several(stage: Stage) -> Page:
    ada = stage.enter("Ada", theme="light", lang="zh")
    keyboard = ada.page.keyboard
    mouse = ada.page.mouse
    keyboard.down("Shift")
    mouse.move(440, 460)
    mouse.down()
    mouse.move(600, 550, steps=4)
    mouse.up()
    keyboard.up("Shift")
    mouse.move(640, 790)
    return ada.page


def past(stage: Stage) -> Page:
    ada = stage.enter("Ada", theme="light")
    city(ada, "Istanbul")
    ada.slide("icon.size", 44)
    ada.find("color:icon.color").fill("#2f6fdf")
    ada.wait_until_saved()
    ada.page.keyboard.press("Control+h")
    ada.find("version-name").fill("Before the review")
    ada.page.keyboard.press("Enter")
    named = ada.find("versions").get_by_role("button", name="Before the review")
    named.wait_for()
    ada.slide("icon.size", 12)
    ada.wait_until_saved()
    named.click()
    ada.find("changes").locator("li").first.wait_for()
    ada.page.mouse.move(640, 700)
    return ada.page


def day(stage: Stage) -> Page:
    ada = stage.enter("Ada", LOW, theme="light")
    ada.select("route:silk")
    return ada.page


def panel(stage: Stage) -> Page:
    ada = stage.enter("Ada", LOW)
    city(ada, "Istanbul")
    return panel_of(ada)


def panel_of(scene: Scene) -> Page:
    with scene.page.expect_popup() as opened:
        scene.find("own-window").click()
    opened.value.set_viewport_size({"width": 380, "height": 640})
    opened.value.get_by_test_id("form").wait_for()
    return opened.value


def console(stage: Stage) -> Page:
    """The elements of the building in the console."""
    page = stage.browser.new_context(viewport=LOW).new_page()
    page.set_default_timeout(TIMEOUT)
    page.goto(stage.url)
    follow(page, "Riverside offices", "Elements")
    page.locator("[aria-readonly=false]").first.wait_for()
    page.locator("[data-column=storey] [title]").first.wait_for()
    page.locator(".avatar").first.wait_for()
    return page


def console_history(stage: Stage) -> Page:
    """The history in the console after two edits, in the dark theme."""
    page = console(stage)
    button(page, "Dark theme").click()
    for statement in (
        """UPDATE annotation SET "icon.size" = 40 WHERE id = 'muster'""",
        "UPDATE element SET status = 'built', cost = cost + 400 "
        "WHERE id IN (SELECT id FROM element WHERE status = 'started' LIMIT 3)",
    ):
        run_sql(page, statement)
        page.locator(".result").wait_for()
        follow(page, "History")
    page.locator(".change b").first.wait_for()
    page.locator(".summary").get_by_text("Assembly point").wait_for()
    return page


def console_files(stage: Stage) -> Page:
    """The files of a project in the console. One is still on its way."""
    with httpx.Client(base_url=stage.url) as http:
        created = http.post("/v1/workspaces/default/projects", json={"title": "Harbour survey", "contract": SITE})
        assets = ProjectAssets(http, created.json()["id"])
        scan = AssetFiles({"pier.copc.laz": bytes(11 << 20)})
        assets.missing(scan)
        assets.put_piece(scan, 0)
        assets.add({"crane.glb": bytes(2_400_000)})
        assets.add({"north-panorama.png": landscape(400, 220, (240, 160, 110), (90, 70, 110))})
        assets.add({"hall.gltf": b"{}", **{f"textures/{number}.ktx2": bytes(90_000) for number in range(23)}})
        assets.add({"east-panorama.png": landscape(400, 220, (90, 150, 220), (130, 125, 80))})
        assets.add({"overview.png": landscape(400, 220)})
    page = stage.browser.new_context(viewport=LOW).new_page()
    page.goto(f"{stage.url}/#/projects/{assets.project}/files")
    page.get_by_text("Online").wait_for()
    page.get_by_role("listitem", name="overview.png").wait_for()
    page.wait_for_function("() => [...document.images].every((image) => image.complete)")
    return page


def windows(stage: Stage) -> Page:
    """Three windows of Ada, who has changed an icon in a draft, above two windows of Mira."""
    ada = stage.enter("Ada", LOW)
    mira = stage.enter("Mira", LOW, theme="light", lang="zh")
    for scene in (ada, mira):
        istanbul = city(scene, "Istanbul")
    pages = [ada.page, panel_of(ada), ada.page.context.new_page(), mira.page, panel_of(mira)]
    pages[2].goto(ada.page.url)
    second = Scene(pages[2])
    pages[1].get_by_test_id("edit").click()
    pages[1].get_by_test_id("slider:icon.size").fill("48")
    for scene in (ada, second):
        scene.shows(istanbul, "size", 48)
    mira.find("field:icon.size").get_by_test_id("here").wait_for()
    images = [f'<img height=400 src="data:image/png;base64,{b64encode(page.screenshot()).decode()}">' for page in pages]
    sheet = stage.browser.new_page(viewport={"width": 1648, "height": 824})
    style = "display: flex; flex-wrap: wrap; gap: 8px; justify-content: center; background: #888"
    sheet.set_content(f'<!doctype html><body style="{style}">{"".join(images)}')
    return sheet


SCREENSHOTS: dict[str, Callable[[Stage], Page]] = {
    "globe": globe,
    "session": session,
    "several": several,
    "past": past,
    "day": day,
    "panel": panel,
    "console": console,
    "console-history": console_history,
    "console-files": console_files,
    "windows": windows,
}


def save_screenshot(page: Page, path: Path) -> None:
    page.evaluate("() => new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))")
    page.screenshot(path=path)
    subprocess.run(
        ["pngquant", "--force", "--strip", "--speed", "1", "--output", str(path), str(COLORS), str(path)], check=True
    )
    print(f"{path.relative_to(ROOT)}: {path.stat().st_size:,} bytes")


def animate(stage: Stage, folder: Path) -> None:
    """Two windows side by side, with one frame for each edit. Without a GPU, a video would stutter."""
    size = ViewportSize(width=1100, height=620)
    ada = stage.enter("Ada", size)
    mira = stage.enter("Mira", size, theme="light", lang="zh")
    for scene in (ada, mira):
        city(scene, "Istanbul")
        scene.find("slider:icon.size").evaluate("(slider) => slider.scrollIntoView({ block: 'center' })")
    both = stage.browser.new_page(viewport={"width": 1210, "height": 410})
    edits = [
        *((ada, "slider:icon.size", str(value)) for value in (16, 36, 56, 76, 96)),
        *((mira, "color:icon.color", color) for color in ("#f4d35e", "#2f6fdf")),
        *((mira, "slider:icon.size", str(value)) for value in (70, 44)),
    ]
    frames: list[str] = []
    for number, (editor, field, value) in enumerate(edits):
        editor.find(field).fill(value)
        editor.wait_until_saved()
        html = '<body style="margin: 0; display: flex; gap: 10px; background: #888">'
        for scene in (ada, mira):
            scene.wait_for_version(editor.version)
            image = base64.b64encode(scene.page.screenshot(clip={"x": 280, "y": 60, "width": 820, "height": 560}))
            html += f'<img width="600" height="410" src="data:image/png;base64,{image.decode()}">'
        both.set_content(html)
        both.screenshot(path=folder / f"{number}.png")
        frames += ["-d", "900" if field.startswith("color") else "400", str(folder / f"{number}.png")]
    output = str(PICTURES / f"{ANIMATION}.webp")
    subprocess.run(["img2webp", "-min_size", "-lossy", "-q", "88", *frames, "-o", output], check=True)


def main() -> None:
    known = [*SCREENSHOTS, ANIMATION]
    names = sys.argv[1:] or known
    unknown = [name for name in names if name not in known]
    if unknown:
        sys.exit(f"no picture {unknown[0]}; there are {', '.join(known)}")
    browser = find()
    if not (shutil.which("pngquant") and shutil.which("img2webp") and browser):
        sys.exit("needs pngquant, img2webp (Debian: apt install pngquant webp) and a browser (scripts/browser.py)")
    with tempfile.TemporaryDirectory() as folder, RunningServer(Path(folder) / "data", command="demo") as server:
        with sync_playwright() as playwright:
            stage = Stage(playwright.chromium.launch(executable_path=browser, args=list(FLAGS)), server.url)
            for name in names:
                if name == ANIMATION:
                    animate(stage, Path(folder))
                else:
                    pictures = ROOT / "docs/pictures" if name.startswith("console") else PICTURES
                    save_screenshot(SCREENSHOTS[name](stage), pictures / f"{name}.png")
                stage.leave()


if __name__ == "__main__":
    main()
