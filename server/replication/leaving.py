"""Turns the last node of a cluster into a standalone server (SPEC K20). Blocks; the server must be stopped."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from ..cluster.raft import members
from ..cluster.raft.journal import Journal, JournalIdentity, JournalSizes
from ..cluster.raft.journal_disk import SystemDisk
from ..common.errors import ShareliteError
from ..storage.files import Files
from ..storage.node_identity import JOURNAL, LEFT_JOURNAL, NodeIdentity, finish_leaving, identity, in_cluster
from .replica_folders import withdrawn_markers


class CannotLeave(ShareliteError):
    """Leaving the cluster would lose acknowledged data."""

    code = "cannot_leave"

    def __init__(self, data: Path, why: str) -> None:
        self.data = data
        self.why = why

    def __str__(self) -> str:
        return f"{self.data} cannot leave its cluster: {self.why}"


def leave(files: Files, data: Path) -> None:
    """Leave the cluster, if the files have everything that is in the journal. Moving the journal is the commit point:
    after an interruption, the node is either still a member or has left. Raises CannotLeave."""
    if in_cluster(data):
        finish_leaving(files, data)
        if names := ", ".join(other_members(files, data)):
            raise CannotLeave(
                data,
                f"{names} may have newer data. Run `sharelite cluster remove` for each while the cluster runs, or use "
                "--without-others if they are lost for good",
            )
        with _open_journal(files, data) as (_, journal):
            synced_index = _synced_index(files, data, journal)
            behind = range(max(synced_index, journal.base) + 1, journal.last + 1)
            if any(journal.entry(index)[0].startswith(members.RECORD) for index in behind):
                raise CannotLeave(
                    data,
                    "its journal has commits that its files lack; start it with --cluster, then stop it with SIGTERM",
                )
        if names := ", ".join(marker.name for marker in withdrawn_markers(data)):
            raise CannotLeave(
                data, f"project {names} is out of service on this node; start it with --cluster, and see /readyz"
            )
        files.move(data / JOURNAL, data / LEFT_JOURNAL)
    elif not (data / LEFT_JOURNAL).exists():
        raise CannotLeave(data, "it does not belong to one; start it with `sharelite serve`")
    finish_leaving(files, data)


def other_members(files: Files, data: Path) -> list[str]:
    """The other members of the cluster, according to this node's journal."""
    if not in_cluster(data):
        return []
    with _open_journal(files, data) as (stored, journal):
        return [member.node for member in members.unpack(journal.members) if member.node != stored.node]


def remove_other_members(files: Files, data: Path) -> None:
    """Make this node the only member of its cluster. Uncommitted entries in its journal become committed, because the
    other nodes may have acknowledged them. Raises CannotLeave."""
    with _open_journal(files, data) as (stored, journal):
        _synced_index(files, data, journal)
        me = [member for member in members.unpack(journal.members) if member.node == stored.node]
        if not me:
            raise CannotLeave(
                data, "it is not a member, so it may lack data; run the command on a member's data directory"
            )
        journal.add(members.CONFIG + members.pack(me), journal.last + 1, journal.term)
        journal.sync()


def _synced_index(files: Files, data: Path, journal: Journal) -> int:
    """The index up to which the files are complete. Raises CannotLeave if they lack entries that the journal no longer
    has."""
    synced_index = int(files.read(data / "synced-index") or 1)
    if synced_index < journal.snapshot.index:
        raise CannotLeave(data, "it was still copying data from other nodes; start it with --cluster while they run")
    return synced_index


@contextmanager
def _open_journal(files: Files, data: Path) -> Iterator[tuple[NodeIdentity, Journal]]:
    stored = identity(files, data)
    mine = JournalIdentity(stored.cluster, stored.node, stored.incarnation)
    with closing(Journal(SystemDisk(), data / JOURNAL, mine, JournalSizes(), members.CONFIG, b"")) as journal:
        yield stored, journal
