"""Editing the scene when something else happens: undo, deletion, failed saves, leaving the page."""

from __future__ import annotations

import json
import urllib.request
from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Browser

from tests.browser.conftest import window_opener
from tests.support.scene_editor import Scene
from tests.support.server_process import RunningServer


@pytest.fixture(scope="module")
def ada(chromium: Browser, demo: RunningServer) -> Iterator[Scene]:
    with window_opener(chromium) as open_one:
        yield Scene(open_one(f"{demo.url}/demo/?user=Ada"))


def request_json(demo: RunningServer, path: str, body: Any = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"{demo.url}/v1{path}", data, {"Content-Type": "application/json"})
    with urllib.request.urlopen(request) as answer:
        return json.load(answer)


def remote_edit(demo: RunningServer, *changes: list[Any]) -> int:
    """Commit a mutation over HTTP. Returns its version."""
    (project,) = (found["id"] for found in request_json(demo, "/projects")["projects"] if found["name"] == "World")
    version: int = request_json(demo, f"/projects/{project}/mutations", {"changes": list(changes)})["version"]
    return version


def test_escape_cancels_a_slider_drag(ada: Scene) -> None:
    city = ada.city(6)
    ada.select(f"city:{city}")
    slider = ada.find("slider:icon.size")
    mouse = ada.page.mouse
    before = ada.drawn(city)["size"]
    version = ada.version
    box = slider.bounding_box()
    assert box
    middle = box["y"] + box["height"] / 2
    mouse.move(box["x"] + 20, middle)
    mouse.down()
    mouse.move(box["x"] + 40, middle)
    ada.wait("([id, size]) => window.__scene.drawn(id).size !== size", city, before)
    ada.page.keyboard.press("Escape")
    mouse.move(box["x"] + 60, middle)
    mouse.up()
    ada.shows(city, "size", before)
    assert (ada.version, float(slider.input_value())) == (version, before)
    ada.slide("icon.size", before + 1)
    ada.shows(city, "size", before + 1)


def test_removing_a_point_selects_its_route_and_offers_undo(ada: Scene) -> None:
    ada.select("route:francigena")
    points = ada.find("points").locator("button")
    count = points.count()
    points.first.click()
    ada.find("remove").click()
    ada.page.locator("[data-testid=panel][data-row='route/francigena']").wait_for()
    assert (points.count(), ada.find("toast").all_inner_texts()) == (count - 1, ["Removed\nUndo"])
    ada.find("toast-action").click()
    points.nth(count - 1).wait_for()
    assert ada.find("toast").count() == 0


def test_a_draft_that_cannot_be_saved_is_kept(ada: Scene, demo: RunningServer) -> None:  # E6
    ada.wait_for_version(remote_edit(demo, ["i", "layer", ["brief"], {"title": "Brief"}]))
    ada.select("route:silk")
    before = ada.find("select:layer").input_value()
    chosen = ada.find("select:layer")
    ada.find("edit").click()
    chosen.select_option("brief")
    ada.wait_for_version(remote_edit(demo, ["d", "layer", ["brief"]]))
    ada.find("save").click()
    ada.find("toast").filter(has_text="refers to a row of layer that does not exist").wait_for()
    ada.find("session").wait_for()
    ada.find("cancel").click()
    ada.find("edit").wait_for()
    assert chosen.input_value() == before


def reload_page(scene: Scene, answer: str) -> None:
    """Reload a page with unsaved changes, and `accept` or `dismiss` its question."""
    with scene.page.expect_event("dialog") as prompt:
        scene.page.evaluate("() => void setTimeout(() => location.reload())")
    assert prompt.value.type == "beforeunload"
    getattr(prompt.value, answer)()


def test_a_window_warns_before_closing_with_unsaved_changes(ada: Scene) -> None:
    ada.select(f"city:{ada.city(7)}")
    ada.find("edit").click()
    ada.slide("icon.size", 33)
    ada.find("session-count").filter(has_text="1 change").wait_for()
    reload_page(ada, "dismiss")
    ada.find("cancel").click()
    dialogs: list[str] = []
    ada.page.once("dialog", lambda dialog: dialogs.append(dialog.type))
    ada.page.reload()
    ada.find("ready").wait_for()
    assert dialogs == []


def test_a_draft_survives_a_reload(ada: Scene) -> None:  # E1
    city = ada.city(7)
    ada.select(f"city:{city}")
    size = ada.drawn(city)["size"]
    version = ada.version
    ada.find("edit").click()
    ada.slide("icon.size", 34 if size != 34 else 35)
    changed = ada.drawn(city)["size"]
    reload_page(ada, "accept")
    ada.find("ready").wait_for()
    ada.shows(city, "size", changed)
    ada.select(f"city:{city}")
    ada.find("session-count").filter(has_text="1 change").wait_for()
    ada.find("cancel").click()
    ada.shows(city, "size", size)
    assert ada.version == version


def test_panels_cover_no_map_controls_in_a_narrow_window(ada: Scene) -> None:
    ada.page.set_viewport_size({"width": 1024, "height": 700})
    ada.select("route:silk")
    panel = ada.find("panel").bounding_box()
    for control in (*ada.page.locator(".map-controls button").all(), ada.page.locator(".credit")):
        box = control.bounding_box()
        assert panel and box and box["x"] + box["width"] <= panel["x"]
