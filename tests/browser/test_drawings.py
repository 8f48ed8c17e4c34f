"""Drawings, measurements and routes in the demo, with two users."""

from __future__ import annotations

import math
import re

import pytest
from playwright.sync_api import expect

from tests.support.site_application import button
from tests.support.site_editor import SiteWindow
from tests.support.site_story import Team, centre

#: On the open ground in front of the building.
CORNERS = [(0, -31, 0), (18, -31, 0), (18, -20, 0)]


@pytest.fixture(autouse=True)
def empty_site(team: Team) -> None:
    for table in ("annotation", "drawing", "route"):
        team.sql(f"DELETE FROM {table}")


def click_corners(window: SiteWindow, tool: str, count: int) -> None:
    button(window.page, tool).click()
    for corner in CORNERS[:count]:
        window.page.mouse.click(*window.on_page(corner))


def shows_points(window: SiteWindow, *counts: int) -> None:
    condition = "(counts) => Object.values(__site.lines()).map(({ points }) => points.length).join() === counts.join()"
    window.wait(condition, *counts)


def test_a_measurement_is_seen_live_and_closing_it_makes_one_commit_with_its_area(team: Team) -> None:
    ada, bob = team.both
    version = team.version()
    click_corners(ada, "Measure", 2)
    ada.page.mouse.move(*ada.on_page(CORNERS[2]))
    shows_points(bob, 3)
    assert team.version() == version
    for corner in (CORNERS[2], CORNERS[0]):
        ada.page.mouse.click(*ada.on_page(corner))
    assert team.version() == version + 1
    a, b, c = team.sql('SELECT [position.x], [position.y], [position.z] FROM "drawing.points"')
    sides = [math.dist(a, b), math.dist(b, c), math.dist(c, a)]
    area = math.sqrt(sum(sides) / 2 * math.prod(sum(sides) / 2 - side for side in sides))
    expect(bob.page.locator(".pin-total")).to_contain_text("m²")
    figures = re.findall(r"[\d.]+", ada.page.locator(".pin-total").inner_text())
    assert [float(each) for each in figures] == pytest.approx([area, sum(sides)], abs=0.06)
    assert [line["filled"] for line in bob.probe("lines").values()] == [True]


@pytest.mark.parametrize(("tool", "ending"), [("Draw", "double click"), ("Draw", "Enter"), ("Plan a route", "button")])
def test_a_line_is_finished(team: Team, tool: str, ending: str) -> None:
    ada, bob = team.both
    camera = ada.probe("camera")
    click_corners(ada, tool, 2 if ending == "double click" else 3)
    if ending == "double click":
        ada.page.mouse.dblclick(*ada.on_page(CORNERS[2]))
    elif ending == "Enter":
        ada.page.mouse.move(*ada.on_page((0, -20, 0)))
        ada.page.keyboard.press("Enter")
    else:
        button(ada.page, "Finish").click()
    expect(ada.page.locator(".pin-handle:not(.inert)")).to_have_count(3)
    assert team.sql(f'SELECT count(*) FROM "{"drawing" if tool == "Draw" else "route"}.points"') == [[3]]
    shows_points(bob, 3)
    ada.wait_until_still()
    assert ada.probe("camera") == camera


def test_escape_cancels_a_line_for_both_users(team: Team) -> None:
    ada, bob = team.both
    version = team.version()
    click_corners(ada, "Draw", 2)
    shows_points(bob, 2)
    ada.page.keyboard.press("Escape")
    for window in team.both:
        shows_points(window)
    expect(button(ada.page, "Finish")).to_have_count(0)
    assert team.version() == version


def test_undo_and_the_panel_wait_until_a_line_is_finished(team: Team) -> None:
    ada = team.ada
    click_corners(ada, "Draw", 2)
    ada.page.keyboard.press("Enter")
    version = team.version()
    click_corners(ada, "Draw", 3)
    expect(ada.page.get_by_role("textbox", name="Name", exact=True)).not_to_be_editable()
    ada.page.keyboard.press("Control+z")
    ada.page.keyboard.press("Enter")
    assert team.version() == version + 1
    expect(ada.page.get_by_role("textbox", name="Name", exact=True)).to_be_editable()


def test_two_users_move_different_points_of_a_line_at_once(team: Team) -> None:
    ada, bob = team.both
    click_corners(ada, "Draw", 3)
    ada.page.keyboard.press("Enter")
    positions = 'SELECT [position.x], [position.y], [position.z] FROM "drawing.points" ORDER BY _order'
    before = team.sql(positions)
    bob.page.mouse.click(*bob.on_page([(a + b) / 2 for a, b in zip(*before[:2], strict=True)]))
    for window, name in ((ada, "Point 1"), (bob, "Point 3")):
        handle = window.page.locator(".pins").get_by_role("button", name=name)
        handle.click()
        window.wait("() => __site.gizmo()")
        window.wait_until_still()
        x, y = centre(handle)
        window.page.mouse.move(x, y)
        window.page.mouse.down()
        window.page.mouse.move(x + 20, y - 10, steps=2)
    bob.wait("([x]) => Object.values(__site.lines())[0].points[0].x !== x", before[0][0])
    for window in team.both:
        window.page.mouse.up()
    assert [now != then for now, then in zip(team.sql(positions), before, strict=True)] == [True, False, True]
    assert ada.probe("lines") == bob.probe("lines")
