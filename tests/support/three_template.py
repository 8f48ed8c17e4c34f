"""What users do in the template `three` of create-sharelite."""

from __future__ import annotations

from pathlib import Path

from playwright.sync_api import Locator, Page, expect

from tests.support.sample_files import choose, gltf_folder, write_files
from tests.support.waiting import wait_for


def button(page: Page, name: str) -> Locator:
    return page.get_by_role("button", name=name, exact=True)


def log_in(page: Page, user: str) -> Page:
    button(page, "Log in").click()
    page.get_by_role("link", name=user).click()
    return page


def create_project(page: Page, title: str) -> None:
    page.get_by_label("Title of a new project").fill(title)
    button(page, "Create").click()
    expect(page.get_by_role("heading", name=title)).to_be_visible()


def select(page: Page, name: str) -> None:
    page.get_by_role("navigation").get_by_role("button", name=name, exact=True).click()


def position_x(page: Page) -> Locator:
    return page.locator("[data-path$='/position']").get_by_role("spinbutton").first


def picture(page: Page) -> bytes:
    """The middle of the 3D view, without the buttons and the inspector."""
    box = page.locator("canvas").bounding_box()
    assert box
    return page.screenshot(clip={**box, "y": box["y"] + 80, "height": box["height"] - 160})


def begin_drag(page: Page) -> None:
    """Press the centre of the gizmo, and move it to the right. The origin of the object must be its centre."""
    button(page, "Zoom to the selection").click()
    page.evaluate("new Promise(requestAnimationFrame)")
    box = page.locator("canvas").bounding_box()
    assert box
    x = box["x"] + box["width"] / 2
    y = box["y"] + box["height"] / 2
    page.mouse.move(x, y)
    page.mouse.down()
    page.mouse.move(x + 90, y, steps=3)


def create_link(page: Page) -> str:
    button(page, "Share").click()
    button(page, "Create link").click()
    link = page.get_by_label("New link", exact=True).input_value()
    page.keyboard.press("Escape")
    return link


def expire_token(page: Page) -> None:
    page.evaluate(r"""() => {
      const key = Object.keys(sessionStorage).find((name) => name.startsWith('oidc.user'));
      sessionStorage[key] = sessionStorage[key].replace(/"exp":\d+/, '"exp":1');
    }""")


def drag_and_undo(ada: Page, ben: Page) -> None:
    """A colleague sees a drag before it is saved. It is one commit and one undo step, and Escape cancels it."""
    for page in (ada, ben):
        select(page, "House")
    expect(ben.get_by_role("img", name="Ada Lovelace")).to_be_visible()
    before = picture(ben)
    begin_drag(ada)
    expect(position_x(ben)).not_to_have_value("2.4")
    wait_for(lambda: picture(ben) != before)
    expect(ben.get_by_role("button", name="Online · v2")).to_be_visible()
    ada.mouse.up()
    expect(ben.get_by_role("button", name="Online · v3")).to_be_visible()
    button(ada, "Undo").click()
    expect(position_x(ben)).to_have_value("2.4")
    expect(button(ada, "Undo")).to_be_disabled()

    begin_drag(ada)
    expect(position_x(ben)).not_to_have_value("2.4")
    ada.keyboard.press("Escape")
    ada.mouse.up()
    expect(position_x(ben)).to_have_value("2.4")
    expect(ben.get_by_role("button", name="Online · v4")).to_be_visible()


def cancel_and_confirm(ada: Page, ben: Page) -> None:
    """Renames the selected house to Cabin. A drag belongs to the unsaved edits of its object."""
    name = ada.get_by_role("textbox", name="Name", exact=True)
    name.fill("Shed")
    begin_drag(ada)
    ada.mouse.up()
    expect(position_x(ada)).not_to_have_value("2.4")
    button(ada, "Cancel").click()
    expect(name).to_have_value("House")
    expect(position_x(ada)).to_have_value("2.4")
    name.fill("Cabin")
    button(ada, "OK").click()
    select(ben, "Cabin")
    expect(ben.get_by_role("button", name="Online · v5")).to_be_visible()


def upload(ada: Page, ben: Page, folder: Path) -> None:
    """A folder without a model is refused. One with a model reaches the other user, with its texture."""
    add_folder = button(ada, "Upload a folder with a glTF file")
    choose(add_folder, write_files(folder / "notes", {"notes.txt": b"no model"}))
    expect(ada.get_by_role("alert")).to_contain_text("Choose a .glb or .gltf file")
    button(ada, "Close").click()
    select(ben, "Ground")
    before = picture(ben)
    with ben.expect_response("**/red%20brick.png") as texture:
        choose(add_folder, write_files(folder / "hall", gltf_folder()))
    assert texture.value.ok
    wait_for(lambda: picture(ben) != before)
    for page in (ada, ben):
        expect(page.get_by_role("alert")).to_have_count(0)
