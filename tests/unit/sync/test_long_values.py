"""Log entries share the pieces of long shared texts (SPEC Y7, L7)."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from pycrdt import Doc, Text

from sharelite.backup.log_segments import LogRow
from sharelite.backup.restore_point import RestorePoint, records_up_to
from sharelite.common.errors import Damaged
from sharelite.common.model import Change, EncodedCommit, Mutation, Row
from sharelite.pipeline.log_rebuild import rebuild_log
from sharelite.project.text.shared_text import TextId, compaction_edit, read_text
from sharelite.project.text.shared_text_process import compact
from sharelite.schema.contract import Contract
from sharelite.sql.statement_runner import StatementRunner
from sharelite.storage.files import Files
from sharelite.sync.history.version_diff import RowDiff
from sharelite.sync.log.log_entry import PART_BYTES
from sharelite.sync.log.project_log import ENTRIES_AFTER, EntryLost, ProjectLog, read_commits
from tests.support.write_pipelines import (
    EPOCH,
    PROJECT,
    Client,
    databases,
    delete,
    insert,
    new_pipeline,
    only_outcome,
    put,
    reading,
    reopen_pipeline,
    rows,
    run_batch,
)

UPDATES = "note.body._updates"
ROW = {
    "id": {"type": "string"},
    "contract_hash": {"type": "string"},
    "body": {"type": "string", "x-sql": {"sharedText": "plain"}},
}
NOTES = {"type": "object", "properties": {"note": {"type": "array", "items": {"type": "object", "properties": ROW}}}}
SENTENCE = "The quick brown fox jumps over the lazy dog. "


def prose(length: int, seed: int = 0) -> str:
    return random.Random(seed).randbytes(length // 2).hex(" ", 3)[:length]


TEXTS: dict[str, Callable[[int], str]] = {
    "prose": prose,
    "one letter": lambda length: "x" * length,
    "one sentence": lambda length: SENTENCE * (length // len(SENTENCE)),
    "numbered lines": lambda length: "".join(f"{n}: {SENTENCE}\n" for n in range(length // 50)),
}


@pytest.fixture
def ann(tmp_path: Path) -> Iterator[Client]:
    with closing(new_pipeline(tmp_path, NOTES)) as pipeline:
        yield Client(pipeline)


def logged(folder: Path, after: int = 1, limit: int = 1000) -> list[EncodedCommit]:
    with closing(databases(folder).log_reader()) as log:
        return read_commits(log, after, limit, 1 << 30)


def log_rows(folder: Path) -> list[LogRow]:
    with closing(databases(folder).log_reader()) as log:
        return [LogRow(*row) for row in log.execute(ENTRIES_AFTER, (0,))]


def type_and_compact(ann: Client, folder: Path, doc: Doc[Any], at: int, deleted: int, letters: str) -> int:
    """Returns the bytes that this adds to the entries of the log."""
    size = sum(len(row.body) for row in log_rows(folder))
    text = doc.get("text", type=Text)
    before = doc.get_state()
    del text[at : at + deleted]
    text.insert(at, letters)
    ann.do(insert(UPDATES, ("n", "typed"), data=doc.get_update(before)))
    contract = Contract.parse(NOTES)
    id = TextId(UPDATES, ("n",))
    with reading(folder) as connection:
        stored = read_text(contract, id, StatementRunner(connection))
    assert stored is not None
    edit = compaction_edit(contract, id, stored, compact(stored, lambda id: None))
    assert only_outcome(run_batch(ann.pipeline, [Mutation("sharelite", edit)])).kind == "committed"
    assert rows(folder, "SELECT body FROM note") == [(str(text),)]
    return sum(len(row.body) for row in log_rows(folder)) - size


@pytest.mark.parametrize("kind", TEXTS)
def test_a_small_edit_adds_a_few_kilobytes(ann: Client, tmp_path: Path, kind: str) -> None:  # Y7
    doc: Doc[Any] = Doc(client_id=1)
    ann.do(insert("note", "n"))
    type_and_compact(ann, tmp_path, doc, 0, 0, TEXTS[kind](100_000))
    for edit in ((50_000, 0, "abc"), (20_000, 1, ""), (0, 0, SENTENCE + "\n"), (70_000, 2, "z")):
        assert type_and_compact(ann, tmp_path, doc, *edit) < 10_000


@pytest.mark.parametrize("seed", range(5))
def test_the_log_returns_the_commits_that_subscribers_got(ann: Client, tmp_path: Path, seed: int) -> None:
    rng = random.Random(seed)
    value = prose(rng.choice([400, 3_000, 70_000]), seed)
    announced: list[EncodedCommit] = []
    for step in range(12):
        batch = []
        for number in range(rng.randint(1, 3)):
            at = rng.randint(0, len(value))
            value = value[:at] + rng.choice(['"\\\n\0', "北京😀", prose(300, step)]) + value[at + rng.randint(0, 200) :]
            key = rng.choice("ab")
            write = put("note", key, contract_hash=rng.choice([value, "short"]), body=value)
            update = insert(UPDATES, (key, f"{step}-{number}"), data=b"\xff" * step + value.encode())
            batch.append(ann.mutation(*rng.choice([[write], [write, update], [delete("note", key)]])))
        announced += run_batch(ann.pipeline, batch).commits
    assert logged(tmp_path) == announced
    assert [logged(tmp_path, commit.version - 1, 1)[0] for commit in announced] == announced
    before = rows(tmp_path, "SELECT * FROM note ORDER BY id")
    ann.pipeline.rebuild("a test asks for it")
    assert rows(tmp_path, "SELECT * FROM note ORDER BY id") == before


def test_a_diff_does_not_count_the_updates_that_were_replaced() -> None:
    row = RowDiff(existed=False)
    data: Row = {"data": bytes(100_000)}
    inserted = row.add(Change("i", UPDATES, ("n", "1"), data, None), 2)
    deleted = row.add(Change("d", UPDATES, ("n", "1"), None, data), 3)
    assert inserted > 100_000 and inserted + deleted == 0


def test_pieces_are_found_in_an_entry_with_several_parts(ann: Client, tmp_path: Path) -> None:  # Y7
    value = prose(PART_BYTES + 10_000)
    ann.do(put("note", "n", body=value))
    announced = run_batch(ann.pipeline, [ann.mutation(put("note", "n", body="!" + value))]).commits
    assert [row.kind for row in log_rows(tmp_path)[1:]] == ["part", "part", "commits"]
    assert len(log_rows(tmp_path)[-1].body) < 4_000
    assert tuple(logged(tmp_path, 2)) == announced


def test_a_restore_inside_an_entry_has_only_the_earlier_values(ann: Client, tmp_path: Path) -> None:
    run_batch(ann.pipeline, [ann.mutation(put("note", "n", body=prose(5_000) + ending)) for ending in ("", "hunter2")])
    records = list(records_up_to(log_rows(tmp_path), RestorePoint(version=2)))
    folder = tmp_path / "restored"
    folder.mkdir()
    with closing(ProjectLog(Files().log(folder / "log.db"), PROJECT, EPOCH, "log.db")) as log:
        log.receive_all(records)
    assert [commit.json for commit in logged(folder)] == [logged(tmp_path)[0].json]
    assert b"hunter2" not in records[-1].body


def test_edits_after_a_lost_entry_do_not_refer_to_it(tmp_path: Path) -> None:  # L7
    value = prose(5_000)
    with closing(new_pipeline(tmp_path, NOTES)) as pipeline:
        ann = Client(pipeline)
        ann.do(put("note", "n", body=value))
        ann.do(put("note", "n", body=value + "!"))
    with closing(Files().log(tmp_path / "log.db")) as log:
        log.execute("UPDATE entries SET body=zeroblob(10) WHERE version=2")
    with pytest.raises(Damaged, match="entry 2 does not match its digest"):
        logged(tmp_path, 2)
    assert rebuild_log(databases(tmp_path))
    with pytest.raises(EntryLost, match="entry 2 was lost.* after version 3"):
        logged(tmp_path, 2)
    with closing(reopen_pipeline(tmp_path, NOTES)) as pipeline:
        announced = run_batch(
            pipeline, [Client(pipeline, "c" * 32).mutation(put("note", "n", body=value + "?"))]
        ).commits
    assert tuple(logged(tmp_path, 3)) == announced
