"""Two users with three windows each (two views and a detached panel): an edit in one window shows in all six."""

from __future__ import annotations

import copy
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.browser.conftest import ENGINES_OF_MAPS, TIMEOUT, window_opener
from tests.support.scene_editor import Scene
from tests.support.server_process import RunningServer


@dataclass
class Person:
    """A user's windows. The panel follows the selection of the first one."""

    world: Scene
    second: Scene
    panel: Page

    def select(self, city: str) -> None:
        for scene in (self.world, self.second):
            scene.select(f"city:{city}")
        expect(self.panel.get_by_test_id("panel")).to_have_attribute("data-row", f"annotation/{city}")

    def shows(self, city: str, size: float) -> None:
        """Wait until all three windows show the size, the views in their vertex buffers."""
        for scene in (self.world, self.second):
            scene.shows(city, "size", size)
        expect(self.panel.get_by_test_id("slider:icon.size")).to_have_value(str(size))


Pair = tuple[Person, Person]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    """A separate server, because the tests change its contract and kill it."""
    with RunningServer(tmp_path_factory.mktemp("pair") / "data", command="demo") as running:
        yield running


@pytest.fixture(scope="module", params=ENGINES_OF_MAPS)
def pair(request: pytest.FixtureRequest, chromium: Browser, server: RunningServer) -> Iterator[Pair]:
    expect.set_options(timeout=TIMEOUT)
    with window_opener(chromium) as open_one:

        def arrive(name: str) -> Person:
            address = f"{server.url}/demo/?engine={request.param}&user={name}"
            page = open_one(address)
            other = page.context.new_page()
            other.set_default_timeout(TIMEOUT)
            other.goto(address)
            world = Scene(page)
            second = Scene(other)
            world.select(f"city:{world.city(0)}")
            with page.expect_popup() as opened:
                world.find("own-window").click()
            opened.value.set_default_timeout(TIMEOUT)
            return Person(world, second, opened.value)

        yield arrive("Ada"), arrive("Bob")


def all_show(pair: Pair, city: str, size: float) -> None:
    for person in pair:
        person.shows(city, size)


def grab(scene: Scene) -> tuple[float, float, float]:
    """Press the mouse on the handle of the size slider. Returns the track's left edge, width and height."""
    slider = scene.find("slider:icon.size")
    slider.scroll_into_view_if_needed()
    box = slider.bounding_box()
    assert box
    scene.page.mouse.move(box["x"] + box["width"] * 0.3, box["y"] + box["height"] / 2)
    scene.page.mouse.down()
    return box["x"], box["width"], box["y"] + box["height"] / 2


def drag(scene: Scene, track: tuple[float, float, float], share: float) -> float:
    """Move the handle to a fraction of its track. Returns the resulting size."""
    left, width, y = track
    scene.page.mouse.move(left + width * share, y, steps=6)
    return float(scene.find("slider:icon.size").input_value())


def int_if_whole(size: float) -> float:
    return int(size) if size == int(size) else size


def test_a_drag_is_shown_live_in_five_other_windows(pair: Pair) -> None:
    ada, bob = pair
    city = ada.world.city(0)
    for person in pair:
        person.select(city)
    ada.world.find("live").check()
    track = grab(ada.world)
    size = int_if_whole(drag(ada.world, track, 0.6))
    all_show(pair, city, size)
    ada.world.page.mouse.up()
    ada.world.find("live").uncheck()
    ada.world.wait_until_saved()


def test_killing_the_server_during_a_drag_loses_no_edit(pair: Pair, server: RunningServer) -> None:
    ada, bob = pair
    city = ada.world.city(1)
    for person in pair:
        person.select(city)
    ada.world.find("live").check()
    track = grab(ada.world)
    all_show(pair, city, int_if_whole(drag(ada.world, track, 0.4)))
    server.kill()
    size = int_if_whole(drag(ada.world, track, 0.7))
    ada.world.shows(city, "size", size)
    server.start()
    size = int_if_whole(drag(ada.world, track, 0.8))
    ada.world.page.mouse.up()
    ada.world.find("live").uncheck()
    all_show(pair, city, size)
    ada.world.wait_until_saved()


def test_all_windows_of_a_user_have_one_draft(pair: Pair) -> None:  # B11
    ada, bob = pair
    city = ada.world.city(2)
    for person in pair:
        person.select(city)
    before = ada.world.drawn(city)["size"]
    ada.world.find("edit").click()
    ada.world.slide("icon.size", 30)
    ada.shows(city, 30)
    ada.second.slide("icon.size", 31)
    ada.shows(city, 31)
    assert bob.world.drawn(city)["size"] == before
    ada.second.find("save").click()
    all_show(pair, city, 31)
    ada.world.find("edit").wait_for()


def test_saving_conflicting_drafts_asks_which_value_to_keep(pair: Pair) -> None:
    ada, bob = pair
    city = ada.world.city(4)
    for person in pair:
        person.select(city)
        person.world.find("edit").click()
    ada.world.slide("icon.size", 23)
    bob.world.slide("icon.size", 24)
    ada.world.find("save").click()
    ada.second.shows(city, "size", 23)
    bob.world.find("conflict:icon.size").wait_for()
    assert bob.world.drawn(city)["size"] == 24
    bob.world.find("keep-mine:icon.size").click()
    bob.world.find("save").click()
    all_show(pair, city, 24)


def test_drafts_and_undo_can_restore_a_deleted_row(pair: Pair) -> None:
    ada, bob = pair
    city = ada.world.city(5)
    for person in pair:
        person.select(city)
    ada.second.slide("icon.size", 26)
    bob.world.shows(city, "size", 26)
    ada.world.find("edit").click()
    ada.world.slide("icon.size", 27)
    bob.world.find("remove").click()
    ada.world.wait("([id]) => window.__scene.drawn(id) === undefined", city)
    ada.second.wait("([id]) => window.__scene.drawn(id) === undefined", city)
    ada.second.find("undo").click()
    expect(ada.second.find("toast").filter(has_text="removed").first).to_be_visible()
    bob.world.find("undo").click()
    ada.world.shows(city, "size", 27)
    bob.second.shows(city, "size", 26)
    ada.world.select(f"city:{city}")
    ada.world.find("cancel").click()
    ada.world.shows(city, "size", 26)


def load_again(page: Page) -> None:
    """Reload, and confirm if the page has unsaved changes."""
    page.once("dialog", lambda dialog: dialog.accept())
    page.reload()


def test_windows_reloaded_during_edits_converge(pair: Pair) -> None:
    ada, bob = pair
    city = ada.world.city(7)
    for person in pair:
        person.select(city)
    bob.world.find("edit").click()
    bob.world.slide("icon.size", 29)
    ada.world.find("live").check()
    track = grab(ada.world)
    ada.second.shows(city, "size", int_if_whole(drag(ada.world, track, 0.5)))
    load_again(ada.second.page)
    load_again(ada.panel)
    size = int_if_whole(drag(ada.world, track, 0.65))
    ada.world.page.mouse.up()
    ada.world.find("live").uncheck()
    ada.shows(city, size)
    load_again(bob.world.page)
    bob.world.find("conflict:icon.size").wait_for()
    assert bob.world.drawn(city)["size"] == 29
    bob.world.find("take-theirs:icon.size").click()
    all_show(pair, city, size)
    bob.world.find("cancel").click()
    all_show(pair, city, size)


def project_of(server: RunningServer) -> dict[str, Any]:
    status, answer = server.request("GET", "/v1/projects")
    assert status == 200
    (project,) = answer["projects"]
    found: dict[str, Any] = server.request("GET", f"/v1/projects/{project['id']}/contract")[1]
    return {**found, "id": project["id"]}


def upgrade(server: RunningServer, project: dict[str, Any], document: dict[str, Any]) -> None:
    status, answer = server.request("PUT", f"/v1/contracts/{project['name']}?lose_data=true", document)
    assert status in (200, 201) and all(not each["problem"] for each in answer["projects"]), answer


def test_a_contract_changes_under_open_forms_and_drafts(pair: Pair, server: RunningServer) -> None:  # E5
    ada, bob = pair
    city = ada.world.city(6)
    for person in pair:
        person.select(city)
    project = project_of(server)
    wider = copy.deepcopy(project["document"])
    icon = wider["properties"]["annotation"]["items"]["properties"]["icon"]["properties"]
    icon["glint"] = {"type": "number", "title": "Glint", "minimum": 0, "maximum": 9, "default": 1}
    ada.world.find("edit").click()
    ada.world.slide("icon.size", 28)
    upgrade(server, project, wider)
    for page in (ada.world.page, ada.panel, ada.second.page, bob.world.page, bob.panel, bob.second.page):
        page.get_by_test_id("slider:icon.glint").wait_for()
    ada.world.slide("icon.glint", 7)
    expect(ada.world.find("session-count")).to_contain_text("2 changes")
    upgrade(server, project, project["document"])
    expect(ada.world.find("lost")).to_contain_text("glint")
    assert ada.world.find("slider:icon.glint").count() == 0
    ada.world.find("save").click()
    all_show(pair, city, 28)
    ada.world.wait_until_saved()


def test_all_users_end_with_the_same_scene(pair: Pair) -> None:
    ada, bob = pair
    version = max(scene.version for person in pair for scene in (person.world, person.second))
    drawn = []
    for scene in (ada.world, ada.second, bob.world, bob.second):
        scene.wait_for_version(version)
        scene.wait_until_saved()
        drawn.append([scene.drawn(ada.world.city(place)) for place in range(8)])
    assert all(one == drawn[0] for one in drawn)
