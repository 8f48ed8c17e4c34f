"""Removes the assets that no kept version of a project refers to (SPEC J26). Leader's event loop.

Commits have the old values too. So the current rows and the commits after a version have all references of the versions
since then, unless the contract has changed in between.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Iterable
from functools import partial

import apsw

from ..catalog.catalog import Catalog
from ..common.cancellation import to_completion
from ..common.errors import Conflict, Damaged, Rejected, Unavailable
from ..project.history.asset_references import ids_in_commit, ids_in_database, ids_in_value
from ..project.project import Project
from ..project.readers import COMMITS_BYTES
from ..storage.assets.asset_store import Pin, best_pins
from ..storage.object_store import in_parallel
from ..sync.log.project_log import CONTRACT_MARK, EntryLost, read_commits
from .asset_service import AssetService

logger = logging.getLogger(__name__)

#: Recent assets are kept by default, because an offline edit, a draft or an undo may be about to refer to them.
KEEP_DAYS = 30
DAY_SECONDS = 86_400
#: Commits that are searched at once.
PAGE_COMMITS = 5000


class HistoryLost(Conflict):
    def __init__(self, version: int) -> None:
        self.message = (
            f"commits up to version {version} were lost to disk damage, so their assets are unknown; "
            f"prune with `before` set to {version} or later"
        )


class AssetPruning:
    """`copied_versions` returns the versions of a project that are being forked or merged."""

    def __init__(self, catalog: Catalog, assets: AssetService, copied_versions: Callable[[str], list[int]]) -> None:
        self._catalog = catalog
        self._assets = assets
        self._copied_versions = copied_versions

    async def prune(
        self,
        project: Project,
        first: int,
        added_before: float,
        *,
        only: Collection[str] | None = None,
        dry_run: bool = False,
        check_access: Callable[[], object] = lambda: None,
    ) -> list[Pin]:
        """Remove the assets that were added before a time, in seconds since 1970, unless `meta`, a named version or a
        version from `first` on refers to them. `only`: the ids to consider. Returns one pin for each removed asset.

        Raises HistoryLost, Unavailable, and what `History.read_version` raises; then nothing is removed.
        """
        assets = self._assets
        record = self._catalog.projects.get(project.id)
        async with assets.pruning_lock(project.id):
            listed = set(await assets.all_pins(record))
            unused = {pin.id for pin in listed if only is None or pin.id in only}
            unused -= {pin.id for pin in listed if pin.at >= added_before}
            search = _Search(project, unused)
            first = max(first, project.history.first_version)
            await search.current_rows()
            searched = project.version
            await search.versions(first, searched)
            await search.named_versions(before=first)
            if not unused:
                return []
            async with assets.lock(record.workspace):
                pins = await assets.all_pins(record)
                unused -= {pin.id for pin in pins if pin not in listed}  # added again meanwhile
                await search.named_versions(before=first)
                await search.versions(searched, project.version)
                unused.difference_update(ids_in_value(self._catalog.projects.get(project.id).meta))
                if any(version < first for version in self._copied_versions(project.id)):
                    raise Unavailable("an earlier version of the project is being copied", 5.0)
                check_access()
                removed = [pin for pin in pins if pin.id in unused]
                if removed and not dry_run:
                    await to_completion(assets.unpin(record.workspace, removed))
        return list(best_pins(removed).values())

    async def note_dropped(self, project: Project, version: int) -> None:
        """Note the assets of the versions before this one, which are about to be dropped. `AssetCollection` prunes them
        later, when they are no longer recent. Raises Unavailable."""
        assets = self._assets
        if not assets.has_store or not self._catalog.quotas.asset_bytes(project.workspace):
            return
        pinned = {pin.id for pin in await assets.all_pins(self._catalog.projects.get(project.id))}
        others = set(pinned)
        search = _Search(project, others)
        await search.current_rows()
        pinned &= others
        try:
            await search.versions(project.history.first_version, version)
        except (HistoryLost, Damaged, Rejected) as problem:  # it must be possible to drop damaged history
            logger.warning("project %s keeps assets of dropped versions until it is pruned: %s", project.id, problem)
        note = partial(assets.store.put_dropped, project.id)
        await assets.run(project.workspace, lambda: list(in_parallel(note, pinned - others)))


class _Search:
    """Removes the ids that it finds from `unused`, and reads nothing once that is empty."""

    def __init__(self, project: Project, unused: set[str]) -> None:
        self._project = project
        self._unused = unused
        self._read_versions: set[int] = set()

    async def current_rows(self) -> None:
        """Rows can change meanwhile, so search the commits afterwards."""
        if self._unused:
            await self._project.read(self._database)

    async def versions(self, first: int, last: int) -> None:
        """Search what the versions from `first` on refer to, and `last` does not."""
        reached = first
        has_contracts = False
        while self._unused and reached < last:
            reached, has_contract = await self._project.readers.log(partial(self._commits, reached, last))
            has_contracts |= has_contract
        if has_contracts:  # the log lacks the values of removed properties, and the former defaults
            await self._version(first)

    async def named_versions(self, before: int) -> None:
        for named in await self._project.history.named_versions():
            if named.version < before:
                await self._version(named.version)

    async def _version(self, version: int) -> None:
        if self._unused and version not in self._read_versions:
            await self._project.history.read_version(version, self._database)
            self._read_versions.add(version)

    def _database(self, connection: apsw.Connection) -> None:
        self._discard(ids_in_database(connection))

    def _commits(self, after: int, last: int, log: apsw.Connection) -> tuple[int, bool]:
        """Search one page. Returns its last version, and whether it may change the contract."""
        try:
            commits = read_commits(log, after, min(PAGE_COMMITS, last - after), COMMITS_BYTES)
        except EntryLost as lost:
            raise HistoryLost(lost.version) from None
        for commit in commits:
            self._discard(ids_in_commit(commit.json))
        return commits[-1].version, any(CONTRACT_MARK in commit.json for commit in commits)

    def _discard(self, ids: Iterable[str]) -> None:
        for id in ids:
            self._unused.discard(id)
