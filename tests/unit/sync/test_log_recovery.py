"""The log, mutation ids, and recovery after a crash (SPEC L, M3, M4, M5, M6)."""

from __future__ import annotations

import errno
import logging
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import apsw
import msgspec
import pytest
from msgspec import structs

from sharelite.cluster.single_node import SingleNode
from sharelite.common.errors import Damaged, OutOfOrder, Unavailable
from sharelite.common.model import Outcome
from sharelite.pipeline.write_pipeline import WritePipeline
from sharelite.storage.files import Files
from sharelite.storage.project_databases import NEWEST, ProjectDatabases
from sharelite.storage.wal_preallocation import MIN_LOG_BYTES
from sharelite.sync.log import digests
from sharelite.sync.log.log_entry import PART_BYTES, LogRecord, decode, encode, join
from sharelite.sync.log.project_log import (
    FIND_CLIENT,
    LAST_ENTRY,
    LAST_VERSION,
    OUTCOME_RETENTION_MS,
    VERSION_AT,
    ProjectLog,
    read_commits,
    read_records,
)
from tests.support.write_pipelines import (
    PROJECT,
    SCENE,
    Client,
    code,
    databases,
    insert,
    new_pipeline,
    only_outcome,
    put,
    reopen_pipeline,
    row_digest,
    rows,
    run_batch,
    update,
)


@pytest.fixture
def pipeline(tmp_path: Path) -> Iterator[WritePipeline]:
    pipeline = new_pipeline(tmp_path)
    yield pipeline
    pipeline.close()


def _versions(folder: Path) -> list[int]:
    connection = databases(folder).log_reader()
    try:
        return [commit.version for commit in read_commits(connection, 0, 10_000, 1 << 30)]
    finally:
        connection.close()


def test_versions_follow_each_other_without_gaps(pipeline: WritePipeline, tmp_path: Path) -> None:  # L2
    ann = Client(pipeline)
    ann.do(insert("note", "a"))
    ann.do(insert("note", "a"))
    ann.do(update("note", "a", text="x"))
    run_batch(pipeline, [ann.mutation(put("note", f"k{i}", size=i)) for i in range(50)])
    assert _versions(tmp_path) == list(range(1, 54))


def test_a_database_behind_its_log_catches_up(pipeline: WritePipeline, tmp_path: Path) -> None:  # L5
    ann = Client(pipeline)
    ann.do(insert("note", "a", text="one"))
    pipeline.checkpoint()
    before = (tmp_path / "data.db").read_bytes()
    ann.do(update("note", "a", text="two"))
    expected = pipeline.row_digest, pipeline.position
    pipeline.close()
    (tmp_path / "data.db-wal").unlink()
    (tmp_path / "data.db").write_bytes(before)
    again = reopen_pipeline(tmp_path)
    assert (again.row_digest, again.position) == expected
    assert rows(tmp_path, "SELECT text FROM note") == [("two",)]
    again.close()


def test_a_database_that_differs_from_its_log_is_rebuilt(
    pipeline: WritePipeline, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:  # L5
    Client(pipeline).do(insert("note", "a", text="one"))
    pipeline.close()
    connection = databases(tmp_path).data("apply")
    connection.execute('UPDATE "_sharelite" SET seq=? WHERE id=1', ((99).to_bytes(8, "big"),))
    connection.close()
    again = reopen_pipeline(tmp_path)
    assert again.row_digest == row_digest(tmp_path)
    assert rows(tmp_path, "SELECT text FROM note") == [("one",)]
    assert list(tmp_path.glob("data.db.damaged-*")) and "rebuilding" in caplog.text
    again.close()


def test_rows_written_by_another_program_are_repaired(
    pipeline: WritePipeline, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:  # L5
    ann = Client(pipeline)
    ann.do(insert("note", "a", text="one", size=3))
    other_connection = databases(tmp_path).data("apply")
    other_connection.execute("UPDATE note SET text='forged' WHERE id='a'")
    other_connection.close()
    with caplog.at_level(logging.ERROR):
        outcome = ann.do(update("note", "a", text="two"))
    assert outcome.kind == "committed"
    assert rows(tmp_path, "SELECT text, size FROM note") == [("two", 3.0)]
    assert pipeline.row_digest == row_digest(tmp_path)


class InUse(Files):
    """Like Windows, does not rename data.db while readers have it open."""

    def rename(self, old: Path, new: Path) -> None:
        if old.name == "data.db":
            raise PermissionError(errno.EACCES, "in use", str(old))
        super().rename(old, new)


def test_a_database_in_use_is_repaired_when_the_project_is_opened_again(tmp_path: Path) -> None:  # L5
    pipeline = new_pipeline(tmp_path, files=ProjectDatabases(InUse(), tmp_path, PROJECT))
    ann = Client(pipeline)
    ann.do(insert("note", "a", text="one"))
    other_connection = databases(tmp_path).data("apply")
    other_connection.execute("UPDATE note SET text='forged' WHERE id='a'")
    other_connection.close()
    with pytest.raises(PermissionError):
        ann.do(update("note", "a", text="two"))
    pipeline.close()
    again = reopen_pipeline(tmp_path)
    assert rows(tmp_path, "SELECT text FROM note") == [("one",)]
    again.close()


@pytest.mark.slow
def test_a_batch_larger_than_the_cache_is_not_mistaken_for_an_external_write(
    pipeline: WritePipeline, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:  # L5
    """The dry run used to spill into the write-ahead log and to restart it after a checkpoint."""
    ann = Client(pipeline)
    for turn in range(3):
        run_batch(pipeline, [ann.mutation(insert("note", f"{turn}-{n}", any="x" * 4000)) for n in range(900)])
        pipeline.checkpoint()
    assert list(tmp_path.glob("data.db.damaged-*")) == [] and "rebuilding" not in caplog.text
    assert rows(tmp_path, "SELECT count(*) FROM note") == [(2700,)]


def test_a_damaged_database_file_is_rebuilt(
    pipeline: WritePipeline, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:  # L5
    Client(pipeline).do(insert("note", "a", text="one"))
    pipeline.close()
    for suffix in ("-wal", "-shm"):
        (tmp_path / f"data.db{suffix}").unlink()
    (tmp_path / "data.db").write_bytes(b"no database at all" * 1000)
    again = reopen_pipeline(tmp_path)
    assert rows(tmp_path, "SELECT text FROM note") == [("one",)]
    again.close()


def test_the_log_of_another_project_is_rejected(pipeline: WritePipeline, tmp_path: Path) -> None:
    pipeline.close()
    other_connection = databases(tmp_path)
    other_connection.project = "c" * 32
    with pytest.raises(Damaged, match=PROJECT):
        ProjectLog(other_connection.log(), other_connection.project, "", "log.db")
    other_connection.close()


def test_a_large_entry_takes_effect_with_its_last_part(pipeline: WritePipeline, tmp_path: Path) -> None:
    ann = Client(pipeline)
    text = "x" * (PART_BYTES // 4)
    free = {**SCENE["properties"]["note"]["items"]["properties"], "any": {"type": "string"}}
    assert "any" in free
    outcome = ann.do(*[insert("note", f"n{i}", any=text + str(i)) for i in range(12)])
    assert outcome.kind == "committed"
    kinds = databases(tmp_path).log_reader()
    records: Any = kinds.execute("SELECT kind, version FROM entries ORDER BY seq").fetchall()
    kinds.close()
    assert [kind for kind, _ in records].count("part") > 2
    assert [version for kind, version in records if kind == "part"][:-1] == [None] * (len(records) - 2)
    expected = pipeline.row_digest
    pipeline.close()
    for suffix in ("", "-wal", "-shm"):
        (tmp_path / f"data.db{suffix}").unlink()
    again = reopen_pipeline(tmp_path)
    assert again.row_digest == expected and _versions(tmp_path) == [1, 2]
    again.close()


@pytest.mark.parametrize("page", [1, 2, 100])
def test_a_log_that_is_copied_in_pages_is_the_same(pipeline: WritePipeline, tmp_path: Path, page: int) -> None:  # K10
    ann = Client(pipeline)
    ann.do(*[insert("note", f"n{i}", any="x" * (PART_BYTES // 4)) for i in range(12)])
    ann.do(update("note", "n1", text="two"))
    reader = databases(tmp_path).log_reader()
    found = [LogRecord(seq, kind, version, body) for seq, kind, version, body, _ in read_records(reader, 0, 1 << 30)[1]]  # type: ignore[arg-type]
    reader.close()
    (tmp_path / "copy").mkdir()
    files = databases(tmp_path / "copy")
    log = ProjectLog(files.log(), PROJECT, pipeline.epoch, "log.db")
    for start in range(0, len(found), page):
        log.receive_all(found[start : start + page])
    assert (log.position, log.updated, log.client(ann.name)) == (pipeline.position, pipeline.updated, ("ann", 2))
    files.close()


@pytest.mark.parametrize("kind", ["commits", "part"])
def test_a_damaged_commit_is_never_returned(pipeline: WritePipeline, tmp_path: Path, kind: str) -> None:
    # L6
    many = 12 if kind == "part" else 1
    Client(pipeline).do(*[insert("note", f"n{i}", any="x" * (PART_BYTES // 4)) for i in range(many)])
    log = apsw.Connection(str(next(tmp_path.rglob("log.db"))))
    log.execute("UPDATE entries SET body=CAST(replace(body, 'xxx', 'yyy') AS BLOB) WHERE seq=2")
    assert log.execute("SELECT kind FROM entries WHERE seq=2").get == kind
    reader = databases(tmp_path).log_reader()
    assert [commit.version for commit in read_commits(reader, 0, 1, 1)] == [1]
    with pytest.raises(Damaged, match="entry 2 does not match its digest"):
        read_commits(reader, 1, 10, 1 << 20)


def test_parts_out_of_order_are_rejected() -> None:
    entry = msgspec.convert({"seq": 5, "base_version": 0, "at": 0, "commits": [], "outcomes": []}, type=_entry_type())
    big = msgspec.structs.replace(entry, commits=(_commit(b"x" * (2 * PART_BYTES + 10)),))
    bodies = [record.body for record in encode(big)]
    assert decode(join(bodies)) == big
    with pytest.raises(ValueError, match="part"):
        join([bodies[1], bodies[0], *bodies[2:]])
    with pytest.raises(ValueError, match="part"):
        join(bodies[:-1])


def _entry_type() -> Any:
    from sharelite.sync.log.log_entry import LogEntry

    return LogEntry


def _commit(json: bytes) -> Any:
    from sharelite.common.model import EncodedCommit

    return EncodedCommit(1, json)


def test_the_log_digest_is_a_chain_over_the_entries(pipeline: WritePipeline, tmp_path: Path) -> None:  # L5
    Client(pipeline).do(insert("note", "a"))
    reader = databases(tmp_path).log_reader()
    chained = digests.START
    for body, kept in reader.execute("SELECT body, digest FROM entries ORDER BY seq").fetchall():
        chained = digests.chain(chained, bytes(body))  # type: ignore[arg-type]
        assert chained == kept
    reader.close()
    assert pipeline.position.digest == chained


class _Full(SingleNode):
    """A replicator whose disk is full once."""

    def __init__(self) -> None:
        self.full = False

    def replicate(self, log: Any, records: Any, entry: Any) -> Any:
        if self.full:
            self.full = False
            raise apsw.FullError("disk full")
        log.append(records, entry)
        return "committed"


def test_a_mutation_can_be_retried_after_a_full_disk(tmp_path: Path) -> None:  # L3
    replicator = _Full()
    pipeline = new_pipeline(tmp_path, replicator=replicator)
    mutation = Client(pipeline).mutation(insert("note", "a"))
    replicator.full = True
    with pytest.raises(Unavailable, match="disk is full"):
        run_batch(pipeline, [mutation])
    assert only_outcome(run_batch(pipeline, [mutation])) == Outcome("committed", 2)
    pipeline.close()


class _Superseded(SingleNode):
    """A replicator that rejects the second entry once, as if its base version had changed."""

    def __init__(self) -> None:
        self.calls = 0

    def replicate(self, log: Any, records: Any, entry: Any) -> Any:
        self.calls += 1
        if self.calls == 2:
            return "superseded"
        log.append(records, entry)
        return "committed"


def test_a_superseded_batch_is_dry_run_again_with_the_same_ids(tmp_path: Path) -> None:  # M3
    pipeline = new_pipeline(tmp_path, replicator=_Superseded())
    assert Client(pipeline).do(insert("note", "a")) == Outcome("committed", 2)
    assert _versions(tmp_path) == [1, 2]
    pipeline.close()


def test_a_repeated_mutation_has_one_effect_and_result(pipeline: WritePipeline, tmp_path: Path) -> None:  # M3
    ann = Client(pipeline)
    good = ann.mutation(insert("note", "a"))
    bad = ann.mutation(insert("note", "a"))
    first = run_batch(pipeline, [good, bad]).answers
    assert run_batch(pipeline, [good, bad]).answers == first
    pipeline.close()
    again = reopen_pipeline(tmp_path)
    assert run_batch(again, [bad, good]).answers == (first[1], first[0])
    assert again.position.version == 2
    again.close()


def test_an_id_sent_again_with_another_body_is_rejected_and_keeps_its_outcome(pipeline: WritePipeline) -> None:  # M4
    ann = Client(pipeline)
    good = ann.mutation(insert("note", "a"))
    run_batch(pipeline, [good])
    other = msgspec.structs.replace(good, body_hash=b"another")
    assert code(only_outcome(run_batch(pipeline, [other]))) == "id_reused"
    assert only_outcome(run_batch(pipeline, [good])) == Outcome("committed", 2)


def test_a_client_id_belongs_to_its_first_user(pipeline: WritePipeline) -> None:  # M4
    Client(pipeline, user="ann").do(insert("note", "a"))
    mallory = Client(pipeline, user="mallory", start=2)
    assert code(mallory.do(insert("note", "b"))) == "foreign_client"


def test_a_mutation_that_is_not_processed_claims_no_client_id(pipeline: WritePipeline) -> None:  # M6
    (answer,) = run_batch(pipeline, [Client(pipeline, user="mallory", start=5).mutation()]).answers
    assert isinstance(answer, OutOfOrder)
    assert Client(pipeline, user="ann").do(insert("note", "a")) == Outcome("committed", 2)


def test_a_gap_in_the_counters_is_not_a_rejection(pipeline: WritePipeline) -> None:  # M6
    ann = Client(pipeline)
    first, second, third = (ann.mutation(insert("note", name)) for name in "abc")
    answers = run_batch(pipeline, [first, third]).answers
    assert isinstance(answers[1], OutOfOrder) and answers[1].expected == 2
    assert [only_outcome(run_batch(pipeline, [m])).version for m in (second, third)] == [3, 4]


def test_a_rejection_consumes_its_counter(pipeline: WritePipeline) -> None:  # M3
    ann = Client(pipeline)
    bad = ann.mutation(insert("note", "a", size=-1))
    good = ann.mutation(insert("note", "a"))
    answers = run_batch(pipeline, [bad, good]).answers
    assert isinstance(answers[0], Outcome) and code(answers[0]) == "invalid"
    assert answers[1] == Outcome("committed", 2)


def test_a_client_continues_after_results_that_an_older_log_lacks(pipeline: WritePipeline) -> None:  # M3
    assert Client(pipeline).do(insert("note", "a")) == Outcome("committed", 2)
    ann = Client(pipeline, start=6)
    sixth, seventh = [structs.replace(ann.mutation(insert("note", key)), acked=5) for key in "bc"]
    assert isinstance(run_batch(pipeline, [seventh]).answers[0], OutOfOrder)
    assert [only_outcome(run_batch(pipeline, [each])).version for each in (sixth, seventh, sixth)] == [3, 4, 3]
    assert code(Client(pipeline, start=3).do(insert("note", "late"))) == "expired_id"


@pytest.mark.slow
def test_outcomes_are_kept_for_thirty_days_and_at_least_a_thousand(
    pipeline: WritePipeline, tmp_path: Path
) -> None:  # M5
    ann = Client(pipeline)
    early = [ann.mutation(put("note", "a", size=i % 50)) for i in range(1200)]
    run_batch(pipeline, early)
    pipeline.close()
    files = databases(tmp_path)
    connection = files.log()
    connection.execute("UPDATE outcomes SET at=at-?", (OUTCOME_RETENTION_MS + 1000,))
    files.close()
    again = reopen_pipeline(tmp_path)
    bob = Client(again, name="d" * 32)
    for _ in range(4100):
        run_batch(again, [bob.mutation(put("note", "b", size=1))])
    assert code(only_outcome(run_batch(again, [early[0]]))) == "expired_id"
    assert only_outcome(run_batch(again, [early[1100]])).kind in ("committed", "no_op")
    again.close()


@pytest.mark.parametrize(
    "question", [LAST_ENTRY, LAST_VERSION, NEWEST, VERSION_AT.replace("?", "1"), FIND_CLIENT.replace("?", "'a'")]
)
def test_opening_a_project_does_not_read_the_whole_log(
    pipeline: WritePipeline, tmp_path: Path, question: str
) -> None:  # L5
    connection = databases(tmp_path).log_reader()
    plan: Any = connection.execute(f"EXPLAIN QUERY PLAN {question}").fetchall()
    connection.close()
    details = " ".join(detail for *_, detail in plan)
    assert "TEMP B-TREE" not in details and ("SEARCH" in details or "LIMIT 1" in question), details


def test_every_connection_reads_its_pragmas_back(tmp_path: Path, pipeline: WritePipeline) -> None:
    for role in ("dry_run", "apply", "read"):
        connection = databases(tmp_path).data(role)
        assert (connection.pragma("wal_autocheckpoint"), connection.pragma("secure_delete")) == (0, 1)
        assert connection.pragma("foreign_keys") == int(role == "dry_run")
        connection.close()


def test_a_file_with_another_page_size_is_rejected(tmp_path: Path) -> None:
    connection = apsw.Connection(str(tmp_path / "data.db"))
    connection.execute("PRAGMA page_size=8192; CREATE TABLE t(x)")
    connection.close()
    with pytest.raises(Damaged, match="page_size"):
        databases(tmp_path).data("apply")


def test_rejections_do_not_slow_down_reading_commits(pipeline: WritePipeline, tmp_path: Path) -> None:
    ann = Client(pipeline)
    ann.do(insert("note", "a"))
    for _ in range(200):
        ann.do(insert("note", "a"))
    ann.do(insert("note", "b"))
    steps = 0
    reader = databases(tmp_path).log_reader()

    def note(_: Any, row: Any) -> Any:
        nonlocal steps
        steps += 1
        return row

    reader.row_trace = note
    assert [commit.version for commit in read_commits(reader, 0, 10, 1 << 20)] == [1, 2, 3]
    assert steps == 3
    reader.close()


@pytest.mark.slow
def test_the_log_of_a_busy_project_is_preallocated(pipeline: WritePipeline, tmp_path: Path) -> None:
    ann = Client(pipeline)
    wal = tmp_path / "log.db-wal"
    ann.do(insert("note", "a"))
    assert wal.stat().st_size < MIN_LOG_BYTES
    moved = (tmp_path / "log.db").stat().st_mtime_ns
    assert len({ann.do(put("note", "a", text=f"{n}")) and wal.stat().st_size for n in range(200)}) < 15
    assert moved == (tmp_path / "log.db").stat().st_mtime_ns, "a commit waited for a checkpoint"
    assert _versions(tmp_path) == list(range(1, 203))


def test_a_log_works_without_preallocation(tmp_path: Path) -> None:  # L3
    class NoPreallocation(Files):
        rejected = 0

        def extend(self, path: Path, size: int) -> None:
            self.rejected += 1
            raise OSError(errno.ENOSPC, "no room")

    files = NoPreallocation()
    pipeline = new_pipeline(tmp_path, files=ProjectDatabases(files, tmp_path, PROJECT))
    ann = Client(pipeline)
    assert {ann.do(put("note", "a", size=size)).kind for size in range(30)} == {"committed"} and files.rejected
    pipeline.close()


def test_a_clean_close_needs_no_recovery(pipeline: WritePipeline, tmp_path: Path) -> None:  # L5
    ann = Client(pipeline)
    run_batch(pipeline, [ann.mutation(put("note", f"n{i}", size=1)) for i in range(100)])
    assert (tmp_path / "log.db-wal").stat().st_size > 0
    pipeline.close()
    assert [(tmp_path / f"{name}.db-wal").stat().st_size for name in ("data", "log")] == [0, 0]


@pytest.mark.parametrize(
    ("path", "message"),
    [
        ("/srv/secret/data/projects/ab/log.db", "projects/ab/log.db"),
        ("/srv/projects/data/chunks/ab", "chunks/ab"),
        ("C:\\data\\raft\\journal\\1.seg", "raft/journal/1.seg"),
        ("/srv/data/snapshots.key", "snapshots.key"),
        ("the journal", "the journal"),
    ],
)
def test_a_damaged_file_is_named_by_its_path_in_the_data_directory(path: str, message: str) -> None:
    assert str(Damaged(path, "is not itself")) == f"{message}: is not itself"
