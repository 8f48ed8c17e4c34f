"""What a backup retains, where it splits a log, and what verification finds, without a server."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from sharelite.__main__ import sharelite
from sharelite.backup.backup_layout import (
    CHUNKS,
    GARBAGE,
    BackupIndex,
    LogSegment,
    StoredSnapshot,
    chunk_key,
    index_key,
)
from sharelite.backup.backup_layout import encode as document
from sharelite.backup.backup_retention import DAY, HOUR, expired_snapshots
from sharelite.backup.garbage_collection import sweep, sweep_if_due
from sharelite.backup.log_segments import LogRow, pack, segments_to_merge, unpack
from sharelite.backup.restore_point import RestorePoint, records_up_to
from sharelite.common.errors import Damaged
from sharelite.common.model import EncodedCommit, MutationId, Outcome
from sharelite.config import BackupPolicy, SnapshotPolicy
from sharelite.storage.folder_store import FolderStore, open_store
from sharelite.storage.object_store import StoredObject
from sharelite.sync.log import digests
from sharelite.sync.log.log_entry import PART_BYTES, LogEntry, RecordedOutcome, decode, encode, join
from tests.support.backup_stores import wait_for_backup
from tests.support.server_thread import ServerThread

FAST_BACKUP = BackupPolicy(quiet_seconds=0.05, max_lag_seconds=1.0)
NOW = 1_790_000_000_000


def rows(*entries: LogEntry) -> list[LogRow]:
    chained = digests.START
    found = []
    for entry in entries:
        for each in encode(entry):
            chained = digests.chain(chained, each.body)
            found.append(LogRow(each.seq, each.kind, each.version, chained, each.body))
    return found


def group(seq: int, base: int, count: int, text: str = "{}") -> LogEntry:
    """A group commit of this many versions, each with its outcome."""
    versions = range(base + 1, base + count + 1)
    answers = [RecordedOutcome(MutationId("a" * 32, v), "ann", b"", Outcome("committed", v)) for v in versions]
    commits = [EncodedCommit(v, text.encode()) for v in versions]
    return LogEntry(seq, base, 1000 * seq, tuple(commits), tuple(answers))


def test_a_version_within_a_group_commit_can_be_reached() -> None:  # A3
    log = rows(group(1, 0, 1), group(2, 1, 4), group(3, 5, 1))
    *_, last = records_up_to(log, RestorePoint(version=3))
    cut = decode(last.body)
    assert (cut.version, [kept.id.counter for kept in cut.outcomes]) == (3, [2, 3])
    assert [each.version for each in records_up_to(log, RestorePoint(version=1))] == [1]
    assert [each.version for each in records_up_to(log, RestorePoint(at=2500))] == [1, 5]


def test_segments_do_not_split_an_entry() -> None:  # A3
    log = rows(group(1, 0, 1), group(2, 1, 3, "x" * PART_BYTES))
    assert [each.seq for each in records_up_to(log[:-1], RestorePoint())] == [1]
    parts = list(records_up_to(log, RestorePoint(version=3)))[1:]
    assert decode(join([part.body for part in parts])).version == 3


def test_damaged_entries_are_rejected() -> None:  # A3
    log = rows(group(1, 0, 1), group(2, 1, 1))
    segment = LogSegment("s", 1, 2, 2, log[-1].digest.hex(), 0)
    assert list(unpack(pack(log), segment, digests.START)) == log
    damaged = log[1]._replace(body=log[1].body + b"x")
    for content in (pack([log[0], damaged]), pack(log[:1]), pack(log)[:-9], b"no"):
        with pytest.raises(Damaged):
            list(unpack(content, segment, digests.START))


def test_a_long_log_has_few_segments() -> None:  # A1
    log: list[LogSegment] = []
    written = 0
    for number in range(10_000):
        taken = segments_to_merge(log, 1000)
        size = 1000 + sum(each.size for each in log[len(log) - taken :])
        log[len(log) - taken :] = [LogSegment("s", number, number, 0, "", size)]
        written += size
    assert len(log) < 20 and written < 10 * 10_000 * 1000


def test_older_snapshots_are_thinned_out() -> None:  # A8
    snapshots = [StoredSnapshot(f"i{age}", 0, 0, NOW - age * HOUR // 4, 0, "") for age in reversed(range(4 * 24 * 40))]
    gone = {snapshot.name for snapshot in expired_snapshots(snapshots, BackupPolicy(days=30), NOW)}
    left = [snapshot for snapshot in snapshots if snapshot.name not in gone]
    ages = [(NOW - snapshot.at) / DAY for snapshot in left]
    assert (len([a for a in ages if a > 1]), max(ages) <= 30) == (29, True) and 24 <= len(left) - 29 <= 30
    assert left[-1] == snapshots[-1]
    assert len(snapshots) - len(expired_snapshots(snapshots, BackupPolicy(max_snapshots=5), NOW)) == 5
    assert expired_snapshots(snapshots[:1], BackupPolicy(max_snapshots=0), NOW) == []


@pytest.fixture(scope="module")
def kept(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Path, str, BackupIndex]]:
    """A backup of a project with two snapshots."""
    folder = tmp_path_factory.mktemp("backup")
    options: dict[str, Any] = {
        "backup": str(folder / "kept"),
        "backup_policy": FAST_BACKUP,
        "snapshots": SnapshotPolicy(quiet_seconds=0.05, min_interval_seconds=0.0),
    }
    with ServerThread(folder / "data", **options) as server:
        project = server.project("Plan")
        for version in (2, 3):
            with server.open(project) as ws:
                ws.push("a", text=f"of version {version}")
                ws.receive()
            there = wait_for_backup(open_store(str(folder / "kept")), project, version, snapshot=version)
    yield folder / "kept", project, there


def test_unreferenced_objects_are_deleted_after_a_day(kept: tuple[Path, str, BackupIndex]) -> None:  # A7
    folder, _, _ = kept
    backup = open_store(str(folder))
    policy = BackupPolicy(sweep_seconds=0.0)
    before = {each.name for each in backup.names("")}
    chunk = "chunks/ab/" + "ab" * 32
    about = {"sharelite.json", "garbage.json"}
    backup.put(chunk, b"of a killed upload")
    assert sweep(backup, policy) == 0
    os.utime(folder / "garbage.json", (0, 0))
    os.utime(folder / chunk, (0, 0))
    assert sweep(backup, policy) == 0, "it has only just become unreferenced"
    os.utime(folder / "garbage.json", (0, 0))
    assert sweep_if_due(backup, BackupPolicy()) == 0, "the collection has just run"
    assert sweep_if_due(backup, policy) == 1
    assert {each.name for each in backup.names("")} == before | about


def test_verifying_a_backup_reports_versions_with_missing_objects(
    kept: tuple[Path, str, BackupIndex],
) -> None:  # A9
    folder, _, there = kept
    done = CliRunner().invoke(sharelite, ["backup", "verify", str(folder)])
    assert (done.exit_code, "2 of 2 projects can be restored" in done.stderr) == (0, True), done.output
    segment = folder / there.log[0].name
    content = segment.read_bytes()
    segment.unlink()
    done = CliRunner().invoke(sharelite, ["backup", "verify", str(folder), "--project", "Plan"])
    segment.write_bytes(content)
    assert done.exit_code == 1 and f"versions 1 to {there.log[0].version} and later ones cannot" in done.stdout


def test_a_backup_check_runs_step_by_step(tmp_path: Path) -> None:
    done = CliRunner().invoke(sharelite, ["backup", "check", str(tmp_path / "kept")])
    assert (done.exit_code, done.output.count(": yes")) == (0, 5)
    (tmp_path / "file").write_bytes(b"")
    done = CliRunner().invoke(sharelite, ["backup", "check", str(tmp_path / "file")])
    assert done.exit_code == 1 and "write: no: " in done.output and "check the disk" in done.output


def test_backups_can_be_listed(kept: tuple[Path, str, BackupIndex]) -> None:  # A9
    done = CliRunner().invoke(sharelite, ["backup", "status", str(kept[0])])
    assert done.exit_code == 0 and "Plan" in done.output and "catalog" in done.output and kept[1] in done.output


def test_a_deleted_project_is_kept_for_days_by_the_clock_of_the_storage(tmp_path: Path) -> None:  # A8
    backup = FolderStore(tmp_path)
    name = index_key("a")
    policy = BackupPolicy(grace_seconds=0.0)
    backup.put(name, document(BackupIndex(1, "a", "Plan", "e", deleted=1)))  # 1970 by the clock of the server
    assert [sweep(backup, policy) for _ in range(3)] == [0, 0, 0]
    os.utime(tmp_path / name, (0, 0))
    assert [sweep(backup, policy) for _ in range(2)] == [0, 1]


class ConcurrentlyWrittenStore(FolderStore):
    """Writes each chunk again as soon as it has been listed, like a concurrent backup."""

    def names(self, prefix: str) -> Iterator[StoredObject]:
        found = list(super().names(prefix))
        for each in found if prefix == CHUNKS else ():
            self.put(each.name, self.get(each.name))
        yield from found


def test_a_chunk_reused_during_garbage_collection_is_kept(tmp_path: Path) -> None:  # A7
    backup = ConcurrentlyWrittenStore(tmp_path)
    name = chunk_key("ab" * 32)
    backup.put(name, b"of a snapshot that went long ago, and of the one that goes up now")
    for _ in range(2):
        os.utime(tmp_path / name, (0, 0))
        assert sweep(backup, BackupPolicy()) == 0 and backup.stat(name) is not None
        if (tmp_path / GARBAGE).exists():
            os.utime(tmp_path / GARBAGE, (0, 0))
