"""Two windows on one project, with each engine: an edit in one shows in the other, down to the vertex buffers."""

from __future__ import annotations

from playwright.sync_api import Page, expect

from tests.browser.conftest import TIMEOUT, Open
from tests.support.scene_editor import Scene
from tests.support.server_process import RunningServer

#: The contract's default for icons without a size; all cities have one.
DEFAULT_SIZE = 10


def test_a_slider_changes_the_scene_in_both_windows(windows: tuple[Scene, Scene]) -> None:
    ada, bob = windows
    city = ada.city(0)
    ada.select(f"city:{city}")
    size = 40 if ada.drawn(city)["size"] != 40 else 44
    uploads = bob.evaluate("() => window.__scene.uploads")
    ada.slide("icon.size", size)
    ada.shows(city, "size", size)
    bob.shows(city, "size", size)
    after = bob.evaluate("() => window.__scene.uploads")
    assert after["whole"] == uploads["whole"] and after["points"] > uploads["points"], "only that point goes to the GPU"


def test_two_people_have_two_colours(windows: tuple[Scene, Scene]) -> None:
    faces = "[...document.querySelectorAll('.face')].map((face) => face.style.background)"
    for window in windows:
        window.wait(f"() => {{ const all = {faces}; return all.length === 2 && all[0] !== all[1]; }}")


def test_place_labels_do_not_overlap_cursor_labels(windows: tuple[Scene, Scene]) -> None:
    ada, bob = windows
    for window in windows:
        window.select(f"city:{ada.city(0)}")
    bob.page.mouse.move(5, 5)  # Over the map, the user's cursor would show the name instead.
    apart = "(a, b) => a.x >= b.x + b.width || b.x >= a.x + a.width || a.y >= b.y + b.height || b.y >= a.y + a.height"
    every = "people.length === 1 && places.length > 5 && places.every((place) => apart(place, people[0]))"
    ada.wait(f"() => {{ const apart = {apart}, {{ places, people }} = window.__scene.names(); return {every}; }}")


def test_a_changed_colour_is_drawn_in_the_other_window(windows: tuple[Scene, Scene]) -> None:
    ada, bob = windows
    city = ada.city(1)
    ada.select(f"city:{city}")
    bob.select(f"city:{city}")
    ada.slide("icon.size", 60)
    for color, rgb in (("#ff0000", [255, 0, 0]), ("#00ff00", [0, 255, 0])):
        ada.find("color:icon.color").fill(color)
        bob.shows(city, "color", color)
        assert [abs(a - b) <= 12 for a, b in zip(bob.pixel(city), rgb, strict=True)] == [True] * 3


def test_two_people_move_two_points_of_one_route(windows: tuple[Scene, Scene]) -> None:
    ada, bob = windows
    for window in windows:
        window.select("route:tokaido")
    names = [point.get_attribute("data-testid") or "" for point in ada.find("points").locator("button").all()]
    mine, yours = (f"route/tokaido/points/{name.removeprefix('point:')}" for name in (names[1], names[3]))
    before = {path: ada.point(path) for path in (mine, yours)}
    hands = [(ada, mine), (bob, yours)]
    for window, path in hands:
        at = window.point(path)
        window.page.mouse.move(at["x"], at["y"])
        window.page.mouse.down()
    for step in range(1, 9):
        for window, path in hands:
            window.page.mouse.move(before[path]["x"] + 5 * step, before[path]["y"] - 4 * step)
    for window, _ in hands:
        window.page.mouse.up()
    for window, path in hands:
        window.wait_until_saved()
        there = window.point(path)
        assert abs(there["lat"] - before[path]["lat"]) > 0.01
        for other in windows:
            other.wait_for_point(path, there["lon"], there["lat"])


def test_cancelling_a_draft_undoes_it_and_saving_it_makes_one_commit(windows: tuple[Scene, Scene]) -> None:
    ada, bob = windows
    city = ada.city(2)
    ada.select(f"city:{city}")
    before = ada.drawn(city)
    version = ada.version
    for end in ("cancel", "save"):
        ada.find("edit").click()
        for size in (21, 22, 23):
            ada.slide("icon.size", size)
        ada.find("color:icon.color").fill("#abcdef")
        ada.shows(city, "size", 23)
        assert bob.drawn(city) == before and ada.version == version
        ada.find(end).click()
        ada.wait_until_saved()
        if end == "cancel":
            ada.shows(city, "size", before["size"])
            assert ada.drawn(city) == before
    bob.shows(city, "size", 23)
    bob.shows(city, "color", "#abcdef")
    assert bob.version == ada.version == version + 1
    ada.find("reset:icon.size").click()
    ada.find("reset:icon.color").click()
    bob.shows(city, "size", DEFAULT_SIZE)
    bob.shows(city, "color", before["color"])


#: Records every size at which a window draws an icon, without repetitions.
SIZES = """([id]) => {
  window.sizes = [];
  const sample = () => {
    const { size } = window.__scene.drawn(id);
    if (window.sizes.at(-1) !== size) window.sizes.push(size);
    requestAnimationFrame(sample);
  };
  sample();
}"""


def test_a_shared_draft_is_shown_to_the_other_user_before_it_is_saved(windows: tuple[Scene, Scene]) -> None:
    ada, bob = windows
    city = ada.city(4)
    ada.select(f"city:{city}")
    before = ada.drawn(city)["size"]
    version = ada.version
    for end, change in (("cancel", 5), ("save", 7)):
        ada.find("edit").click()
        ada.slide("icon.size", before + change)
        ada.find("live").check()
        bob.shows(city, "size", before + change)
        ada.find("live").uncheck()
        bob.shows(city, "size", before)
        ada.find("live").check()
        ada.slide("icon.size", before + change + 1)
        bob.shows(city, "size", before + change + 1)
        assert (ada.version, bob.version) == (version, version), "nothing is stored"
        bob.evaluate(SIZES, city)
        ada.find(end).click()
        ada.find("live").uncheck()
        if end == "cancel":
            bob.shows(city, "size", before)
    bob.wait_for_version(version + 1)
    bob.wait_until_saved()
    bob.evaluate("() => new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))")
    assert bob.evaluate("() => window.sizes") == [before + 8], "a preview becomes the commit without a jump"
    assert bob.version == version + 1


def test_a_shared_draft_disappears_when_its_window_closes(
    windows: tuple[Scene, Scene], demo: RunningServer, open_window: Open
) -> None:
    _, bob = windows
    dora = Scene(open_window(f"{demo.url}/demo/?user=Dora"))
    city = dora.city(5)
    dora.select(f"city:{city}")
    before = dora.drawn(city)["size"]
    dora.find("edit").click()
    dora.find("live").check()
    dora.slide("icon.size", before + 3)
    bob.shows(city, "size", before + 3)
    dora.page.close()
    bob.shows(city, "size", before)


def users_at(page: Page, field: str, *names: str) -> None:
    """The other users at a field, as the page shows them."""
    marks = page.get_by_test_id(f"field:{field}").get_by_test_id("here")
    expect(marks).to_have_count(len(names))
    for at, name in enumerate(names):
        expect(marks.nth(at)).to_have_attribute("data-name", name)


def test_a_field_shows_which_user_edits_it_in_a_separate_panel_window(
    windows: tuple[Scene, Scene],
) -> None:
    expect.set_options(timeout=TIMEOUT)
    ada, bob = windows
    city = ada.city(6)
    for window in windows:
        window.select(f"city:{city}")
    with ada.page.expect_popup() as opened:
        ada.find("own-window").click()
    panel = opened.value
    panel.set_default_timeout(TIMEOUT)
    panel.get_by_test_id("slider:icon.size").focus()
    users_at(bob.page, "icon.size", "Ada")
    users_at(ada.page, "icon.size")
    bob.find("slider:icon.rotation").focus()
    for page in (panel, ada.page):
        users_at(page, "icon.rotation", "Bob")
    expect(bob.page.locator(".face")).to_have_count(2)
    panel.get_by_test_id("slider:icon.rotation").focus()
    users_at(bob.page, "icon.size")
    users_at(bob.page, "icon.rotation", "Ada")
    panel.close()
    users_at(bob.page, "icon.rotation")
    expect(bob.page.locator(".face")).to_have_count(2)


def test_each_window_shows_the_other_users_and_their_cursors(
    windows: tuple[Scene, Scene], demo: RunningServer, open_window: Open
) -> None:
    ada, _ = windows
    city = ada.city(3)
    cleo = Scene(open_window(f"{demo.url}/demo/?user=Cleo"))
    cleo.page.mouse.move(500, 400)
    cleo.select(f"city:{city}")
    ada.wait("([city]) => window.__scene.others().some((o) => o.name === 'Cleo' && o.selected?.endsWith(city))", city)
    cleo.page.close()
    ada.wait("() => window.__scene.others().every((o) => o.name !== 'Cleo')")


#: Records the camera position of each frame.
RECORD_CAMERA = """() => {
  window.way = [];
  const sample = () => {
    const { lon } = window.__scene.camera();
    if (window.way.at(-1) !== lon) window.way.push(lon);
    requestAnimationFrame(sample);
  };
  sample();
}"""


def test_reduced_motion_disables_camera_animation(windows: tuple[Scene, Scene]) -> None:
    ada, _ = windows
    ada.select(f"city:{ada.city(7)}")
    ada.evaluate(RECORD_CAMERA)
    ada.select(f"city:{ada.city(8)}")
    ada.evaluate("() => new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))")
    assert len(ada.evaluate("() => window.way")) == 2, "no flight over the map"
