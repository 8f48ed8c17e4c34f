"""Reads from the log what an undo is to revert. `sync/mutations/undo_plan.py` then compares that with the rows."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator, Sequence

import apsw

from ..common.errors import HistoryDropped, Rejected
from ..common.model import (
    SERVER_USER,
    Commit,
    ContractChange,
    EncodedCommit,
    MutationRange,
    TextName,
    UndoStep,
    Unreverted,
)
from ..schema.contract import Contract
from ..schema.evolution.edit_translation import Translation
from ..sync.log.project_log import EntryLost, ProjectLog, read_commits
from ..sync.mutations.commit_limits import MAX_BYTES
from ..sync.mutations.moved_rows import former_keys_of
from ..sync.mutations.undo_step import StepEffect
from ..sync.wire_format import decode_commit

#: Commits that are read at once, and their bytes.
PAGE = 256
PAGE_BYTES = 1 << 20
#: Processor time for reading one step.
MAX_SECONDS = 5.0
#: Bytes of later commits that are searched for edits of shared texts.
MAX_SEARCHED_BYTES = 16 << 20
GONE = "the history no longer has the edit to undo; make the change as a new edit"
TOO_LARGE = "the edits to undo are too large for one step; restore an earlier version instead"


class UndoReader:
    """Reads one step. `translation(index)` translates through one of the project's `upgrades`."""

    def __init__(
        self,
        log: ProjectLog,
        reader: apsw.Connection,
        contract: Contract,
        upgrades: Sequence[ContractChange],
        translation: Callable[[int], Translation],
    ) -> None:
        self._log = log
        self._reader = reader
        self._contract = contract
        self._upgrades = upgrades
        self._translation = translation
        self._deadline = time.thread_time() + MAX_SECONDS

    def read(self, user: str, client: str | None, reverts: Sequence[MutationRange]) -> UndoStep | None:
        """None if none of the mutations has changed anything. `client` sends the undo. Raises Rejected."""
        versions = sorted({version for each in reverts for version in self._versions(user, each)})
        if not versions:
            return None
        effect = StepEffect(self._contract)
        lost: list[Unreverted] = []
        size = 0
        try:
            for encoded in self._commits(versions):
                size += len(encoded.json)
                if size > MAX_BYTES:
                    raise Rejected("too_large", TOO_LARGE)
                commit = self._translated(decode_commit(encoded.json), lost)
                effect.add(commit.version, commit.changes, former_keys_of(commit.changes, commit.moves))
        except (EntryLost, HistoryDropped):
            raise Rejected("version_gone", GONE) from None
        rows = effect.rows()
        owners = {table.name for table, _ in self._contract.shared_texts.values()}
        if not any(row.old is None and row.table in owners for row in rows):
            return UndoStep(rows, tuple(lost))
        clients = {client, *(each.client for each in reverts)}
        return UndoStep(rows, tuple(lost), self._edited_texts(versions[0], clients))

    def _versions(self, user: str, mutations: MutationRange) -> list[int]:
        known = self._log.client(mutations.client)
        if known is not None and known[0] != user:
            raise Rejected("forbidden", "reverts: you can undo only your own mutations")
        versions = self._log.committed_versions(mutations)
        if versions is None or any(version <= self._log.dropped_version for version in versions):
            raise Rejected("version_gone", GONE)
        return versions

    def _commits(self, versions: Sequence[int]) -> Iterator[EncodedCommit]:
        page: dict[int, EncodedCommit] = {}
        for version in versions:
            self._check_time()
            if version not in page:
                found = read_commits(self._reader, version - 1, min(PAGE, versions[-1] - version + 1), PAGE_BYTES)
                page = {commit.version: commit for commit in found}
            yield page[version]

    def _translated(self, commit: Commit, lost: list[Unreverted]) -> Commit:
        """One upgrade at a time, like the rows: a number that became a text and then a list is `["1"]`, not `[1]`."""
        dropped: list[Unreverted] = []
        for index, upgrade in enumerate(self._upgrades):
            if upgrade.version > commit.version:
                self._check_time()
                commit, dropped = self._translation(index).commit(commit, dropped)
        lost += dropped
        return commit

    def _edited_texts(self, after: int, own: Collection[str | None]) -> frozenset[TextName] | None:
        """The shared texts that other clients have edited since a version. None if that cannot be found out."""
        texts = self._contract.shared_texts
        columns = {(table.name, column.name) for table, column in texts.values()}
        edited: set[TextName] = set()
        size = 0
        try:
            for encoded in self._commits(range(after + 1, self._log.position.version + 1)):
                size += len(encoded.json)
                if size > MAX_SEARCHED_BYTES:
                    return None
                commit = decode_commit(encoded.json)
                is_own = commit.by == SERVER_USER if commit.id is None else commit.id.client in own
                if is_own and not commit.moves:
                    continue
                commit = self._translated(commit, [])
                for (moved, key), former in former_keys_of(commit.changes, commit.moves).items():
                    edited.update((moved, key, name) for _, name in columns if (moved, former, name) in edited)
                for change in () if is_own else commit.changes:
                    if change.table in texts:
                        table, column = texts[change.table]
                        edited.add((table.name, change.key[:-1], column.name))
                    written = (name for name in change.new or () if (change.table, name) in columns)
                    edited.update((change.table, change.key, name) for name in written)
        except EntryLost:
            return None
        return frozenset(edited)

    def _check_time(self) -> None:
        if time.thread_time() > self._deadline:
            raise Rejected("over_budget", TOO_LARGE)
