"""Filtered copies: projects that contain a part of another one, and follow it (SPEC E)."""

from __future__ import annotations

import json
import random
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from sharelite.app import create_app
from sharelite.auth import Identity, Role
from sharelite.project.filtered_copy_update import version_of
from sharelite.schema.contract import Contract
from sharelite.schema.contract_files import read
from sharelite.schema.contract_filter import TableFilter, filtered_contract
from sharelite.storage.checksums import PAGE_SIZE
from tests.support.http_project import HttpProject, error
from tests.support.server_process import RunningServer
from tests.support.server_thread import TEXT, TIMEOUT, ServerThread

ROOT = Path(__file__).resolve().parents[2]
NUMBER = {"type": "number"}
PLAN: dict[str, Any] = {
    "title": "A plan",
    "type": "object",
    "properties": {
        "scene": {"type": "object", "properties": {"title": TEXT, "budget": {"type": "integer"}}},
        "item": {
            "type": "array",
            "x-sql": {"fulltext": ["title", "text.note"]},
            "items": {
                "type": "object",
                "required": ["id", "title"],
                "properties": {
                    "id": TEXT,
                    "title": TEXT,
                    "public": {"type": "boolean", "default": True},
                    "price": NUMBER,
                    "text": {"type": "object", "properties": {"font": TEXT, "note": TEXT}},
                    "any": {"type": ["integer", "number", "string"]},
                    "owner": {"type": "string", "x-sql": {"references": "staff"}},
                    "points": {
                        "type": "array",
                        "items": {"type": "object", "properties": {"x": {"type": "integer"}, "secret": TEXT}},
                    },
                },
            },
        },
        "staff": {"type": "array", "items": {"type": "object", "required": ["id"], "properties": {"id": TEXT}}},
    },
}
ONLY = {
    "item": {"properties": ["title", "text.font", "any", "points.x"], "where": "public"},
    "scene": {"properties": ["title"]},
}
ITEMS = "SELECT * FROM item ORDER BY id"
POINTS = 'SELECT * FROM "item.points" ORDER BY 1, 2'
HIDDEN = "hush-hush"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("filtered") / "data") as serving:
        yield serving


def request_copy(server: ServerThread, origin: HttpProject, only: Any, **more: Any) -> Any:
    body = {"name": server.new_name(), "from": {"project": origin.id, "only": only}, **more}
    return server.http.post("/v1/projects", json=body)


def create_copy(server: ServerThread, origin: HttpProject, only: Any = ONLY, **more: Any) -> HttpProject:
    created = request_copy(server, origin, only, **more)
    assert created.status_code == 201, created.text
    return HttpProject.existing(server, created.json()["id"])


def wait_for_value(found: Callable[[], Any], expected: Any) -> None:
    deadline = time.monotonic() + TIMEOUT
    while (last := found()) != expected:
        assert time.monotonic() < deadline, last
        time.sleep(0.01)


def test_a_filtered_copy_has_the_selected_data_and_follows_its_origin(server: ServerThread) -> None:  # E1, E2, E5
    origin = HttpProject(server, PLAN)
    version = origin.do(
        ["i", "staff", ["boss"], {}],
        [
            "i",
            "item",
            ["a"],
            {"title": "A", "price": 2.5, "text.font": "f", "text.note": "n", "any": 1, "owner": "boss"},
        ],
        ["i", "item", ["b"], {"title": "B", "public": False}],
        ["i", "item.points", ["a", "1"], {"_order": "a0", "x": 1, "secret": "s"}],
        ["i", "item.points", ["b", "1"], {"_order": "a0", "x": 2, "secret": "s"}],
        ["u", "scene", [1], {"title": "T", "budget": 5}],
    )
    part = create_copy(server, origin)
    assert (part.rows(ITEMS), part.rows(POINTS)) == ([["a", "A", "f", 1]], [["a", "1", "a0", 1]])
    assert part.rows("SELECT * FROM scene") == [[1, "T"]]
    epoch = origin.http.get(f"{origin.at}/snapshot").json()["epoch"]
    assert part.get("history")["commits"][0]["tag"] == f"{version}@{epoch}"

    origin.do(["u", "item", ["b"], {"public": True}])
    wait_for_value(lambda: part.rows(POINTS), [["a", "1", "a0", 1], ["b", "1", "a0", 2]])
    origin.do(["u", "item", ["a"], {"public": False}], ["u", "item", ["b"], {"any": 1.0}])
    wait_for_value(lambda: part.rows(ITEMS), [["b", "B", None, 1.0]])
    assert part.rows(POINTS) == [["b", "1", "a0", 2]]


def test_a_filtered_copy_matches_its_origin_after_random_edits(server: ServerThread) -> None:  # E2, E5
    rng = random.Random(5)
    origin = HttpProject(server, PLAN)
    part = create_copy(server, origin)
    source = "FROM item_full WHERE public"
    query = f'SELECT id, title, "text.font", any FROM item WHERE id IN (SELECT id {source}) ORDER BY id'
    inside = f'WHERE "_parent.id" IN (SELECT id {source}) ORDER BY 1, 2'
    points = f'SELECT "_parent.id", _id, _order, x FROM "item.points" {inside}'
    for _ in range(25):
        for _ in range(rng.randrange(1, 4)):
            id = rng.choice("abcdef")
            values = {"title": rng.choice("xyz"), "public": rng.choice([True, False, None]), "price": rng.random()}
            inner = [["s", "item.points", [id, rng.choice("12")], {"_order": "a0", "x": rng.randrange(9)}]]
            origin.do(*([["d", "item", [id]]] if rng.random() < 0.3 else [["s", "item", [id], values], *inner]))
        wait_for_value(lambda: (part.rows(ITEMS), part.rows(POINTS)), (origin.rows(query), origin.rows(points)))


@pytest.mark.parametrize(
    ("tag", "version"), [("7@now", 7), ("7@before", None), ("7", None), ("x@now", None), (None, None)]
)
def test_a_version_tag_counts_only_in_the_current_log(tag: str | None, version: int | None) -> None:  # E5
    assert version_of(tag, "now") == version


def test_a_large_filtered_copy_is_created_by_several_mutations(server: ServerThread) -> None:  # E1
    origin = HttpProject(server, PLAN)
    for start in range(0, 12_000, 4000):
        origin.do(*[["i", "item", [f"{n:05}"], {"title": "x"}] for n in range(start, start + 4000)])
    part = create_copy(server, origin, {"item": {}})
    assert part.rows("SELECT count(*), min(id), max(id) FROM item") == [[12_000, "00000", "11999"]]


@pytest.mark.parametrize(
    ("only", "header"),
    [
        ({}, "select at least one table"),
        ({"nothing": {}}, "available: scene, item, staff"),
        ({"item.points": {}}, "does not exist"),
        ({"item": {"properties": ["tilte"]}}, "'tilte' does not exist; available: id, title"),
        ({"scene": {"where": "1"}}, "a singleton"),
        ({"item": {"where": "pubic"}}, "no such column: pubic"),
        ({"item": {"where": "id IN (SELECT id FROM staff)"}}, "subqueries prohibited"),
        ({"item": {"where": "random() > 0"}}, "non-deterministic"),
        ({"item": {"where": "public) OR (id = 'b'"}}, None),
        ({"item": {"where": "1); DROP TABLE item; --"}}, "where"),
        ({"item": {"where": "public -- and nothing else"}}, None),
    ],
)
def test_an_invalid_filter_is_rejected_with_its_location(
    server: ServerThread, only: Any, header: str | None
) -> None:  # E3
    origin = HttpProject(server, PLAN)
    origin.do(["i", "item", ["b"], {"title": "B", "public": False}])
    answer = request_copy(server, origin, only)
    if header is None:
        assert answer.status_code == 201, answer.text
        return
    assert answer.status_code in (400, 422), answer.text
    assert header in answer.text
    assert len(server.http.get("/v1/projects", params={"name": "item"}).json()["projects"]) == 0


def test_no_file_of_a_filtered_copy_contains_excluded_data(server: ServerThread) -> None:  # E4
    origin = HttpProject(server, PLAN)
    rows = [["i", "item", [f"{HIDDEN}-{n}"], {"title": HIDDEN, "public": False}] for n in range(50)]
    rows += [["i", "item", [f"{n}"], {"title": "seen", "text.note": HIDDEN, "price": 1}] for n in range(50)]
    points = [["i", "item.points", [f"{n}", "1"], {"_order": "a0", "x": n, "secret": HIDDEN}] for n in range(50)]
    origin.do(*rows, *points, ["i", "staff", [HIDDEN], {}])
    part = create_copy(server, origin)
    origin.do(["u", "item", ["1"], {"text.note": HIDDEN + "!", "title": "moved"}])
    wait_for_value(lambda: part.rows("SELECT title FROM item WHERE id='1'"), [["moved"]])
    assert part.get("search", text="moved")["rows"] and not part.get("search", text="hush")["rows"]
    assert part.http.get(f"{part.at}/db").status_code == 200
    backend = server.app.state.backend
    snapshot = backend.snapshot_stores.of(part.id).newest()
    chunks = [backend.snapshot_stores.chunks.read(snapshot.manifest.chunk(n)) for n in range(snapshot.manifest.count())]
    files = [
        path.read_bytes() for path in (server.app.settings.data / "projects" / part.id).rglob("*") if path.is_file()
    ]
    assert len(files) >= 3 and chunks
    for content in (*files, *chunks):
        assert HIDDEN.encode() not in content and b"price" not in content and b"staff" not in content


def test_a_filtered_copy_is_read_only_but_can_be_renamed_and_deleted(server: ServerThread) -> None:  # E6
    part = create_copy(server, HttpProject(server, PLAN))
    for answer in (
        part.http.post(f"{part.at}/mutations", json={"changes": [["u", "scene", [1], {"title": "mine"}]]}),
        part.http.post(f"{part.at}/sql", json={"statements": ["DELETE FROM item"]}),
        part.http.post(f"{part.at}/sql", json={"statements": ["CREATE TABLE mine(x)"]}),
        part.http.post(f"{part.at}/rollback", json={"to": 1}),
        part.http.post(f"{part.at}/transactions", json={"mode": "immediate"}),
    ):
        assert error(answer) == (403, "forbidden"), answer.text
        assert "edit the original project" in answer.text
    with server.open(part.id) as ws:
        assert ws.welcome["role"] == "reader"
    assert part.http.patch(part.at, json={"name": server.new_name(), "public": True}).json()["follows"] is True
    assert part.http.delete(part.at).status_code == 204


def test_a_filtered_copy_follows_another_contract(server: ServerThread) -> None:  # E7
    origin = HttpProject(server, PLAN)
    origin.do(["i", "item", ["a"], {"title": "A"}])
    part = create_copy(server, origin)
    full_copy = create_copy(server, origin, {"item": {}})
    more: Any = Contract.parse(PLAN).document | {}
    item = more["properties"]["item"]["items"]
    item = {**item, "properties": {**item["properties"], "size": {"type": "integer"}}}
    more["properties"] = {**more["properties"], "item": {**more["properties"]["item"], "items": item}}
    origin.follow(more)
    origin.do(["u", "item", ["a"], {"size": 4}])
    wait_for_value(lambda: "size" in full_copy.http.get(f"{full_copy.at}/contract").text, True)
    wait_for_value(lambda: full_copy.rows("SELECT size FROM item"), [[4]])

    tight = {**item, "required": ["id", "title", "size"]}
    more["properties"] = {**more["properties"], "item": {**more["properties"]["item"], "items": tight}}
    origin.follow(more)
    wait_for_value(lambda: '"size"]' in full_copy.http.get(f"{full_copy.at}/contract").text.replace(" ", ""), True)
    wait_for_value(lambda: full_copy.rows("SELECT id, size FROM item"), [["a", 4]])

    del item["properties"]["text"]
    item["x-sql"] = {"fulltext": ["title"]}
    more["properties"]["item"] = {"type": "array", "items": item}
    origin.follow(more)
    wait_for_value(lambda: "text.font" in str(part.http.get(part.at).json()["problem"]), True)
    assert part.rows("SELECT id, title FROM item") == [["a", "A"]], "the copy is unchanged"


def test_a_filtered_copy_follows_renamed_tables_and_properties(server: ServerThread) -> None:  # E7, C300
    origin = HttpProject(server, PLAN)
    origin.do(["i", "item", ["a"], {"title": "A", "text.font": "serif"}])
    part = create_copy(server, origin, {"item": {"properties": ["title", "text.font"]}})
    thing = json.loads(json.dumps(PLAN["properties"]["item"]).replace('"title"', '"name"').replace('"font"', '"face"'))
    thing["x-sql"]["renamedFrom"] = "item"
    thing["items"]["properties"]["name"] = {**TEXT, "x-sql": {"renamedFrom": "title"}}
    thing["items"]["properties"]["text"]["properties"]["face"] = {**TEXT, "x-sql": {"renamedFrom": "font"}}
    others = {name: table for name, table in PLAN["properties"].items() if name != "item"}
    origin.follow({**PLAN, "properties": {**others, "thing": thing}})
    wait_for_value(lambda: '"thing"' in part.http.get(f"{part.at}/contract").text, True)
    wait_for_value(lambda: part.rows('SELECT id, name, "text.face" FROM thing'), [["a", "A", "serif"]])
    assert part.http.get(part.at).json()["problem"] is None


def test_a_failing_filter_condition_leaves_the_copy_unchanged(server: ServerThread) -> None:  # E3, E7
    origin = HttpProject(server, PLAN)
    only = {"item": {"properties": ["title"], "where": "json_extract(title, '$.seen')"}}
    part = create_copy(server, origin, only)
    origin.do(["i", "item", ["a"], {"title": '{"seen": 1}'}])
    wait_for_value(lambda: part.rows("SELECT id FROM item"), [["a"]])
    origin.do(["i", "item", ["b"], {"title": "not JSON"}])
    wait_for_value(lambda: "malformed JSON" in str(part.http.get(part.at).json()["problem"]), True)
    assert part.rows("SELECT id FROM item") == [["a"]]
    assert "malformed JSON" in request_copy(server, origin, only).text
    assert origin.do(["d", "item", ["b"]]), "the origin is unaffected"
    wait_for_value(lambda: part.http.get(part.at).json()["problem"], None)


def test_a_damaged_filtered_copy_does_not_affect_its_origin(server: ServerThread) -> None:  # E7
    origin = HttpProject(server, PLAN)
    origin.do(*[["i", "item", [f"{n}"], {"title": "x" * 500}] for n in range(500)])
    part = create_copy(server, origin, {"item": {}})
    path = server.app.settings.data / "projects" / part.id / "data.db-wal"
    frames = range(32 + 24, path.stat().st_size, 24 + PAGE_SIZE)
    with path.open("r+b") as file:
        for page in frames:
            file.seek(page)
            file.write(b"\xff" * 64)
    server.app.state.backend.filtered_copies._copied.clear()
    origin.do(["u", "item", ["1"], {"title": "after it"}])
    title = "SELECT title FROM item WHERE id='1'"
    assert origin.rows(title) == [["after it"]]
    wait_for_value(lambda: part.http.post(f"{part.at}/sql", json={"statements": [title]}).text.count("after it"), 1)


#: Takes several seconds for a thousand rows.
SLOW = "length(hex(zeroblob(10000000 + price))) > 0"


def test_a_slow_comparison_does_not_delay_the_deletion_of_its_origin(server: ServerThread) -> None:  # E350
    origin = HttpProject(server, PLAN)
    origin.do(*[["i", "item", [str(n)], {"title": "x", "price": n}] for n in range(3000)])
    with ThreadPoolExecutor() as pool:
        pending = pool.submit(request_copy, server, origin, {"item": {"where": SLOW}})
        of = {"origin": origin.id, "only": {"item": {"where": SLOW}}}
        wait_for_value(
            lambda: of in [each["filtered_copy"] for each in server.http.get("/v1/projects").json()["projects"]], True
        )
        time.sleep(0.5)  # the comparison begins at once
        started = time.monotonic()
        server.http.delete(origin.at)
        assert time.monotonic() - started < 3
        assert error(pending.result()) == (404, "not_found")


def test_a_slow_comparison_does_not_delay_the_end_of_the_server(tmp_path: Path) -> None:  # E350
    with ServerThread(tmp_path / "data") as server:
        origin = HttpProject(server, PLAN)
        create_copy(server, origin, {"item": {"where": SLOW}})
        origin.do(*[["i", "item", [str(n)], {"title": "x", "price": n}] for n in range(3000)])
        time.sleep(0.5)  # the comparison begins within 0.1 s
        started = time.monotonic()
    assert time.monotonic() - started < 4


def test_a_filtered_copy_survives_the_deletion_of_its_origin(server: ServerThread) -> None:  # E7
    origin = HttpProject(server, PLAN)
    origin.do(["i", "item", ["a"], {"title": "A"}])
    part = create_copy(server, origin)
    assert origin.http.delete(origin.at).status_code == 204
    assert part.rows("SELECT id FROM item") == [["a"]]
    assert part.http.get(part.at).json()["filtered_copy"] is None


def test_a_filtered_copy_resumes_after_a_kill(tmp_path: Path) -> None:  # E8
    with RunningServer(tmp_path / "data") as server:
        origin = server.create("origin", PLAN)
        body = {"name": "part", "from": {"project": origin, "only": {"item": {"properties": ["title"]}}}}
        part = server.request("POST", "/v1/projects", body)[1]["id"]
        asks = {"statements": ["SELECT title FROM item ORDER BY id"]}

        def titles() -> Any:
            return server.request("POST", f"/v1/projects/{part}/sql", asks)[1]["results"][0]["rows"]

        for number in range(3):
            change = ["i", "item", [str(number)], {"title": str(number)}]
            assert server.request("POST", f"/v1/projects/{origin}/mutations", {"changes": [change]})[0] == 200
            server.kill()
            server.start()
            wait_for_value(titles, [[str(each)] for each in range(number + 1)])


def lost_row(server: ServerThread) -> tuple[HttpProject, int]:
    """A filtered copy from which a row was removed, and the last version that had it."""
    origin = HttpProject(server, PLAN)
    origin.do(["i", "item", ["a"], {"title": HIDDEN}], ["i", "item", ["b"], {"title": "B"}])
    part = create_copy(server, origin)
    before = int(part.get("snapshot")["version"])
    origin.do(["u", "item", ["a"], {"public": False}])
    wait_for_value(lambda: len(part.rows(ITEMS)), 1)
    return part, before


@pytest.mark.parametrize(
    ("path", "code"),
    [
        ("/db?version={before}", "version_gone"),
        ("/snapshot?version={before}", "version_gone"),
        ("/export?format=json&version={before}", "version_gone"),
        ("/export?format=ndjson", "version_gone"),
        ("/diff?from={before}", "version_gone"),
        ("/commits", "reset"),
        ("/commits?after={before}", "reset"),
    ],
)
def test_old_versions_of_a_filtered_copy_hide_removed_rows(server: ServerThread, path: str, code: str) -> None:  # E230
    part, before = lost_row(server)
    header_sets: list[dict[str, str]] = [{}]
    if "commits" in path:
        header_sets += [
            {"accept": "application/x-ndjson"},
            {"accept": "text/event-stream", "last-event-id": str(before)},
        ]
    for headers in header_sets:
        answer = server.http.get(part.at + path.format(before=before), headers=headers)
        assert (error(answer), HIDDEN in answer.text) == ((410, code), False)


def test_queries_forks_and_row_history_hide_removed_rows(server: ServerThread) -> None:  # E230
    part, before = lost_row(server)
    answer = server.http.post(f"{part.at}/sql", json={"statements": [ITEMS], "at": before})
    assert error(answer) == (410, "version_gone")
    body = {"name": server.new_name(), "from": {"project": part.id, "version": before}}
    assert error(server.http.post("/v1/projects", json=body)) == (410, "version_gone")
    assert part.get("history", table="item", key='["a"]')["commits"] == []
    assert part.get("history")["commits"] == []


def test_snapshots_with_a_removed_row_are_deleted_at_once(server: ServerThread) -> None:  # E230
    origin = HttpProject(server, PLAN)
    origin.do(["i", "item", ["a"], {"title": HIDDEN}])
    part = create_copy(server, origin, public=True)
    snapshot = part.get("snapshot")
    headers = {"range": "bytes=0-4095"}
    assert server.http.get(snapshot["url"], headers=headers).status_code == 206
    origin.do(["u", "item", ["a"], {"public": False}])
    wait_for_value(lambda: part.rows(ITEMS), [])
    gone = server.http.get(snapshot["url"], headers=headers)
    assert gone.status_code == 410
    newest = gone.json()["snapshot"]
    assert newest["version"] > snapshot["version"] and newest["hash"] == part.get("snapshot")["hash"]
    assert HIDDEN.encode() not in server.http.get(newest["url"]).content


def test_loaded_clients_keep_their_feed_of_a_filtered_copy(server: ServerThread) -> None:  # E231
    origin = HttpProject(server, PLAN)
    origin.do(["i", "item", ["a"], {"title": HIDDEN}])
    part = create_copy(server, origin)
    loaded = json.loads(server.http.get(f"{part.at}/db").headers["sharelite-rights"])["loaded"]
    before = int(part.get("snapshot")["version"])
    origin.do(["u", "item", ["a"], {"public": False}])
    wait_for_value(lambda: part.rows(ITEMS), [])
    with server.open(part.id, cursor=before, loaded=loaded) as ws:
        assert ws.receive()["commits"][0]["changes"][0][:3] == ["d", "item", ["a"]]
    forged = f"{before}.{loaded.partition('.')[2][::-1]}"
    for header in (None, "", forged, loaded.replace(str(before), "1", 1)):
        with server.open(part.id, cursor=before, loaded=header) as ws:
            assert ws.receive()["type"] == "reset"


def test_removed_rows_stay_hidden_after_a_restart(tmp_path: Path) -> None:  # E230
    with ServerThread(tmp_path / "data") as server:
        part, before = lost_row(server)
        present = int(part.get("snapshot")["version"])
    with ServerThread(tmp_path / "data") as server:
        for version, status in ((before, 410), (present, 200)):
            assert server.http.get(f"{part.at}/db?version={version}").status_code == status


def test_the_origin_is_hidden_from_users_without_access_to_it(tmp_path: Path) -> None:  # E1, E9
    grants: dict[str | None, tuple[tuple[str, Role], ...]] = {"boss": (("*", "owner"),), "guest": (("part*", "owner"),)}

    async def authenticate(token: str | None, connection: object) -> Identity | None:
        return Identity(str(token), grants[token]) if token in grants else None

    with ServerThread(
        tmp_path / "data", create_app(tmp_path / "data", authenticate=authenticate), token="boss"
    ) as server:
        origin = HttpProject(server, PLAN)
        body = {"name": "part one", "from": {"project": origin.id, "only": {"item": {}}}}
        created = server.http.post("/v1/projects", json=body).json()
        assert created["filtered_copy"] == {"origin": origin.id, "only": {"item": {}}}
        guest = {"authorization": "Bearer guest"}
        seen = server.http.get(f"/v1/projects/{created['id']}", headers=guest).json()
        assert (seen["follows"], seen["filtered_copy"], seen["role"]) == (True, None, "owner")
        server.app.state.backend.filtered_copies.problems[created["id"]] = f"no such column: {HIDDEN}"
        problems = [
            server.http.get(f"/v1/projects/{created['id']}", headers=who).json()["problem"] for who in (guest, {})
        ]
        assert [HIDDEN in each for each in problems] == [False, True]
        assert error(server.http.post("/v1/projects", json={**body, "name": "part two"}, headers=guest)) == (
            404,
            "not_found",
        )


@pytest.mark.parametrize("path", sorted((ROOT / "contracts").glob("*.json")), ids=lambda path: path.name)
def test_a_filtered_copy_of_everything_has_the_columns_of_its_origin(path: Path) -> None:  # E2
    origin = read(path)
    whole = filtered_contract(
        origin, {name: TableFilter() for name, table in origin.tables.items() if table.parent is None}
    )
    for name, table in origin.tables.items():
        mine = whole.tables[name]
        assert (mine.types, mine.key, mine.order) == (table.types, table.key, table.order)
        for column in table.columns.values():
            here = mine.columns[column.name]
            assert (here.form, here.default, here.required) == (column.form, column.default, column.required)
