"""Merging the changes of one project into another one that started with the same rows (SPEC H9, H10, H12)."""

from __future__ import annotations

import random
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from click.testing import CliRunner

from sharelite.__main__ import sharelite
from tests.support.http_project import HttpProject, error
from tests.support.lanes import seeds
from tests.support.server_thread import ServerThread
from tests.unit.project.test_reused_names import SWAP

ROWS = "SELECT id, text, CAST(size AS INTEGER) FROM note ORDER BY id"
#: What two users did to the same three rows.
HERE = (["u", "note", ["a"], {"text": "here"}], ["u", "note", ["b"], {"size": 3}], ["d", "note", ["c"]])
THERE = (["u", "note", ["a"], {"text": "there", "size": 5}], ["d", "note", ["b"]], ["u", "note", ["c"], {"size": 2}])


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("merging") / "data") as serving:
        yield serving


@pytest.fixture
def plan(server: ServerThread) -> HttpProject:
    created = HttpProject(server)
    created.do(*[["i", "note", [name], {"text": name, "size": 1}] for name in "abc"])
    return created


def fork(server: ServerThread, plan: HttpProject, version: int | None = None) -> HttpProject:
    body = {"name": server.new_name(), "from": {"project": plan.id, "version": version}}
    answer = server.http.post("/v1/projects", json=body)
    assert answer.status_code == 201, answer.text
    return HttpProject.existing(server, answer.json()["id"])


def request_merge(here: HttpProject, there: HttpProject, **more: Any) -> Any:
    return here.http.post(f"{here.at}/merge", json={"from": there.id, **more})


def merge(here: HttpProject, there: HttpProject, **more: Any) -> Any:
    answer = request_merge(here, there, **more)
    assert answer.status_code == 200, answer.text
    return answer.json()


@pytest.mark.slow
def test_a_merge_is_one_commit_of_the_changes_in_the_fork(server: ServerThread, plan: HttpProject) -> None:  # H9
    other = fork(server, plan)
    other.do(["u", "note", ["a"], {"text": "there"}], ["i", "note", ["d"], {"text": "new"}], ["d", "note", ["c"]])
    plan.do(["u", "note", ["a"], {"size": 7}], ["u", "note", ["b"], {"text": "here"}])
    result = merge(plan, other, tag="review")
    assert result["rows"] == {"note": {"inserted": 1, "updated": 1, "deleted": 1}} and result["changed"]
    assert plan.rows(ROWS) == [["a", "there", 7], ["b", "here", 1], ["d", "new", None]]
    (commit,) = plan.get("commits", after=result["version"] - 1)["commits"]
    assert (commit["kind"], commit["tag"], commit["source"]) == ("merge", "review", result["source"])
    assert result["source"]["project"] == other.id
    assert plan.get("history", limit=1)["commits"][0]["source"] == result["source"]


def test_a_conflict_changes_nothing(server: ServerThread, plan: HttpProject) -> None:  # H10
    other = fork(server, plan)
    other.do(
        ["u", "note", ["a"], {"text": "there", "size": 5}], ["d", "note", ["b"]], ["u", "note", ["c"], {"size": 2}]
    )
    plan.do(*HERE)
    before = plan.get("history", limit=1)["commits"][0]["v"]
    rejected = request_merge(plan, other)
    assert error(rejected) == (409, "conflict")
    assert [(each["key"], each["message"]) for each in rejected.json()["error"]["errors"]] == [
        (["a"], "text is 'here' in this project and 'there' in the other"),
        (["b"], "changed in this project and deleted in the other"),
        (["c"], "deleted in this project and changed in the other"),
    ]
    assert plan.get("history", limit=1)["commits"][0]["v"] == before
    result = merge(plan, other, dry_run=True)
    assert not result["changed"] and result["conflicting"] == 3
    assert result["conflicts"][0]["property"] == "text" and result["conflicts"][0]["base"] == "a"
    assert plan.rows(ROWS) == [["a", "here", 1], ["b", "b", 3]]


@pytest.mark.parametrize(
    ("prefer", "rows"),
    [("ours", [["a", "here", 5], ["b", "b", 3]]), ("theirs", [["a", "there", 5], ["c", "c", 2]])],
)
def test_a_merge_can_prefer_either_side(
    server: ServerThread, plan: HttpProject, prefer: str, rows: list[Any]
) -> None:  # H10
    other = fork(server, plan)
    other.do(
        ["u", "note", ["a"], {"text": "there", "size": 5}], ["d", "note", ["b"]], ["u", "note", ["c"], {"size": 2}]
    )
    plan.do(*HERE)
    assert merge(plan, other, prefer=prefer)["conflicting"] == 3
    assert plan.rows(ROWS) == rows


def test_a_second_merge_starts_after_the_first(server: ServerThread, plan: HttpProject) -> None:  # H12
    other = fork(server, plan)
    other.do(["u", "note", ["a"], {"text": "one"}])
    merge(plan, other)
    other.do(["u", "note", ["a"], {"text": "two"}])
    assert merge(plan, other)["conflicting"] == 0, "changes that were already merged do not conflict"
    plan.do(["u", "note", ["a"], {"text": "three"}], ["u", "note", ["b"], {"size": 9}])
    back = merge(other, plan)
    assert back["conflicting"] == 0 and back["source"]["project"] == plan.id
    assert other.rows(ROWS) == plan.rows(ROWS) == [["a", "three", 1], ["b", "b", 9], ["c", "c", 1]]
    assert merge(plan, other)["changed"] is False and merge(other, plan)["changed"] is False


def test_identical_changes_on_both_sides_are_not_repeated(server: ServerThread, plan: HttpProject) -> None:  # H12
    other = fork(server, plan)
    for each in (plan, other):
        each.do(["u", "note", ["a"], {"text": "x"}], ["d", "note", ["c"]])
    assert merge(plan, other)["rows"] == {}
    plan.do(["u", "note", ["a"], {"text": "a"}], ["i", "note", ["c"], {"text": "again"}])
    assert merge(plan, other)["changed"] is False
    assert plan.rows(ROWS) == [["a", "a", 1], ["b", "b", 1], ["c", "again", None]]


@pytest.mark.slow
def test_concurrent_merges_do_not_interfere(server: ServerThread, plan: HttpProject) -> None:  # H12
    other = fork(server, plan)
    for round in range(5):
        plan.do(["u", "note", ["a"], {"text": f"here {round}"}])
        other.do(["u", "note", ["b"], {"text": f"there {round}"}])
        with ThreadPoolExecutor(2) as both:
            assert all(both.map(lambda pair: merge(*pair), ((plan, other), (other, plan))))
        plan.do(["u", "note", ["b"], {"text": "b"}])
        result = merge(plan, other)
        assert result["conflicting"] == 0 and plan.rows(ROWS)[1] == ["b", "b", 1], (round, result)
        merge(other, plan)
        assert plan.rows(ROWS) == other.rows(ROWS)


def test_different_rows_with_the_same_generated_key_conflict(server: ServerThread) -> None:  # H10
    items = {
        "type": "object",
        "required": ["id"],
        "properties": {"id": {"type": "integer"}, "text": {"type": "string"}},
    }
    plan = HttpProject(server, {"type": "object", "properties": {"item": {"type": "array", "items": items}}})
    other = fork(server, plan)
    for each, text in ((plan, "mine"), (other, "yours")):
        each.rows(f"INSERT INTO item(text) VALUES ('{text}')")
    rejected = request_merge(plan, other)
    assert error(rejected) == (409, "conflict")
    assert rejected.json()["error"]["errors"][0]["message"] == "inserted in both projects with different values"


def test_two_forks_of_one_version_can_be_merged(server: ServerThread, plan: HttpProject) -> None:  # H9
    version = plan.do(["u", "note", ["a"], {"size": 4}])
    one = fork(server, plan, version)
    two = fork(server, plan, version)
    two.do(["u", "note", ["b"], {"text": "two"}])
    merge(one, two)
    assert one.rows(ROWS) == two.rows(ROWS)


def test_unrelated_projects_cannot_be_merged(server: ServerThread, plan: HttpProject) -> None:  # H9
    assert error(request_merge(plan, HttpProject(server))) in ((409, "unrelated"), (409, "contract_changed"))
    assert error(request_merge(plan, plan)) == (400, "bad_request")
    assert plan.http.post(f"{plan.at}/merge", json={"from": "0" * 32}).status_code == 404


def test_a_fork_can_be_merged_after_a_property_was_added(server: ServerThread, plan: HttpProject) -> None:  # H9
    other = fork(server, plan)
    other.do(["u", "note", ["a"], {"text": "there"}])
    document = server.http.get(f"/v1/contracts/{plan.contract}").json()["document"]
    document["properties"]["note"]["items"]["properties"]["added"] = {"type": "string"}
    plan.follow(document)
    merge(plan, other)
    assert plan.rows(ROWS)[0] == ["a", "there", 1]


def test_a_new_reference_to_a_deleted_row_is_a_conflict(server: ServerThread, plan: HttpProject) -> None:  # H10
    plan.do(["i", "layer", ["l"], {"title": "L"}])
    other = fork(server, plan)
    other.do(["i", "note", ["d"], {"layer": "l"}], ["u", "note", ["b"], {"size": 8}])
    plan.do(["d", "layer", ["l"]])
    rejected = request_merge(plan, other)
    assert error(rejected) == (409, "conflict") and rejected.json()["error"]["errors"][0]["key"] == ["l"]
    other.do(["u", "note", ["d"], {"layer": None}])
    merge(plan, other)
    assert plan.rows(ROWS) == [["a", "a", 1], ["b", "b", 8], ["c", "c", 1], ["d", None, None]]


def test_a_merge_that_a_unique_value_forbids_is_rejected(server: ServerThread, plan: HttpProject) -> None:  # H9
    other = fork(server, plan)
    other.do(["i", "layer", ["l"], {"title": "L"}])
    plan.do(["i", "layer", ["m"], {"title": "L"}])
    assert request_merge(plan, other).json()["error"]["code"] == "unique"


def test_the_same_merge_sent_again_has_one_effect(server: ServerThread, plan: HttpProject) -> None:  # H9
    other = fork(server, plan)
    other.do(["u", "note", ["a"], {"text": "there"}])
    id = ["5" * 32, 1]
    first = merge(plan, other, id=id)
    plan.do(["u", "note", ["a"], {"text": "later"}])
    again = merge(plan, other, id=id)
    assert (again["version"], again["source"], again["rows"]) == (first["version"], first["source"], first["rows"])
    assert plan.rows(ROWS)[0] == ["a", "later", 1]
    assert error(request_merge(plan, other, id=id, prefer="ours")) == (409, "id_reused")


def test_the_command_line_merges_projects(server: ServerThread, plan: HttpProject) -> None:  # H9
    other = fork(server, plan)
    other.do(["u", "note", ["a"], {"text": "there"}], ["u", "note", ["b"], {"size": 2}])
    plan.do(["u", "note", ["a"], {"text": "here"}])

    def cli(*args: str) -> str:
        done = CliRunner().invoke(sharelite, ("history", *args), env={"SHARELITE_URL": server.url, "COLUMNS": "200"})
        return f"{done.output}{done.exception or ''}"

    assert "note a: text is 'here' in this project and 'there' in the other" in cli("merge", plan.id, other.id)
    assert cli("merge", plan.id, other.id, "--dry-run").startswith("note: 1 updated\nconflict: note")
    assert "note: 2 updated" in cli("merge", plan.id, other.id, "--prefer", "theirs")
    assert "merge: from" in cli("log", plan.id)


def step(rng: random.Random, plan: HttpProject) -> None:
    there = [row[0] for row in plan.rows(ROWS)]
    gone = [name for name in "abcdef" if name not in there]
    what = rng.choice("uuiddpplk")
    layer = rng.choice("lm")
    if what == "k":
        plan.do(["d", "layer", [layer]])
    elif what == "l" and there:
        plan.do(["s", "layer", [layer], {}], ["u", "note", [rng.choice(there)], {"layer": layer}])
    elif what == "p" and there:
        plan.do(["s", "note.points", [rng.choice(there), rng.choice("vw")], {"x": rng.randrange(3)}])
    elif what == "i" and gone:
        plan.do(["i", "note", [rng.choice(gone)], {"text": rng.choice("xyz"), "size": rng.randrange(3)}])
    elif what == "d" and there:
        plan.do(["d", "note", [rng.choice(there)]])
    elif there:
        values = rng.choice([{"text": rng.choice("xyz")}, {"size": rng.randrange(3)}])
        plan.do(["u", "note", [rng.choice(there)], values])


@pytest.mark.slow
@pytest.mark.parametrize("seed", seeds(4, 40))
def test_merging_in_both_directions_gives_equal_rows(
    server: ServerThread, plan: HttpProject, seed: int
) -> None:  # H9, H10, H11, H12
    """After merging in both directions, both projects are equal, and the second merge has no conflicts."""
    rng = random.Random(seed)
    pair = [plan, fork(server, plan)]
    for _ in range(4):
        for _ in range(rng.randrange(1, 8)):
            step(rng, rng.choice(pair))
        rng.shuffle(pair)
        here, there = pair
        merge(here, there, prefer=rng.choice(("ours", "theirs")))
        assert merge(there, here, prefer="theirs")["conflicting"] == 0, "the second merge must have no conflicts"
        for table in ("layer", "note", "note.points"):
            everything = f'SELECT * FROM "{table}" ORDER BY 1, 2'
            assert here.rows(everything) == there.rows(everything)
    assert not merge(*pair)["changed"]


def test_a_fork_cannot_be_merged_after_names_were_swapped(server: ServerThread) -> None:  # H9
    plan = HttpProject(server, SWAP[0].document)
    other = fork(server, plan)
    other.do(["i", "item", ["1"], {"a": "there"}])
    for contract in (*SWAP[1:], SWAP[0]):
        plan.follow(contract.document)
    assert error(request_merge(plan, other)) == (409, "contract_changed")
