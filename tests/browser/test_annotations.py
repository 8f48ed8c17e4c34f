"""Annotations in the demo, with two users."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Locator, expect

from tests.support.server_process import ROOT
from tests.support.site_application import button
from tests.support.site_editor import SiteWindow
from tests.support.site_story import Team, centre

CONTRACT = json.loads((ROOT / "contracts/building-site.schema.json").read_text())
#: What the markers look like once they have been laid out. Hidden elements and CSS variables do not count.
LOOK = """async () => {
  const frame = () => new Promise(requestAnimationFrame);
  await frame().then(frame);
  const layer = document.querySelector('.markers');
  layer.querySelector('[data-path="annotation/a"]')?.focus();
  for (const animation of layer.getAnimations({ subtree: true })) {
    animation.pause();
    animation.currentTime = 100;
  }
  const parts = [...layer.querySelectorAll('*')].filter((part) => part.checkVisibility({ visibilityProperty: true }));
  return parts.map((part) => {
    const style = getComputedStyle(part);
    const names = [...style].filter((name) => !/^(--|z-index)/.test(name));
    const values = names.map((name) => `${name}: ${style.getPropertyValue(name)}`);
    return JSON.stringify([part.getBoundingClientRect(), part.children.length ? '' : part.textContent, values]);
  }).sort();
}"""


@pytest.fixture(autouse=True)
def two_annotations(team: Team) -> None:
    """Leaves only the annotations `a` and `b`, which are on the ground and not selected."""
    team.sql("DELETE FROM annotation")
    team.ada.find("viewport").click(position={"x": 20, "y": 100})  # clears the selection
    team.sql(
        'INSERT INTO annotation (id, name, chineseName, "position.x", "position.y")'
        " VALUES ('a', 'Gate', '大门', -20, -20), ('b', 'Store', '仓库', 25, -15)"
    )
    for window in team.both:
        expect(marker(window, "b")).to_be_visible()


def marker(window: SiteWindow, id: str) -> Locator:
    return window.page.locator(f'.marker [data-path="annotation/{id}"]').first


def shows(window: SiteWindow, id: str, name: str, value: Any) -> None:
    window.wait("([id, name, value]) => __site.annotation(id)?.[name] === value", id, name, value)


def leaves(schema: dict[str, Any], column: str = "") -> Iterator[tuple[str, dict[str, Any]]]:
    if "$ref" in schema:
        schema = CONTRACT["$defs"][schema["$ref"].split("/")[-1]] | schema
    for name, child in schema.get("properties", {}).items():
        yield from leaves(child, f"{column}.{name}".lstrip("."))
    if "properties" not in schema:
        yield column, schema


def another_value(schema: dict[str, Any], now: Any) -> Any:
    if "oneOf" in schema:
        return next(choice["const"] for choice in schema["oneOf"] if choice["const"] != now)
    if schema["type"] == "boolean":
        return not now
    if schema["type"] == "string":
        return "#123456" if schema.get("format") == "color" else "http://a"
    value = schema["minimum"] + 0.03 * (schema["maximum"] - schema["minimum"]) if "maximum" in schema else 3
    return round(value) if schema["type"] == "integer" else value


def test_every_property_changes_the_marker(team: Team) -> None:
    columns = dict(leaves(CONTRACT["properties"]["annotation"]["items"]))
    # The other tests of this file cover these.
    for column in ("id", "chineseName", "element", "photo", "interaction.selectable", "interaction.draggable"):
        del columns[column]
    assert len(columns) > 100
    base = {column: schema.get("default") for column, schema in columns.items()}
    base |= {column: True for column, schema in columns.items() if schema["type"] == "boolean"}
    base |= {"name": "Gate", "position.x": -20, "position.y": -20, "leader.dash": "dashed"}
    base |= {"leader.start.marker": "dot", "leader.end.marker": "arrow", "text.border.width": 3}
    base |= {"visibility.minDistance": 1, "visibility.fade": 200}

    def write(values: dict[str, Any]) -> None:
        team.sql(f"UPDATE annotation SET {', '.join(f'[{c}] = ?' for c in values)} WHERE id = 'a'", *values.values())

    write(base)
    team.sql("UPDATE annotation SET [position.x] = -20, [position.y] = -20, [visibility.priority] = -1 WHERE id = 'b'")
    team.bob.page.emulate_media(reduced_motion="no-preference")  # for the pulse
    before = team.bob.page.evaluate(LOOK)
    without_effect = []
    undo: dict[str, Any] = {}
    for column, schema in columns.items():
        write(undo | {column: another_value(schema, base[column])})
        undo = {column: base[column]}
        if team.bob.page.evaluate(LOOK) == before:
            without_effect.append(column)
    write(undo)
    assert team.bob.page.evaluate(LOOK) == before
    team.bob.page.emulate_media(reduced_motion="reduce")
    assert without_effect == []


def test_a_slider_changes_the_marker_in_both_views_without_a_frame_and_is_cancelled(team: Team) -> None:
    ada, bob = team.both
    marker(ada, "a").click()
    button(ada.page, "Plan view").click()
    ada.wait("() => __site.annotation('a', 1)")
    ada.page.locator(".sharelite-panel").get_by_role("searchbox").fill("icon size")
    slider = ada.page.locator('[data-path="annotation/a/icon/size"]').get_by_role("slider")
    slider.fill("30")
    ada.wait_until_still()
    frames = ada.probe("frames")
    slider.fill("40")
    assert [ada.probe("annotation", "a", view)["iconSize"] for view in (0, 1)] == [40, 40]
    ada.wait_until_still()
    assert ada.probe("frames") == frames
    assert bob.probe("annotation", "a")["iconSize"] == 14
    button(ada.page, "Cancel").click()
    assert [ada.probe("annotation", "a", view)["iconSize"] for view in (0, 1)] == [14, 14]
    button(ada.page, "Plan view").click()
    slider.fill("20")
    button(ada.page, "OK").click()
    shows(bob, "a", "iconSize", 20)


def test_a_drag_on_a_marker_orbits_and_the_marker_stays_at_its_object(team: Team) -> None:
    ada = team.ada
    camera = ada.probe("camera")
    x, y = centre(marker(ada, "a"))
    ada.page.mouse.move(x, y)
    ada.page.mouse.down()
    ada.page.mouse.move(x + 25, y + 5, steps=2)
    ada.page.mouse.up()
    ada.wait_until_still()
    assert ada.probe("camera") != camera
    assert centre(marker(ada, "a").locator(".marker-icon")) == pytest.approx(ada.on_page((-20, -20, 0)), abs=0.5)
    expect(marker(ada, "a")).to_have_attribute("aria-pressed", "false")


def test_markers_are_selected_by_click_and_keyboard_unless_they_forbid_it(team: Team) -> None:
    ada = team.ada
    selected = ada.page.locator(".marker [aria-pressed=true]")
    marker(ada, "a").locator(".marker-label").click()
    marker(ada, "b").click(modifiers=["Shift"])
    expect(selected).to_have_count(2)
    marker(ada, "b").press("Shift+Enter")
    expect(selected).to_have_text("Gate")
    ada.wait("() => __site.gizmo()")
    team.sql("UPDATE annotation SET [interaction.draggable] = 0")
    ada.wait("() => !__site.gizmo()")
    marker(ada, "b").press("Enter")
    expect(selected).to_have_text("Store")
    team.sql("UPDATE annotation SET [interaction.selectable] = 0 WHERE id = 'a'")
    ada.page.locator(".marker-label", has_text="Gate").click()
    expect(ada.page.locator(".marker [aria-pressed=true]", has_text="Gate")).to_have_count(0)


def test_a_marker_shows_its_photo_tooltip_and_link_as_plain_data(team: Team) -> None:
    team.sql(
        "UPDATE annotation SET photo = (SELECT file FROM layer WHERE id = 'city'), [interaction.tooltip] = '<b>Hi</b>',"
        " [interaction.link] = 'https://example.com/gate' WHERE id = 'a'"
    )
    marker(team.bob, "a").hover()
    card = team.bob.page.locator(".marker-card:visible")
    expect(card.locator("p")).to_have_text("<b>Hi</b>")
    expect(card.get_by_role("link", name="example.com")).to_have_attribute("href", "https://example.com/gate")
    team.bob.wait("() => document.querySelector('.marker-card [src]')?.naturalWidth > 0")
    team.bob.page.mouse.move(0, 0)


def test_of_overlapping_labels_the_one_with_priority_stays(team: Team) -> None:
    team.sql("UPDATE annotation SET [position.x] = -21, [position.y] = -20, [visibility.priority] = 5 WHERE id = 'b'")
    for window in team.both:
        window.page.mouse.move(0, 0)
        window.page.evaluate("() => document.activeElement.blur()")
        shows(window, "a", "label", False)
        shows(window, "b", "label", "Store")


def test_the_tool_places_an_annotation_on_an_element_and_it_hides_with_its_storey(team: Team) -> None:
    ada, bob = team.both
    button(ada.page, "Annotate").click()
    ada.page.mouse.click(*ada.on_page((6, -9.2, 4.5)))
    expect(ada.page.locator(".marker [aria-pressed=true]")).to_have_text("New annotation")
    [[id, chinese_name, storey]] = team.sql(
        "SELECT a.id, a.chineseName, storey FROM annotation a JOIN element ON element.id = a.element"
    )
    assert chinese_name == "新标注"
    shows(bob, id, "label", "New annotation")
    team.sql("UPDATE storey SET visible = 0 WHERE id = ?", storey)
    expect(marker(bob, id)).to_have_count(0)
    team.sql("UPDATE storey SET visible = 1")
    expect(marker(bob, id)).to_be_visible()


def test_of_many_annotations_the_important_and_the_hovered_have_markers(team: Team) -> None:
    bob = team.bob
    team.sql(
        "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 499)"
        " INSERT INTO annotation (id, name, [position.x], [position.y], [position.z], [visibility.priority])"
        " SELECT 'n' || i, 'Tree ' || i, i % 25 * 3 - 36, i / 25 * 3 - 30, 1, (i = 137) * 50 FROM n"
    )
    shows(bob, "n137", "label", "Tree 137")
    bob.wait("() => __site.annotationCount() === 502")
    assert bob.page.locator(".marker").count() <= 40
    assert bob.probe("annotation", "n138") is None
    bob.page.mouse.move(*bob.on_page((3, -15, 1)))
    shows(bob, "n138", "name", "Tree 138")
    team.sql("DELETE FROM annotation WHERE id = 'n0'")
    bob.wait("() => __site.annotationCount() === 501")
