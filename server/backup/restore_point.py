"""Cut a log at the version or time to restore (SPEC A3). Does no I/O.

A version may lie within a group commit, and an entry may be stored in several parts. Entries are therefore read whole,
and the last one is re-encoded without the later commits.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec import Struct
from msgspec.structs import replace

from ..sync.log.log_entry import LogRecord, decode, encode, entry_time, join, part_count
from .log_segments import LogRow, to_record


class RestorePoint(Struct, frozen=True):
    """The version or time to restore, in ms since 1970. Without either, the newest version."""

    version: int | None = None
    at: int | None = None


def records_up_to(rows: Iterable[LogRow], point: RestorePoint) -> Iterator[LogRecord]:
    """Records of the restored log, up to and including the given point."""
    pending: list[LogRecord] = []
    for row in rows:
        pending.append(to_record(row))
        if row.version is None:
            continue
        if row.kind == "lost":  # its time is unknown, so the next entry decides
            if point.at is None:
                yield from pending
                pending = []
                if point.version is not None and row.version >= point.version:
                    return
            continue
        count = part_count(row.body) if row.kind == "part" else 1
        dropped = pending[:-count]
        entry = pending[-count:]
        pending = []
        if point.at is not None and entry_time(entry[0].body) > point.at:
            return
        if point.version is not None and row.version > point.version:
            cut = _truncate(entry, point.version)
            yield from (*dropped, *cut) if cut else ()
            return
        yield from (*dropped, *entry)


def _truncate(records: list[LogRecord], version: int) -> list[LogRecord]:
    """Remove the commits after a version from an entry. Returns nothing if none are left."""
    entry = decode(records[0].body if records[0].kind != "part" else join([each.body for each in records]))
    if entry.base_version >= version:
        return []
    outcomes = []
    for recorded in entry.outcomes:  # in the order in which the mutations were processed
        if recorded.outcome.version > version:
            break
        outcomes.append(recorded)
    commits = entry.commits[: version - entry.base_version]
    values = tuple([value for value in entry.long_values if value.commit < len(commits)])
    entry = replace(entry, long_values=values, pieces=entry.pieces[: values[-1].piece_count if values else 0])
    return encode(replace(entry, seq=records[0].seq, commits=commits, outcomes=tuple(outcomes)))
