"""Shared text on the server: compaction, direct writes and hostile updates (SPEC Y)."""

from __future__ import annotations

import asyncio
import base64
import random
import secrets
import time
from collections.abc import Iterator
from io import BytesIO
from pathlib import Path
from typing import Any
from zipfile import ZipFile

import pytest
from pycrdt import Doc, Text

from sharelite.access.auth import Identity
from sharelite.app import create_app
from sharelite.catalog import text_compaction
from sharelite.config import BackupPolicy
from sharelite.project.text.shared_text import Compaction, StoredText
from sharelite.storage.folder_store import open_store
from sharelite.sync.mutations.text_limits import MAX_BYTES
from sharelite.sync.text.yjs_update import encode_number
from tests.support.backup_stores import wait_for_backup
from tests.support.http_project import HttpProject, error
from tests.support.import_export import export_bytes
from tests.support.in_process_cluster import in_process_cluster
from tests.support.server_thread import TIMEOUT, ServerThread

pytestmark = [pytest.mark.slow, pytest.mark.portable]

UPDATES = "note.body._updates"


def contract(name: str = "body", **sql: Any) -> dict[str, Any]:
    text = {"type": "string", "x-sql": {"sharedText": "plain", "fulltext": True, **sql}}
    row = {"type": "object", "properties": {"id": {"type": "string"}, name: text}}
    return {"type": "object", "properties": {"note": {"type": "array", "items": row}}}


def update(data: bytes) -> list[Any]:
    return ["i", UPDATES, ["n", secrets.token_hex(8)], {"data": {"$b": base64.b64encode(data).decode()}}]


def typed(*words: str) -> list[list[Any]]:
    """One change for each word that a user appends."""
    doc: Doc[Text] = Doc()
    text = doc.get("text", type=Text)
    changes = []
    for word in words:
        before = doc.get_state()
        text += word
        changes.append(update(doc.get_update(before)))
    return changes


def wait_for(plan: HttpProject, value: str, column: str = "body") -> None:
    end = time.monotonic() + TIMEOUT
    while (found := plan.rows(f"SELECT {column} FROM note")) != [[value]]:
        assert time.monotonic() < end, found
        time.sleep(0.05)


async def authenticate(token: str | None, connection: Any) -> Identity | None:
    """Other tokens than `boss` name the property of a note that the user may change."""
    if token == "boss":
        return Identity(token, admin=True)
    return Identity("guest", {"default": {"role": {"note": {"write": True, "change": [token]}}}})


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    data = tmp_path_factory.mktemp("texts") / "data"
    with ServerThread(data, create_app(data, authenticate=authenticate), token="boss") as serving:
        yield serving


@pytest.fixture
def plan(server: ServerThread) -> HttpProject:
    plan = HttpProject(server, contract())
    plan.do(["i", "note", ["n"], {}])
    return plan


def test_typed_text_reaches_sql_search_and_exports(plan: HttpProject) -> None:  # Y2
    plan.do(*typed("北京", " harbour"))
    wait_for(plan, "北京 harbour")
    assert plan.rows(f'SELECT compacted FROM "{UPDATES}"') == [[1]]
    assert plan.rows("SELECT count(*) FROM note_fulltext('harbour')") == [[1]]
    assert plan.get("export", format="json") == {"note": [{"id": "n", "body": "北京 harbour"}]}


def test_updates_are_deleted_with_their_row(plan: HttpProject) -> None:  # Y2
    plan.do(*typed("one"))
    plan.do(["d", "note", ["n"]])
    assert plan.rows(f'SELECT * FROM "{UPDATES}"') == []


@pytest.mark.parametrize(("right", "status"), [("body", 200), ("id", 403)])
def test_typing_needs_the_right_to_change_the_property(plan: HttpProject, right: str, status: int) -> None:  # P6
    headers = {"authorization": f"Bearer {right}"}
    assert plan.http.post(f"{plan.at}/mutations", json={"changes": typed("a")}, headers=headers).status_code == status
    if status == 200:
        wait_for(plan, "a")


def test_a_renamed_text_keeps_its_updates(plan: HttpProject) -> None:  # C11
    plan.do(*typed("one"))
    plan.follow(contract("words", renamedFrom="body"))
    wait_for(plan, "one", "words")
    assert plan.rows('SELECT compacted FROM "note.words._updates"') == [[1]]


def test_updates_from_before_a_restart_are_compacted(tmp_path: Path) -> None:  # Y2
    with ServerThread(tmp_path) as server:
        plan = HttpProject(server, contract())
        plan.do(["i", "note", ["n"], {}], *typed("one"))
    with ServerThread(tmp_path) as server:
        wait_for(HttpProject.existing(server, plan.id), "one")


def test_the_leader_compacts_what_was_typed_at_any_node(tmp_path: Path) -> None:  # Y2
    with in_process_cluster(tmp_path) as cluster:
        project = cluster.project(contract=contract())
        plans = [HttpProject.existing(cluster[node], project) for node in "abc"]
        plans[0].do(["i", "note", ["n"], {}])
        for plan, change in zip(plans, typed("a", "b", "c"), strict=True):
            plan.do(change)
        for plan in plans:
            wait_for(plan, "abc")
        for plan, word in zip(plans, "def", strict=True):  # Y4
            plan.do(*typed(word))
            assert word in plan.get("export", format="json")["note"][0]["body"]


def test_a_csv_export_has_the_updates(plan: HttpProject) -> None:  # Y2
    plan.do(*typed("one"))
    with ZipFile(BytesIO(export_bytes(plan.http, plan.id, "csv"))) as archive:
        assert len(archive.read(f"{UPDATES}.csv").splitlines()) == 2


def fork(server: ServerThread, plan: HttpProject, name: str = "") -> HttpProject:
    body = {"name": server.new_name() + name, "from": {"project": plan.id}}
    return HttpProject.existing(server, server.http.post("/v1/projects", json=body).json()["id"])


def test_typing_in_a_fork_is_merged_and_can_be_continued(server: ServerThread, plan: HttpProject) -> None:  # H9
    first, second, third = typed("one", " two", " three")
    plan.do(first)
    other = fork(server, plan)
    other.do(second)
    wait_for(other, "one two")
    wait_for(plan, "one")
    plan.http.post(f"{plan.at}/merge", json={"from": other.id, "prefer": "theirs"}).raise_for_status()
    plan.do(third)
    wait_for(plan, "one two three")


def test_a_text_that_both_projects_changed_is_a_conflict(server: ServerThread, plan: HttpProject) -> None:  # H10
    other = fork(server, plan)
    (here, more) = typed("here", "!")
    there = typed("there")
    plan.do(here)
    other.do(*there)
    wait_for(plan, "here")
    wait_for(other, "there")
    assert error(plan.http.post(f"{plan.at}/merge", json={"from": other.id})) == (409, "conflict")
    plan.http.post(f"{plan.at}/merge", json={"from": other.id, "prefer": "ours"}).raise_for_status()
    plan.do(more)
    wait_for(plan, "here!")


def test_a_rollback_restores_typing_that_the_property_did_not_have_yet(plan: HttpProject) -> None:  # H5
    version = plan.do(*typed("one"))
    wait_for(plan, "one")
    plan.do(["d", "note", ["n"]])
    plan.rollback(version)
    wait_for(plan, "one")


@pytest.mark.parametrize(
    ("before", "after", "compacted", "lost"),
    [
        ("plain", None, True, None),
        ("plain", None, None, "recent typing"),
        ("plain", "rich", None, "recent typing"),
        ("rich", "plain", True, "formatting"),
        ("rich", "rich", None, None),
    ],
)
def test_a_contract_change_reports_what_only_the_updates_have(
    server: ServerThread, before: str, after: str | None, compacted: bool | None, lost: str | None
) -> None:
    plan = HttpProject(server, contract(sharedText=before))
    waiting = typed("missing", "one")[1]  # the server leaves it as it is
    waiting[3]["compacted"] = compacted
    plan.do(["i", "note", ["n"], {}], waiting)
    document = contract(sharedText=after, index=True)
    if after is None:
        del document["properties"]["note"]["items"]["properties"]["body"]["x-sql"]
    (report,) = plan.http.put(f"/v1/contracts/{plan.contract}?dry_run=true", json=document).json()["projects"]
    assert report["losses"] == ([f"{UPDATES}: 1 row with {lost} cannot be kept"] if lost else [])


def test_typing_is_rejected_while_its_text_lacks_what_it_builds_on(plan: HttpProject) -> None:  # Y8
    one, two, three, four = typed("one", " two", " three", " four")
    before = plan.do(one)
    after = plan.do(two)
    plan.get("export", format="json")  # compacts
    plan.rollback(before)
    for changes in ([three], [four], [three, four]):
        assert error(plan.http.post(f"{plan.at}/mutations", json={"changes": changes})) == (409, "text_reset")
    plan.rollback(after)
    plan.do(four, three)
    assert plan.get("export", format="json")["note"][0]["body"] == "one two three four"


def test_a_second_first_value_does_not_double_a_text(plan: HttpProject) -> None:  # Y8
    present, stale = typed("report 2") + typed("report 1")
    present[3]["compacted"] = stale[3]["compacted"] = True
    plan.do(["u", "note", ["n"], {"body": "report 2"}], present)
    assert error(plan.http.post(f"{plan.at}/mutations", json={"changes": [stale]})) == (409, "text_reset")


def deeply_nested(depth: int = 1_000) -> bytes:
    inner = b"".join(b"\x07\x00\x01" + encode_number(parent) + b"\x00" for parent in range(depth - 1))
    return b"\x01" + encode_number(depth) + b"\x01\x00\x07\x01\x01a\x00" + inner + b"\x01\x01\x01\x00\x01"


def test_hostile_updates_are_deleted_and_the_others_kept(plan: HttpProject) -> None:  # Y6
    first, second = typed("one", " two")
    plan.do(first, *map(update, (b"", b"junk", b"\x01\xff\xff\xff\xff\x0f\x01\x00", deeply_nested())), second)
    wait_for(plan, "one two")
    assert plan.rows(f'SELECT length(data) < 100 FROM "{UPDATES}"') == [[1]]


def slow_update(count: int = 40_000) -> bytes:
    """Two authors insert many letters at the same place. Each of the second is compared with all of the first."""
    letters = b"\4\1\4text\1x" * count
    after_the_first = b"\x84\1" + encode_number(count - 1) + b"\1x"
    second = encode_number(count + 1) + b"\2\0" + after_the_first + letters
    return b"\2" + second + encode_number(count) + b"\1\0" + letters + b"\0"


def test_a_slow_text_does_not_hold_up_other_projects(tmp_path: Path) -> None:  # W11
    with ServerThread(tmp_path) as server:
        slow = HttpProject(server, contract())
        other = HttpProject(server, contract())
        slow.do(["i", "note", ["n"], {}], update(slow_update()))
        other.do(["i", "note", ["n"], {}])
        for change, value in zip(typed("a", "b"), ("a", "ab"), strict=True):
            other.do(change)
            wait_for(other, value)
        assert slow.rows(f'SELECT compacted FROM "{UPDATES}"') == [[None]]


def test_a_small_text_waits_for_only_one_of_many_large_ones(monkeypatch: pytest.MonkeyPatch) -> None:  # W11
    order: list[str] = []

    async def run_process(process: object, method: str, stored: StoredText, seconds: float) -> Compaction:
        order.append(stored.value[0])
        await asyncio.sleep(0)
        return Compaction(stored.value)

    async def scenario() -> None:
        processes = text_compaction.TextProcesses()
        values = ["a" * 100_000, "b" * 100_000, "c" * 100_000, "small"]
        await asyncio.gather(*[processes.merge(value[0], StoredText(value, value, False, ())) for value in values])

    monkeypatch.setattr(text_compaction, "_run_process", run_process)
    asyncio.run(scenario())

    assert order == ["a", "s", "b", "c"]


@pytest.mark.long
def test_an_update_that_blocks_the_process_is_deleted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:  # Y6
    monkeypatch.setattr(text_compaction, "STEP_SECONDS", 8.0)
    with ServerThread(tmp_path) as server:
        plan = HttpProject(server, contract())
        plan.do(["i", "note", ["n"], {}], update(slow_update()), *typed("one"))
        wait_for(plan, "one")


def test_typing_beyond_the_limit_is_rejected_but_deleting_is_not(plan: HttpProject) -> None:  # M15
    insert = f"INSERT INTO \"{UPDATES}\" VALUES ('n', ?, zeroblob(?), NULL)"

    def store(*sizes: int) -> Any:
        statements = [{"sql": insert, "params": [str(at), size]} for at, size in enumerate(sizes)]
        return plan.http.post(f"{plan.at}/sql", json={"statements": statements})

    assert error(store(MAX_BYTES // 2, MAX_BYTES // 2))[1] == "too_large"
    _, waiting, small = typed("missing", "x" * (MAX_BYTES - 200), "!" * 1000)
    # An update that waits for a missing one is never compacted, so it keeps its size. Only SQL can store it (Y8).
    statement = {"sql": insert.replace("zeroblob(?)", "?"), "params": ["waiting", waiting[3]["data"]]}
    plan.http.post(f"{plan.at}/sql", json={"statements": [statement]}).raise_for_status()
    plan.do(small)
    assert error(store(100_000))[1] == "too_large"


def test_copies_have_the_latest_typing_and_not_what_was_deleted(
    server: ServerThread, plan: HttpProject
) -> None:  # Y4, Y5
    one, two, three, four = typed("one", " hunter2", " three", " four")
    plan.do(one)
    assert plan.get("export", format="json")["note"][0]["body"] == "one"
    plan.do(two)
    other = fork(server, plan)
    assert other.rows("SELECT body FROM note") == [["one hunter2"]]
    other.do(three)
    plan.http.post(f"{plan.at}/merge", json={"from": other.id}).raise_for_status()
    assert plan.rows("SELECT body FROM note") == [["one hunter2 three"]]
    plan.do(four)
    version = plan.http.post(f"{plan.at}/versions", json={"name": "final"}).json()["version"]
    assert plan.get("export", format="json", version=version)["note"][0]["body"].endswith("four")
    plan.do(["u", "note", ["n"], {"body": "one"}])
    assert b"hunter2" not in export_bytes(plan.http, plan.id, "db")


def test_a_copy_fails_if_the_latest_typing_cannot_be_written(server: ServerThread) -> None:  # Y4
    trigger = "CREATE TRIGGER \"frozen\" BEFORE UPDATE ON note BEGIN SELECT RAISE(ABORT, 'notes are frozen'); END"
    plan = HttpProject(server, {**contract(), "x-sql": {"triggers": {"frozen": trigger}}})
    version = plan.do(["i", "note", ["n"], {}], *typed("one"))
    for answer in (
        plan.http.get(f"{plan.at}/export", params={"format": "json"}),
        plan.http.post("/v1/projects", json={"name": server.new_name(), "from": {"project": plan.id}}),
    ):
        assert answer.is_client_error and "latest typing" in answer.text and "notes are frozen" in answer.text
    assert plan.get("export", format="json", version=version) == {"note": [{"id": "n"}]}


def long_text(seed: int) -> str:
    return random.Random(seed).randbytes(50_000).hex(" ", 4)[:99_000]


def test_an_edit_of_a_long_text_adds_little_to_the_backup_and_keeps_the_history(tmp_path: Path) -> None:  # Y7
    backup = str(tmp_path / "backup")
    first = long_text(1)
    second = first[:500] + first[501:]
    with ServerThread(tmp_path / "data", backup=backup, backup_policy=BackupPolicy(quiet_seconds=0.05)) as server:
        plan = HttpProject(server, contract())
        plan.do(["i", "note", ["n"], {}], *typed(first))
        versions = []
        sizes = []
        for value in (first, second):
            if value != first:
                plan.do(["u", "note", ["n"], {"body": value}])
            versions.append(plan.http.post(f"{plan.at}/versions", json={"name": str(len(value))}).json()["version"])
            sizes.append(sum(each.size for each in wait_for_backup(open_store(backup), plan.id, versions[-1]).log))
        assert sizes[1] - sizes[0] < 8_000
        written = plan.get("commits", after=versions[0])["commits"][0]
        assert written["changes"] == [["u", "note", ["n"], {"body": second}, {"body": first}]]
        assert plan.get("export", format="json", version=versions[0])["note"][0]["body"] == first
        restored = server.http.post("/v1/backup/restore", json={"project": plan.id, "name": "restored"})
        copy = HttpProject.existing(server, restored.raise_for_status().json()["id"])
        assert copy.rows("SELECT body FROM note") == [[second]]
        copy.rollback(versions[0])
        assert copy.rows("SELECT body FROM note") == [[first]]


def test_a_node_catches_up_with_the_edits_of_a_long_text(tmp_path: Path) -> None:
    with in_process_cluster(tmp_path) as cluster:
        project = cluster.project(contract=contract())
        leader = HttpProject.existing(cluster["a"], project)
        start = leader.do(["i", "note", ["n"], {"body": long_text(1)}])
        cluster["c"].stop()
        for ending in "xyz":
            leader.do(["u", "note", ["n"], {"body": long_text(1) + ending}])
        cluster.start("c")
        for node in "bc":
            follower = HttpProject.existing(cluster[node], project)
            wait_for(follower, long_text(1) + "z")
            assert follower.get("commits", after=start)["commits"] == leader.get("commits", after=start)["commits"]


def test_a_long_text_waits_for_a_longer_pause() -> None:  # Y2
    paused = time.monotonic() - 2 * text_compaction.PAUSE_SECONDS
    assert text_compaction.TextChange(paused, paused).is_due
    assert not text_compaction.TextChange(paused, paused, slowdown=text_compaction.MAX_SLOWDOWN).is_due
