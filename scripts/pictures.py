"""Regenerates the pictures of the demo and the console: `.venv/bin/python -m scripts.pictures [NAME ...]`.

Starts the demo on a new project, acts as two users in a headless browser, takes screenshots, and compresses them with
`pngquant` and `img2webp` (Debian, Ubuntu: apt install pngquant webp). Look at each picture before you commit it.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
import tempfile
from base64 import b64encode
from collections.abc import Callable
from functools import partial
from pathlib import Path

import httpx
from playwright.sync_api import Browser, FloatRect, Locator, Page, ViewportSize, sync_playwright

from scripts.browser import FLAGS, find
from tests.support.demo_server import DemoServer
from tests.support.project_assets import AssetFiles, ProjectAssets
from tests.support.sample_files import SITE, landscape
from tests.support.server_process import ROOT
from tests.support.site_editor import SiteWindow
from tests.support.web_console import button, follow, run_sql

PICTURES = ROOT / "demo/pictures"
ANIMATION = "together"
THUMBNAILS = "thumbnails"
POUR = "annotation/pour"
COLORS = 256
WIDE = ViewportSize(width=1360, height=820)
LOW = ViewportSize(width=1100, height=640)
PHONE = ViewportSize(width=375, height=720)
TIMEOUT = 60_000


class Stage:
    """The demo and its windows. Each picture starts with new windows."""

    def __init__(self, browser: Browser, url: str) -> None:
        self.browser = browser
        self.url = url

    def enter(self, name: str, size: ViewportSize = WIDE, *, theme: str = "dark", lang: str = "en") -> SiteWindow:
        """A user's window on the building site."""
        return SiteWindow(self.open(f"project=name:Riverside&user={name}&lang={lang}", size, theme))

    def open(self, query: str, size: ViewportSize, theme: str = "dark") -> Page:
        context = self.browser.new_context(viewport=size, reduced_motion="reduce")
        context.set_default_timeout(TIMEOUT)
        context.add_init_script(f"localStorage.setItem('sharelite demo theme', '{theme}')")
        page = context.new_page()
        page.goto(f"{self.url}/demo/?{query}")
        return page

    def sheet(self, images: list[bytes], height: int) -> Page:
        """A page with screenshots side by side."""
        tags = "".join(
            f'<img height={height} src="data:image/png;base64,{b64encode(each).decode()}">' for each in images
        )
        page = self.browser.new_page()
        page.set_content(
            f'<body style="margin: 0; display: flex; gap: 10px; width: max-content; background: #888">{tags}'
        )
        page.set_viewport_size({"width": page.evaluate("document.body.offsetWidth"), "height": height})
        return page

    def leave(self) -> None:
        for context in self.browser.contexts:
            context.close()


def select(window: SiteWindow, path: str) -> None:
    window.page.locator(f'[data-row="{path}"]').click()
    window.wait_until_still()


def slider(page: Page, path: str) -> Locator:
    return page.locator(f'[data-path="{path}"]').get_by_role("slider")


def sites(stage: Stage) -> Page:
    page = stage.open("lang=en", ViewportSize(width=1100, height=480))
    page.wait_for_function("() => document.images.length > 1 && [...document.images].every((each) => each.complete)")
    return page


def site(stage: Stage, lang: str = "en", theme: str = "dark") -> Page:
    """Ada has changed an annotation in a draft, while Mira has selected the crane."""
    ada = stage.enter("Ada", lang=lang, theme=theme)
    mira = stage.enter("Mira", LOW)
    select(mira, "layer/offices")
    mira.page.mouse.move(*mira.probe("onPage", -8, -22, 0))
    select(ada, POUR)
    slider(ada.page, f"{POUR}/icon/size").fill("22")
    ada.page.locator(f'[data-path="{POUR}/icon/shape"] select').select_option(index=4)
    ada.page.locator(f'[data-path="{POUR}/position"]').evaluate("(row) => row.scrollIntoView()")
    ada.wait_until_still()
    return ada.page


def views(stage: Stage) -> Page:
    """Two views, and the panel in its own window, in the middle of a draft."""
    ada = stage.enter("Ada", theme="light")
    select(ada, POUR)
    with ada.page.expect_popup() as opened:
        button(ada.page, "Open in its own window").click()
    panel = opened.value
    panel.set_viewport_size({"width": 360, "height": WIDE["height"]})
    button(ada.page, "Plan view").click()
    slider(panel, f"{POUR}/icon/size").fill("40")
    ada.wait("() => __site.annotation('pour', 1)?.icon.size === 40")
    ada.wait_until_still()
    return stage.sheet([ada.page.screenshot(), panel.screenshot()], 680)


def past(stage: Stage) -> Page:
    ada = stage.enter("Ada")
    button(ada.page, "Versions").click()
    ada.find("versions").get_by_role("button", name="2026-10-30").click()
    ada.find("past").wait_for()
    ada.find("versions").get_by_text("Status").first.wait_for()
    ada.wait_until_still()
    return ada.page


def phones(stage: Stage) -> Page:
    """The view, the panel and the report on a phone, in Chinese."""
    ada = stage.enter("Ada", PHONE, theme="light", lang="zh")
    images = [ada.page.screenshot()]
    ada.page.locator(f'.marker [data-path="{POUR}"]').first.click()
    button(ada.page, "属性").click()
    ada.wait_until_still()
    images.append(ada.page.screenshot())
    button(ada.page, "更多").click()
    ada.page.get_by_text("报表", exact=True).filter(visible=True).click()
    ada.page.get_by_role("dialog").get_by_role("table").first.wait_for()
    return stage.sheet([*images, ada.page.screenshot()], PHONE["height"])


def save_thumbnails(stage: Stage) -> None:
    """The pictures that the demo's projects have until they are edited. `make install` then packs them."""
    for name in ("Riverside", "Taller"):
        page = SiteWindow(stage.open(f"project=name:{name}", WIDE, "light")).page
        image = page.evaluate("async () => [...await (await __site.thumbnail()).bytes()]")
        (ROOT / f"demo/data/files/{name.lower()}.jpg").write_bytes(bytes(image))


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


SCREENSHOTS: dict[str, Callable[[Stage], Page]] = {
    "sites": sites,
    "site": site,
    "site.zh": partial(site, lang="zh", theme="light"),
    "views": views,
    "past": past,
    "phones": phones,
    "console": console,
    "console-history": console_history,
    "console-files": console_files,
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
    ada = stage.enter("Ada", LOW)
    mira = stage.enter("Mira", LOW, theme="light", lang="zh")
    frames: list[str] = []

    def add_frame(milliseconds: int) -> None:
        for window in (ada, mira):
            window.wait_until_still()
        view = ada.find("viewport").bounding_box()
        assert view
        clip = FloatRect(x=view["x"], y=view["y"], width=LOW["width"] - view["x"], height=view["height"])
        page = stage.sheet([window.page.screenshot(clip=clip) for window in (ada, mira)], 360)
        page.screenshot(path=(path := folder / f"{len(frames)}.png"))
        page.close()
        frames.extend(["-d", str(milliseconds), str(path)])

    def edit(window: SiteWindow, path: str, value: object, milliseconds: int) -> None:
        window.page.evaluate("([path, value]) => __site.store().set(path, value).confirmed", [path, value])
        for each in (ada, mira):
            each.wait_for_version(window.version)
        add_frame(milliseconds)

    select(ada, "layer/crane")
    select(mira, "site")
    add_frame(700)
    for degrees in (-55, -80, -105, -130):
        edit(ada, "layer/crane/rotation/z", degrees, 350)
    edit(mira, "site/colorBy", "status", 1200)
    for degrees in (190, 230):
        edit(mira, "site/sun/azimuth", degrees, 600)
    output = str(PICTURES / f"{ANIMATION}.webp")
    subprocess.run(["img2webp", "-min_size", "-lossy", "-q", "88", *frames, "-o", output], check=True)


def main() -> None:
    known = [THUMBNAILS, *SCREENSHOTS, ANIMATION]
    names = sys.argv[1:] or known
    unknown = [name for name in names if name not in known]
    if unknown:
        sys.exit(f"no picture {unknown[0]}; there are {', '.join(known)}")
    browser = find()
    if not (shutil.which("pngquant") and shutil.which("img2webp") and browser):
        sys.exit("needs pngquant, img2webp (Debian: apt install pngquant webp) and a browser (scripts/browser.py)")
    with tempfile.TemporaryDirectory() as folder, DemoServer(Path(folder) / "data") as server:
        with sync_playwright() as playwright:
            stage = Stage(playwright.chromium.launch(executable_path=browser, args=list(FLAGS)), server.url)
            for name in names:
                if name == ANIMATION:
                    animate(stage, Path(folder))
                elif name == THUMBNAILS:
                    save_thumbnails(stage)
                else:
                    pictures = ROOT / "docs/pictures" if name.startswith("console") else PICTURES
                    save_screenshot(SCREENSHOTS[name](stage), pictures / f"{name}.png")
                stage.leave()


if __name__ == "__main__":
    main()
