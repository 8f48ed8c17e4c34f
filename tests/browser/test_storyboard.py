"""The storyboard and the walking route in the demo, with two users."""

from __future__ import annotations

import math
from typing import Any

import pytest
from playwright.sync_api import Locator, expect

from tests.browser.conftest import Open
from tests.support.site_application import button
from tests.support.site_editor import SiteWindow
from tests.support.site_story import Team

NAMES = ["The site", "From the river", "Inside the frame", "Storey 2"]


@pytest.fixture(autouse=True)
def long_shots(team: Team) -> None:
    team.sql("UPDATE shot SET duration = 30")


def shots(window: SiteWindow) -> Locator:
    return window.page.locator(".storyboard li:not(.route) b")


def camera_of(team: Team, name: str) -> list[Any]:
    columns = ", ".join(f"[camera.position.{axis}]" for axis in "xyz")
    return team.sql(f"SELECT {columns} FROM shot WHERE name = ?", name)[0]


def arrives(window: SiteWindow, position: list[float]) -> None:
    window.wait("(to) => __site.camera().every((value, at) => Math.abs(value - to[at]) < 0.02)", *position)


def orbit(window: SiteWindow) -> None:
    box = window.page.locator(".viewport").first.bounding_box()
    assert box
    x = box["x"] + box["width"] / 2
    y = box["y"] + box["height"] / 3
    window.page.mouse.move(x, y)
    window.page.mouse.down()
    window.page.mouse.move(x + 30, y, steps=2)
    window.page.mouse.up()
    window.wait_until_still()


def test_playing_shows_the_shots_in_turn_in_one_window_only(team: Team) -> None:
    ada, bob = team.both
    team.sql("UPDATE shot SET duration = 1 WHERE id != 'storey'")
    version = team.version()
    camera = bob.probe("camera")
    button(ada.page, "Play").click()
    expect(ada.find("caption")).to_have_text("4 / 4Storey 2")
    button(ada.page, "Pause").click()
    arrives(ada, camera_of(team, "Storey 2"))
    assert ada.probe("annotation", "pour") is None  # its storey is hidden
    assert bob.probe("annotation", "pour")
    button(ada.page, "Stop").click()
    expect(ada.find("caption")).to_have_count(0)
    assert ada.probe("annotation", "pour")
    assert (team.version(), bob.probe("camera")) == (version, camera)


def test_touching_the_camera_stops_playing(team: Team) -> None:
    button(team.ada.page, "Play").click()
    expect(team.ada.find("caption")).to_contain_text("The site")
    orbit(team.ada)
    expect(team.ada.find("caption")).to_have_count(0)
    button(team.ada.page, "Stop").click()


def test_a_shot_is_added_and_updated_from_the_view_and_a_colleague_goes_to_it(team: Team) -> None:
    ada, bob = team.both
    team.sql("UPDATE layer SET visible = 0 WHERE id = 'crane'")
    team.sql("UPDATE clip SET enabled = 1")
    button(ada.page, "Add a shot from the view").click()
    expect(shots(bob)).to_have_text([*NAMES, "Shot 5"])
    assert team.sql("SELECT hidden, clip FROM shot WHERE name = 'Shot 5'") == [['["layer/crane"]', "section"]]
    orbit(ada)
    button(ada.page, "Update the shot from the view").click()
    assert camera_of(team, "Shot 5") == pytest.approx(ada.probe("camera"), abs=0.02)
    shots(bob).last.click()
    arrives(bob, ada.probe("camera"))
    team.sql("DELETE FROM shot WHERE name = 'Shot 5'")
    for window in team.both:
        expect(button(window.page, "Stop")).to_have_count(0)
    team.sql("UPDATE clip SET enabled = 0")


def test_shots_are_reordered_by_dragging_and_by_keyboard(team: Team) -> None:
    ada, bob = team.both
    shots(ada).nth(0).drag_to(shots(ada).nth(2))
    expect(shots(bob)).to_have_text([NAMES[1], NAMES[2], NAMES[0], NAMES[3]])
    bob.page.locator(".storyboard li button").nth(2).focus()
    for _ in range(2):
        bob.page.keyboard.press("Alt+ArrowLeft")
    expect(shots(ada)).to_have_text(NAMES)


def test_a_route_is_walked_at_eye_height_to_its_end(team: Team) -> None:
    ada, bob = team.both
    team.sql("UPDATE route SET speed = 0.5, eyeHeight = 2")
    points = ada.probe("lines")["route/walk"]["points"]
    start, end = ([point["x"], point["y"], point["z"] + 2] for point in (points[0], points[-1]))
    elsewhere = bob.on_page(end)
    walk = ada.page.locator(".storyboard .route button")
    walk.click()
    ada.wait("(start) => Math.hypot(...__site.camera().map((value, at) => value - start[at])) < 30", *start)
    button(ada.page, "Pause").click()
    ada.wait_until_still()
    assert math.dist(ada.probe("camera"), end) > 10
    team.sql("UPDATE route SET speed = 30")
    walk.click()
    arrives(ada, end)
    expect(ada.find("caption")).to_have_count(0)
    assert bob.on_page(end) == elsewhere


def test_a_wall_display_plays_in_a_loop_without_controls(team: Team, open_window: Open) -> None:
    team.sql("UPDATE shot SET duration = 2")
    wall = open_window(f"{team.site.url}&wall&lang=zh")
    for name in ("从河上看", "工地全貌"):
        wall.wait_for_function("(name) => document.querySelector('.caption b')?.textContent === name", arg=name)
    expect(wall.locator(".storyboard")).to_have_count(0)
