"""The history of a project: named versions, differences between versions, and restoring (SPEC H)."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest
from click.testing import CliRunner

from sharelite.__main__ import sharelite
from tests.support.http_project import HttpProject, error
from tests.support.server_thread import ServerThread, location


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("history") / "data") as serving:
        yield serving


@pytest.fixture
def plan(server: ServerThread) -> HttpProject:
    return HttpProject(server)


def test_a_named_version_is_created_listed_renamed_and_deleted(plan: HttpProject) -> None:  # H2
    first = plan.do(["i", "note", ["a"], {"text": "one"}])
    plan.do(["u", "note", ["a"], {"text": "two"}])
    created = plan.http.post(f"{plan.at}/versions", json={"name": "first", "version": first})
    assert created.status_code == 201 and created.json()["version"] == first and created.json()["by"] == "local"
    now = plan.http.post(f"{plan.at}/versions", json={"name": "Before the review"}).json()
    assert [each["name"] for each in plan.get("versions")["versions"]] == ["first", "Before the review"]
    address = f"{plan.at}/versions/{now['id']}"
    assert plan.http.patch(address, json={"name": "reviewed"}).json() == {**now, "name": "reviewed"}
    assert plan.http.delete(address).status_code == 204
    assert plan.get("versions")["versions"] == [created.json()]
    assert error(plan.http.delete(address)) == (404, "not_found")


def test_version_names_follow_the_rules_for_names(plan: HttpProject) -> None:  # L13
    def named(name: str, **more: Any) -> Any:
        return plan.http.post(f"{plan.at}/versions", json={"name": name, **more})

    assert named("Plan").status_code == 201
    assert error(named("PLAN")) == (409, "already_exists")
    assert error(named("a/b")) == (422, "invalid")
    assert error(named("later", version=99)) == (410, "version_gone")
    assert named("Plan", version=1).json() == named("Plan", version=1).json(), "a repeated request has the same result"


@pytest.mark.slow
def test_a_rollback_is_a_commit_of_the_differences(plan: HttpProject) -> None:  # H5
    plan.do(["i", "layer", ["l"], {"title": "base"}], ["i", "note", ["a"], {"text": "one", "size": 5, "layer": "l"}])
    target = plan.do(["i", "note", ["b"], {"text": "stays"}])
    before = plan.rows("SELECT * FROM note ORDER BY id")
    plan.do(["u", "note", ["a"], {"text": "two"}], ["i", "note", ["c"], {}])
    plan.do(["d", "layer", ["l"]])
    result = plan.rollback(target, tag="undo all")
    assert plan.rows("SELECT * FROM note ORDER BY id") == before
    assert result["rows"] == {
        "note": {"inserted": 1, "updated": 0, "deleted": 1},
        "layer": {"inserted": 1, "updated": 0, "deleted": 0},
    }
    (commit,) = plan.get("commits", after=result["version"] - 1)["commits"]
    assert (commit["kind"], commit["restored"], commit["tag"], commit["by"]) == (
        "rollback",
        target,
        "undo all",
        "local",
    )
    assert sorted(change[:3] for change in commit["changes"]) == [
        ["d", "note", ["c"]], ["i", "layer", ["l"]], ["i", "note", ["a"]]
    ]  # fmt: skip


def test_a_rollback_writes_only_the_properties_that_differ_and_can_be_rolled_back(plan: HttpProject) -> None:  # H5
    first = plan.do(["i", "note", ["a"], {"text": "one", "size": 5}])
    second = plan.do(["u", "note", ["a"], {"text": "two"}])
    third = plan.rollback(first)
    (commit,) = plan.get("commits", after=third["version"] - 1)["commits"]
    assert commit["changes"] == [["u", "note", ["a"], {"text": "one"}, {"text": "two"}]]
    plan.rollback(second)
    assert plan.rows("SELECT text FROM note") == [["two"]]
    assert plan.rollback(second)["changed"] is False, "there are no differences"


def test_a_dry_run_lists_the_changes(plan: HttpProject) -> None:  # H7
    first = plan.do(["i", "note", ["a"], {"text": "one"}])
    plan.http.post(f"{plan.at}/versions", json={"name": "good"})
    second = plan.do(["u", "note", ["a"], {"text": "two"}])
    result = plan.rollback("good", dry_run=True)
    assert (result["version"], result["restored"], result["changed"]) == (second, first, False)
    assert result["changes"] == [["u", "note", ["a"], {"text": "one"}, {"text": "two"}]]
    assert plan.rows() == [["a", "two", None]]


def test_the_same_rollback_sent_again_has_one_effect(plan: HttpProject) -> None:  # H5
    first = plan.do(["i", "note", ["a"], {"text": "one"}])
    plan.do(["u", "note", ["a"], {"text": "two"}])
    id = ["c" * 32, 1]
    version = plan.rollback(first, id=id)["version"]
    plan.do(["u", "note", ["a"], {"text": "three"}])
    assert plan.rollback(first, id=id)["version"] == version
    assert plan.rows() == [["a", "three", None]]
    other = plan.http.post(f"{plan.at}/rollback", json={"to": 1, "id": id})
    assert error(other) == (409, "id_reused")


@pytest.mark.parametrize("since", ["renamed", "given to another version", "forgotten"])
def test_a_repeated_rollback_to_a_deleted_version_name_returns_its_first_result(
    plan: HttpProject, since: str
) -> None:  # H5
    plan.do(["i", "note", ["a"], {"text": "one"}])
    named_version = location(plan.http.post(f"{plan.at}/versions", json={"name": "good"}))
    plan.do(["u", "note", ["a"], {"text": "two"}])
    first = plan.rollback("good", id=["c" * 32, 1])
    none = plan.rollback("good", id=["c" * 32, 2])
    assert (first["changed"], none["changed"]) == (True, False)
    assert plan.rollback("good", id=["c" * 32, 2]) == none
    if since == "forgotten":
        assert plan.http.delete(named_version).status_code == 204
    else:
        assert plan.http.patch(named_version, json={"name": "older"}).status_code == 200
    if since == "given to another version":
        plan.do(["u", "note", ["a"], {"text": "three"}])
        assert plan.http.post(f"{plan.at}/versions", json={"name": "good"}).status_code == 201
    assert plan.rollback("good", id=["c" * 32, 1]) == first
    assert plan.rollback("good", id=["c" * 32, 2]) == {**none, "restored": none["version"]}


def test_a_rollback_swaps_unique_values_back(plan: HttpProject) -> None:  # H5
    first = plan.do(["i", "layer", ["a"], {"title": "x"}], ["i", "layer", ["b"], {"title": "y"}])
    plan.do(["u", "layer", ["a"], {"title": "y"}], ["u", "layer", ["b"], {"title": "x"}])
    plan.rollback(first)
    assert plan.rows("SELECT id, title FROM layer ORDER BY id") == [["a", "x"], ["b", "y"]]


def _notes(**text: Any) -> dict[str, Any]:
    properties = {"id": {"type": "string"}, "text": {"type": "string", **text}, "of": {"type": "string"}}
    properties["of"]["x-sql"] = {"references": "note"}
    return {
        "type": "object",
        "properties": {"note": {"type": "array", "items": {"type": "object", "properties": properties}}},
    }


def test_a_rollback_omits_invalid_values_only_on_request(server: ServerThread) -> None:  # H6
    plan = HttpProject(server, _notes())
    plan.do(["i", "note", ["a"], {"text": "too long"}], ["i", "note", ["b"], {"text": "b"}])
    first = plan.do(["i", "note", ["c"], {"text": "on a", "of": "a"}])
    plan.do(["d", "note", ["c"]], ["d", "note", ["a"]], ["u", "note", ["b"], {"text": "new"}])
    plan.follow(_notes(maxLength=5))
    rejected = plan.http.post(f"{plan.at}/rollback", json={"to": first})
    assert error(rejected) == (422, "invalid") and rejected.json()["error"]["errors"][0]["key"] == ["a"]
    assert plan.rows("SELECT id, text FROM note") == [["b", "new"]]
    result = plan.rollback(first, partial=True)
    assert plan.rows("SELECT id, text FROM note") == [["b", "b"]]
    assert sorted(error["key"] for error in result["skipped"]) == [["a"], ["c"]]


@pytest.mark.slow
def test_a_rollback_across_a_table_rewrite_is_rejected_or_partial(
    server: ServerThread,
) -> None:  # H6
    plan = HttpProject(server, _notes())
    first = plan.do(["i", "note", ["a"], {"text": "one"}], ["i", "note", ["b"], {"text": "b", "of": "a"}])
    plan.do(["u", "note", ["a"], {"text": "two"}], ["d", "note", ["b"]], ["i", "note", ["c"], {}])
    without = _notes()
    del without["properties"]["note"]["items"]["properties"]["of"]
    plan.follow(without)
    plan.do(["i", "note", ["d"], {"text": "late"}])
    rejected = plan.http.post(f"{plan.at}/rollback", json={"to": first})
    assert error(rejected) == (409, "contract_changed") and "of" in rejected.text
    result = plan.rollback(first, partial=True)
    assert plan.rows("SELECT * FROM note ORDER BY id") == [["a", "one"], ["b", "b"]]
    assert ["/of"] == [error["pointer"] for error in result["skipped"]]
    plan.follow(_notes())
    plan.rollback(first)
    assert plan.rows("SELECT id, text, of FROM note ORDER BY id") == [["a", "one", None], ["b", "b", "a"]]


@pytest.mark.slow
def test_history_follows_renamed_and_converted_properties(server: ServerThread) -> None:  # H4, H6, C11
    plan = HttpProject(server, _notes())
    first = plan.do(["i", "note", ["a"], {"text": "1"}], ["i", "note", ["b"], {"text": "b", "of": "a"}])
    renamed = json.loads(json.dumps(_notes()).replace('"note"', '"memo"'))
    properties = renamed["properties"]["memo"]["items"]["properties"]
    properties["size"] = {"type": "number", "x-sql": {"renamedFrom": "text"}}
    del properties["text"]
    renamed["properties"]["memo"]["x-sql"] = {"renamedFrom": "note"}
    plan.do(["u", "note", ["b"], {"text": "2"}])
    plan.follow(renamed)
    last = plan.do(["u", "memo", ["a"], {"size": 5}])
    found = plan.get("diff", **{"from": first, "to": last})
    assert [row["change"] for row in found["rows"]] == [
        ["u", "memo", ["a"], {"size": 5}, {"size": 1}],
        ["u", "memo", ["b"], {"size": 2}, {"size": None}],
    ]
    rejected = plan.http.post(f"{plan.at}/rollback", json={"to": first})
    assert error(rejected) == (409, "contract_changed") and "'b' cannot be converted to number" in rejected.text
    plan.rollback(first + 1)
    assert plan.rows("SELECT id, CAST(size AS INTEGER), of FROM memo ORDER BY id") == [["a", 1, None], ["b", 2, "a"]]


def test_a_version_diff_has_old_and_new_values_user_and_time(plan: HttpProject) -> None:  # H4
    first = plan.do(["i", "note", ["a"], {"text": "one", "size": 5}], ["i", "note", ["b"], {}])
    second = plan.do(["u", "note", ["a"], {"text": "two", "size": 6}])
    third = plan.do(["u", "note", ["a"], {"size": 5}], ["d", "note", ["b"]], ["i", "note", ["c"], {}])
    found = plan.get("diff", **{"from": first, "to": third})
    assert [row["change"] for row in found["rows"]] == [
        ["u", "note", ["a"], {"text": "two"}, {"text": "one"}],
        ["d", "note", ["b"], None, {}],
        ["i", "note", ["c"], {}],
    ]
    assert found["rows"][0]["last"] == {"text": second} and found["commits"][str(second)]["by"] == "local"
    back = plan.get("diff", **{"from": third, "to": first, "limit": 1})
    assert [row["change"][3:] for row in back["rows"]] == [[{"text": "one"}, {"text": "two"}]]
    assert len(plan.get("diff", **{"from": first, "to": third, "after": back["next"]})["rows"]) == 2


def test_row_history_names_the_last_editor_of_each_property(plan: HttpProject) -> None:  # H3
    first = plan.do(["i", "note", ["a"], {"text": "one", "size": 5}])
    second = plan.do(["u", "note", ["a"], {"text": "two"}], ["i", "note", ["b"], {"text": "two"}])
    third = plan.do(["u", "note", ["a"], {"size": 6}])
    key = json.dumps(["a"])
    found = plan.get("history", table="note", key=key)
    assert [(each["v"], len(each["changes"])) for each in found["commits"]] == [(third, 1), (second, 1), (first, 1)]
    assert found["next"] is None
    newest = plan.get("history", table="note", key=key, property="text", limit=1)
    assert [each["v"] for each in newest["commits"]] == [second] and newest["next"] == second
    assert error(plan.http.get(f"{plan.at}/history?table=note&key=a")) == (400, "bad_request")


@pytest.mark.slow
def test_the_command_line_covers_named_versions_diffs_forks_and_restores(
    server: ServerThread, plan: HttpProject
) -> None:
    def cli(*args: str) -> str:
        done = CliRunner().invoke(sharelite, [*args], env={"SHARELITE_URL": server.url, "COLUMNS": "200"})
        assert done.exit_code == 0, (args, done.output, done.exception)
        return done.output

    plan.do(["i", "note", ["a"], {"text": "one"}])
    assert cli("history", "name", plan.id, "good") == "2\n"
    plan.do(["u", "note", ["a"], {"text": "two"}], tag="worse")
    assert 'note "a": text "one" -> "two"  (local, version 3)' in cli("history", "diff", plan.id, "good")
    assert cli("history", "rollback", plan.id, "good", "--dry-run") == "note: 1 updated\n"
    assert "version 4 restores version 2" in cli("history", "rollback", plan.id, "good")
    log = cli("history", "log", plan.id)
    assert "rollback to 2: 1 of note" in log and "[good]" in log and "[worse]" in log
    assert '"two" -> "one"' in cli("history", "log", plan.id, "--table", "note", "--key", "a", "--limit", "1")
    cli("history", "rename", plan.id, "good", "better")
    assert "better" in cli("history", "versions", plan.id)
    forked = cli("projects", "fork", plan.id, server.new_name(), "--version", "better").strip()
    assert HttpProject.existing(server, forked).rows("SELECT text FROM note") == [["one"]]
    cli("history", "remove-name", plan.id, "better")


def test_a_listed_commit_has_a_summary_of_bounded_size(plan: HttpProject) -> None:  # H3
    plan.follow(_notes())
    plan.do(*(["i", "note", [f"n{number:03}"], {"text": "short"}] for number in range(300)))
    plan.do(["u", "note", ["n000"], {"text": "long" * 100}], ["d", "note", ["n001"]])
    changed, added = (commit["groups"] for commit in plan.get("history", limit=2)["commits"])
    assert added == [{"count": 300, "properties": [], "first": ["i", "note", ["n000"], {"text": "short"}]}]
    assert changed == [
        {"count": 1, "properties": [], "first": ["d", "note", ["n001"], None, {"text": "short"}]},
        {"count": 1, "properties": ["text"], "first": ["u", "note", ["n000"], {}, {}]},
    ]


def test_history_is_listed_newest_first(plan: HttpProject) -> None:  # H3
    plan.do(["i", "note", ["a"], {}], ["i", "note", ["b"], {}], tag="two notes")
    plan.rollback(1)
    first = plan.get("history", limit=2)
    assert [(each["kind"], each.get("tag"), each["rows"]) for each in first["commits"]] == [
        ("rollback", None, {"note": 2}),
        ("edit", "two notes", {"note": 2}),
    ]
    assert [each["v"] for each in plan.get("history", before=first["next"])["commits"]] == [1]
