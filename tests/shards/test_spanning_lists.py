"""Lists and links work at any shard (SPEC K26)."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from sharelite.access.auth import personal_workspace
from sharelite.catalog.catalog_records import SlotRecord
from sharelite.common.slots import SLOTS, slot_of_workspace
from sharelite.config import Limits
from tests.support.command_line import error_of
from tests.support.in_process_shards import InProcessShards, in_process_shards
from tests.support.server_thread import TIMEOUT
from tests.support.tenants import Caller, login

TITLES = ["pear", "Apple", "苹果", "apple", "Zebra", "", "Éclair", "pineapple", "kiwi"]


@pytest.fixture(scope="module")
def shards(tmp_path_factory: pytest.TempPathFactory) -> Iterator[InProcessShards]:
    options = {"authenticate": login, "personal_workspaces": True, "limits": Limits(shard_list_seconds=TIMEOUT)}
    with in_process_shards(tmp_path_factory.mktemp("shards"), 3, "root", **options) as started:
        yield started


@pytest.fixture(scope="module")
def projects(shards: InProcessShards) -> list[dict[str, Any]]:
    """Projects on all shards that are shared with Ada, as their own shards show them to her."""
    workspaces = [shards.workspace(number) for number in range(3)]
    found = []
    for index, title in enumerate(TITLES):
        server = shards[index % 3]
        project = shards.project(workspaces[index % 3], title=title, meta={"large": 1 << 70})
        Caller(server, "root").do("PUT", f"projects/{project}/members/ada", {"role": "reader"})
        found.append(Caller(server, "ada").do("GET", f"projects/{project}"))
    shards.project(workspaces[1], title="hidden apple")
    return found


def all_pages(caller: Caller, path: str, member: str) -> list[Any]:
    page = caller.do("GET", path)
    items = page[member]
    while page["next"] is not None:
        assert "missing" not in page
        page = caller.do("GET", f"{path}&after={page['next']}")
        items += page[member]
    return list(items)


@contextmanager
def changed_slot(shards: InProcessShards, number: int, record: SlotRecord) -> Iterator[None]:
    slots = shards.services(number).catalog.slots
    former = slots.records[record.id]
    shards.run(number, slots.put([record], "test"))
    try:
        yield
    finally:
        shards.run(number, slots.put([former], "test"))


@pytest.mark.parametrize("sort", ["created", "-created", "title", "-title"])
def test_pages_of_projects_have_the_order_of_one_server(  # K26
    shards: InProcessShards, projects: list[dict[str, Any]], sort: str
) -> None:
    keys = {each["id"]: each["title"].casefold() if sort.endswith("title") else each["created"] for each in projects}
    expected = sorted(projects, key=lambda each: (keys[each["id"]], each["id"]), reverse=sort.startswith("-"))
    for number, limit in enumerate((2, 4, 100)):
        assert all_pages(Caller(shards[number], "ada"), f"projects?sort={sort}&limit={limit}", "projects") == expected


def test_a_search_finds_only_the_callers_projects(shards: InProcessShards, projects: object) -> None:  # K26
    assert sorted(Caller(shards[0], "ada").titles("projects?q=APPLE")) == ["Apple", "apple", "pineapple"]
    assert Caller(shards[0], "eve").do("GET", "projects") == {"projects": [], "next": None}
    assert Caller(shards[0], "ada").status("GET", "projects?after=nonsense") == 400


def test_a_short_page_of_one_shard_leaves_no_gap(shards: InProcessShards) -> None:  # K26
    first = shards.workspace(0)
    second = shards.workspace(1)
    ids = {title: shards.project(first, title=title) for title in "abcd"} | {"e": shards.project(second, title="e")}
    for title, id in ids.items():
        if title != "a":  # there, Bob has only the role in his token, which does not exist
            Caller(shards[title == "e"], "root").do("PUT", f"projects/{id}/members/bob", {"role": "reader"})
    bob = Caller(shards[2], f"bob:{first}:nonsense")
    assert [each["title"] for each in all_pages(bob, "projects?sort=title&limit=3", "projects")] == list("bcde")


@pytest.mark.slow
def test_workspaces_imports_and_names_are_found_at_any_shard(shards: InProcessShards, projects: object) -> None:  # K26
    workspaces = [shards.workspace(number) for number in (2, 0, 1)]
    begun = []
    for workspace, number in zip(workspaces, (2, 0, 1), strict=True):
        shards.project(workspace)
        begun.append(Caller(shards[number], "root").do("POST", f"workspaces/{workspace}/imports", {"size": 9}))
        assert begun[-1]["id"].startswith(slot_of_workspace(workspace))
    named = shards.project("default", name="Plan")
    for number in range(3):
        root = Caller(shards[number], "root")
        names = [each["name"] for each in all_pages(root, "workspaces?limit=2", "workspaces")]
        assert names == sorted(set(names)) and set(workspaces) < set(names)
        assert root.do("GET", "imports") == {"imports": begun}
        assert Caller(shards[number], "ada").do("GET", "imports") == {"imports": []}
        assert [each["id"] for each in root.do("GET", "projects?name=plan")["projects"]] == [named]
        assert Caller(shards[number], "ada").titles("projects?name=Plan") == []


def test_a_personal_workspace_is_listed_at_any_shard(shards: InProcessShards) -> None:
    workspace = personal_workspace("cleo")
    Caller(shards[shards.first_owner(slot_of_workspace(workspace))], "cleo").create(workspace, title="Diary")
    assert [Caller(shards[number], "cleo").titles("projects") for number in range(3)] == [["Diary"]] * 3


def test_a_list_says_that_a_slot_is_between_owners(shards: InProcessShards) -> None:  # K26
    workspace = shards.workspace(1)
    shards.project(workspace, title="moving")
    slot = slot_of_workspace(workspace)
    with changed_slot(shards, 1, SlotRecord(slot, "leaving", 2, 7)):
        for number in (0, 1):
            page = Caller(shards[number], "root").do("GET", "projects?q=moving")
            assert (page["projects"], page["missing"]["shards"], page["missing"]["slots"]) == ([], [], slot)


def test_a_link_is_checked_by_its_own_shard_wherever_it_is_sent(shards: InProcessShards) -> None:
    project = shards.project(shards.workspace(1))
    public, private = (shards.project(shards.workspace(0), public=each) for each in (True, False))
    root = Caller(shards[1], "root")
    link = root.do("POST", f"projects/{project}/links", {"role": "editor"})
    visitor = Caller(shards[0], link["token"])
    paths = ["me", "projects", f"projects/{public}", f"projects/{private}"]
    assert visitor.do("GET", "me") == Caller(shards[1], link["token"]).do("GET", "me")
    assert [visitor.status("GET", path) for path in paths] == [200, 403, 200, 404]
    assert visitor.write(public, "no") == 403
    assert Caller(shards[0], f"link.{project}.{'x' * 32}").status("GET", "me") == 401
    root.do("DELETE", f"projects/{project}/links/{link['id']}")
    assert [visitor.status("GET", path) for path in paths] == [401] * 4


@pytest.mark.slow
def test_a_list_names_a_shard_that_hangs_unless_it_is_empty(tmp_path: Path) -> None:  # K26
    with in_process_shards(tmp_path, 2, "root", authenticate=login, limits=Limits(shard_list_seconds=0.1)) as shards:
        shards.project(shards.workspace(0), title="here")
        project = shards.project(shards.workspace(1))
        link = Caller(shards[1], "root").do("POST", f"projects/{project}/links", {"role": "reader"})
        root = Caller(shards[0], "root")
        shards.stop(1)
        assert Caller(shards[0], link["token"]).status("GET", "me") == 503
        with socket.create_server(("127.0.0.1", shards.ports[1])):
            assert root.titles("projects") == ["here"]
            for path in ("projects", "workspaces", "imports"):
                assert root.do("GET", path)["missing"]["shards"] == [1]
            for command in ("projects", "workspaces"):
                error = error_of(command, "list", "--url", shards[0].url, "--token", "root")
                assert "incomplete: shard 1 is unavailable" in error
            everything = [SlotRecord(slot, "owned", 2) for slot in SLOTS]
            shards.run(0, shards.services(0).catalog.slots.put(everything, "test"))
            assert "missing" not in root.do("GET", "projects")
