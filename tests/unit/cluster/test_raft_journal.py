"""The journal of a node: synced entries survive every fault, or the node refuses to start."""

from __future__ import annotations

import random
from pathlib import Path
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sharelite.cluster.raft.journal import (
    Entry,
    ForeignJournal,
    Journal,
    JournalFailed,
    JournalIdentity,
    JournalSizes,
    JournalSnapshot,
)
from sharelite.cluster.raft.journal_disk import SystemDisk
from sharelite.common.errors import Damaged
from sharelite.platforms import unix
from tests.support.markers import files_with
from tests.support.memory_disk import MemoryDisk

ME = JournalIdentity("cluster", "a", 1)
FOLDER = Path("/raft")
SMALL = JournalSizes(segment=2000, grow=512, cache=300, keep=0)
CONFIG = b"\x02"


def open_journal(disk: MemoryDisk, sizes: JournalSizes = SMALL, identity: JournalIdentity = ME) -> Journal:
    return Journal(disk, FOLDER, identity, sizes, CONFIG, b"abc")


def filled_journal(disk: MemoryDisk, count: int, sizes: JournalSizes = SMALL) -> Journal:
    journal = open_journal(disk, sizes)
    for _ in range(count):
        add(journal, 1)
        journal.sync()
    return journal


def add(journal: Journal, term: int, payload: bytes | None = None) -> None:
    index = journal.last + 1
    journal.add(payload or b"p%d" % index * 10, index, term)


def entries(journal: Journal) -> list[Entry]:
    return list(journal[1:])


def test_synced_records_survive_in_every_segment() -> None:  # K1
    disk = MemoryDisk()
    journal = filled_journal(disk, 100)
    journal.set_vote(7, "b.1")
    assert len(disk.files) > 3
    again = open_journal(disk)
    assert entries(again) == entries(journal)
    assert (again.term, again.vote, again.last) == (7, "b.1", 101)


def test_unsynced_records_are_lost_after_a_kill() -> None:
    disk = MemoryDisk()
    journal = filled_journal(disk, 3)
    add(journal, 1)
    assert open_journal(disk).last == 4


def test_preallocated_space_is_not_a_record() -> None:  # K1
    disk = MemoryDisk()
    journal = open_journal(disk)
    sizes = set()
    for _ in range(20):
        add(journal, 1)
        journal.sync()
        sizes.add(sum(len(content.now) for content in disk.files.values()))
        again = open_journal(disk)
        assert (entries(again), again.torn_bytes) == (entries(journal), 0)
    assert len(sizes) < 6


def test_a_torn_tail_is_truncated() -> None:  # K1
    for seed in range(300):
        rng = random.Random(seed)
        disk = MemoryDisk()
        journal = filled_journal(disk, rng.randint(0, 30))
        journal.set_vote(3, "c.1")
        kept = entries(journal)
        for _ in range(rng.randint(1, 20)):
            add(journal, 3)
        disk.fail_at = disk.steps + rng.randint(2, 4)
        with pytest.raises(JournalFailed):
            for _ in range(5):
                add(journal, 3)
                journal.sync()
        disk.fail_at = None
        disk.lose_power(rng)
        again = open_journal(disk)
        assert entries(again)[: len(kept)] == kept
        assert (again.term, again.vote) == (3, "c.1")
        add(again, 4)
        again.sync()
        assert entries(open_journal(disk)) == entries(again)


def test_a_flipped_bit_in_synced_data_is_an_error() -> None:  # K17
    disk = MemoryDisk()
    journal = filled_journal(disk, 60)
    journal.sync()
    last = sorted(disk.files)[-1]
    lengths = {name: len(bytes(content.now).rstrip(b"\0")) for name, content in disk.files.items()}
    rejected = 0
    for name in sorted(disk.files):
        end = lengths[name] if name != last else lengths[name] - 200
        for at in range(0, end, 7):
            content = disk.files[name]
            content.now[at] ^= 0x10
            with pytest.raises((Damaged, ForeignJournal)):
                open_journal(disk)
            content.now[at] ^= 0x10
            rejected += 1
    assert rejected > 500
    assert open_journal(disk).last == 61


def test_a_missing_segment_is_rejected() -> None:  # K17
    disk = MemoryDisk()
    filled_journal(disk, 100)
    del disk.files[sorted(disk.files)[1]]
    with pytest.raises(Damaged):
        open_journal(disk)


def test_a_journal_of_another_incarnation_is_rejected() -> None:  # K17
    disk = MemoryDisk()
    filled_journal(disk, 3)
    for other in (
        JournalIdentity("cluster", "a", 2),
        JournalIdentity("cluster", "b", 1),
        JournalIdentity("other", "a", 1),
    ):
        with pytest.raises(ForeignJournal):
            open_journal(disk, identity=other)


def test_a_failed_sync_is_not_retried() -> None:  # K17
    disk = MemoryDisk()
    journal = filled_journal(disk, 3)
    disk.fail_at = disk.steps + 1
    add(journal, 1)
    with pytest.raises(JournalFailed):
        journal.sync()
    disk.fail_at = None
    with pytest.raises(JournalFailed):
        journal.sync()
    assert open_journal(disk).last == 4


def test_memory_holds_the_newest_payloads_only() -> None:
    disk = MemoryDisk()
    journal = filled_journal(disk, 200)
    assert sum(len(payload) for payload in journal._recent) <= SMALL.cache
    assert journal.entry(5)[0] == b"p5" * 10
    assert [index for _, index, _ in journal.batch(10, 200)] == [10, 11, 12]


def test_a_damaged_payload_is_not_returned() -> None:  # K17
    disk = MemoryDisk()
    journal = filled_journal(disk, 200)
    content = disk.files[sorted(disk.files)[0]]
    content.now[content.now.index(b"p5p5")] ^= 1
    with pytest.raises(Damaged):
        journal.entry(5)


def test_a_trim_deletes_segments_and_keeps_the_members() -> None:
    disk = MemoryDisk()
    journal = filled_journal(disk, 20)
    add(journal, 1, CONFIG + b"abcd")
    for _ in range(80):
        add(journal, 1)
        journal.sync()
    journal.commit = 90
    before = len(disk.files)
    journal.trim(80, b"manifest")
    assert len(disk.files) < before
    again = open_journal(disk)
    assert (again.snapshot, again.members) == (JournalSnapshot(80, 1, b"manifest", b"abcd"), b"abcd")
    assert entries(again) == entries(journal)
    assert again.base <= 80 < again.last == 102


def test_trimmed_entries_leave_the_files_of_an_idle_journal(tmp_path: Path) -> None:  # L18
    journal = Journal(SystemDisk(), tmp_path, ME, JournalSizes(), CONFIG, b"abc")
    add(journal, 1, b"zq7marker")
    journal.commit = journal.last
    journal.expire()
    journal.expire()
    assert files_with("zq7marker", tmp_path), "it is not trimmed yet"
    journal.trim(journal.last, b"")
    journal.expire()
    journal.close()
    assert not files_with("zq7marker", tmp_path)
    again = Journal(SystemDisk(), tmp_path, ME, JournalSizes(), CONFIG, b"abc")
    assert (again.base, again.last, again.last_term) == (2, 2, 1)
    again.close()


def test_a_segment_started_after_a_truncation_continues_from_it() -> None:
    disk = MemoryDisk()
    journal = filled_journal(disk, 100)
    journal.deleteEntriesFrom(50 - journal.base)
    for _ in range(60):
        add(journal, 2)
        journal.sync()
    journal.commit = journal.last
    journal.trim(journal.last, b"")
    again = open_journal(disk)
    assert (journal.base, journal.base_term) == (again.base, again.base_term)
    assert entries(again) == entries(journal)


def test_an_installed_snapshot_replaces_everything_or_nothing() -> None:
    count = 1
    while True:
        disk = MemoryDisk()
        journal = filled_journal(disk, 50)
        before = entries(journal)
        disk.fail_at = disk.steps + count
        try:
            journal.install(JournalSnapshot(500, 9, b"m", b"abx"))
        except JournalFailed:
            disk.fail_at = None
            disk.lose_power(random.Random(count))
            again = open_journal(disk)
            assert entries(again) == before or (again.base, again.last, again.members) == (500, 500, b"abx")
            count += 1
            continue
        again = open_journal(disk)
        assert (again.base, again.base_term, again.commit, again.members) == (500, 9, 500, b"abx")
        assert count > 3
        return


@given(
    st.lists(st.sampled_from(["add", "sync", "cut", "trim", "expire", "kill", "vote", "config"]), max_size=60),
    st.integers(),
)
def test_random_operations_match_the_model(steps: list[str], seed: int) -> None:  # K1
    rng = random.Random(seed)
    disk = MemoryDisk()
    journal = open_journal(disk)
    for step in steps:
        if step in ("add", "config"):
            payload = CONFIG + b"%d" % rng.randint(0, 99) if step == "config" else b"x" * rng.randint(1, 400)
            add(journal, 1, payload)
        elif step == "cut" and journal.last > journal.commit:
            journal.deleteEntriesFrom(rng.randint(journal.commit + 1, journal.last) - journal.base)
        elif step == "trim":
            journal.sync()
            journal.setRaftCommitIndex(rng.randint(journal.commit, journal.last))
            journal.trim(rng.randint(journal.snapshot.index, journal.commit), b"m")
        elif step == "expire":
            journal.expire()
        elif step == "vote":
            journal.set_vote(journal.term + 1, "b.1")
        elif step == "sync":
            journal.sync()
        elif step == "kill":
            journal.sync()
            before = journal
            journal = open_journal(disk)
            assert (entries(journal), journal.members) == (entries(before), before.members)
            assert (journal.base, journal.snapshot) == (before.base, before.snapshot)
            assert (journal.term, journal.vote) == (before.term, before.vote)


def test_macos_flushes_the_drive_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:  # K1
    synced: list[tuple[int, int]] = []
    monkeypatch.setattr(unix, "sys", SimpleNamespace(platform="darwin"))
    calls = SimpleNamespace(F_FULLFSYNC=51, fcntl=lambda handle, what: synced.append((handle, what)))
    monkeypatch.setattr(unix, "fcntl", calls)
    file = SystemDisk().open(tmp_path / "journal")
    file.write(0, b"x")
    file.sync()
    file.close()
    assert [what for _, what in synced] == [51]


def test_real_files_behave_like_the_simulated_disk(tmp_path: Path) -> None:  # K1
    journal = Journal(SystemDisk(), tmp_path / "raft", ME, SMALL, CONFIG, b"abc")
    for _ in range(100):
        add(journal, 2)
    journal.sync()
    for _ in range(100):
        add(journal, 2)
        journal.sync()
    found = entries(journal)
    journal.close()
    assert entries(Journal(SystemDisk(), tmp_path / "raft", ME, SMALL, CONFIG, b"abc")) == found
