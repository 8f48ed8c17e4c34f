"""Filtered copies: read-only projects that show part of another project and follow it (SPEC E). Event loop's thread.

The leader checks several times a second which copies are outdated, among those that are open or have an open origin.
The version of its origin that a copy shows is stored in its newest commit, so no other state is needed.
"""

from __future__ import annotations

import asyncio
import logging
from typing import NamedTuple

import apsw

from ..errors import ShareliteError
from ..project.filtered_copy_update import (
    CannotFollowOrigin,
    change_contract,
    check_filters,
    copied_version,
    update_copy,
)
from ..schema.contract import Contract
from ..schema.contract_filter import TableFilters, current_filters, filtered_contract
from .catalog import Catalog
from .catalog_records import FilteredCopy, ProjectRecord

logger = logging.getLogger(__name__)

#: Seconds between two checks, with and without filtered copies.
TICK_SECONDS = 0.1
IDLE_SECONDS = 1.0
#: Seconds before a failed update is tried again.
RETRY_SECONDS = 5.0


class CopiedVersion(NamedTuple):
    """The state of the origin that a copy shows: version, epoch of the log, and hash of the contract."""

    version: int
    epoch: str
    contract: str


class FilteredCopies:
    """Creates filtered copies and keeps them up to date."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._copied: dict[str, CopiedVersion] = {}
        #: Copies to update even if neither they nor their origins are open, because a log was replaced.
        self._replaced: set[str] = set()
        self._updates: dict[str, asyncio.Task[None]] = {}
        self._not_before: dict[str, float] = {}
        self._task: asyncio.Task[None] | None = None
        #: Why some copies cannot be updated, by project id.
        self.problems: dict[str, str] = {}

    def start(self) -> None:
        self._task = asyncio.create_task(self._run())

    async def close(self) -> None:
        tasks = [*self._updates.values(), *([self._task] if self._task else [])]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def create(
        self, origin: str, only: TableFilters, name: str, by: str, public: bool, request: str | None = None
    ) -> ProjectRecord:
        """Create a filtered copy and fill it. Raises NotFound, ContractInvalid, Rejected, AlreadyExists,
        CannotFollowOrigin, NotProcessed."""
        async with self._catalog.hold(origin) as project:
            contract = await asyncio.to_thread(_contract, project.contract, only)
        definition = FilteredCopy(origin, dict(only))
        record = await self._catalog.create(name, contract.document, by, public, definition, request)
        try:
            await self.update(record)
        except BaseException:
            await asyncio.shield(self._catalog.delete(record.id, by))
            raise
        return record

    def invalidate(self, project: str) -> None:
        """Compare the copies that a restored project affects: it may be an origin, or a copy itself."""
        for record in self._catalog.projects.filtered_copies():
            if record.id == project or (record.filtered_copy is not None and record.filtered_copy.origin == project):
                self._copied.pop(record.id, None)
                self._replaced.add(record.id)

    async def _run(self) -> None:
        while True:
            try:
                self._start_updates()
            except Exception:
                logger.exception("cannot check the filtered copies; retrying")
            await asyncio.sleep(TICK_SECONDS if self._catalog.projects.filtered_copies() else IDLE_SECONDS)

    def _start_updates(self) -> None:
        """Start to update outdated copies."""
        if not self._catalog.is_leader:  # the leader updates them
            self._copied.clear()
            return
        opened = {project.id: project for project in self._catalog.open_projects()}
        now = asyncio.get_running_loop().time()
        for record in self._catalog.projects.filtered_copies():
            if record.id in self._updates or now < self._not_before.get(record.id, 0.0):
                continue
            assert record.filtered_copy is not None
            copied = self._copied.get(record.id)
            origin = opened.get(record.filtered_copy.origin)
            if copied is None:
                outdated = origin is not None or record.id in opened or record.id in self._replaced
            else:
                outdated = origin is not None and copied != (origin.version, origin.epoch, origin.contract.hash)
            if outdated:
                self._updates[record.id] = asyncio.create_task(self._update_in_background(record))

    async def _update_in_background(self, record: ProjectRecord) -> None:
        try:
            await self.update(record)
            self.problems.pop(record.id, None)
        except (ShareliteError, apsw.Error) as problem:
            self._not_before[record.id] = asyncio.get_running_loop().time() + RETRY_SECONDS
            if self.problems.get(record.id) != str(problem):
                logger.warning("cannot update the filtered copy %s: %s", record.name, problem)
            self.problems[record.id] = str(problem)
        finally:
            del self._updates[record.id]

    async def update(self, record: ProjectRecord) -> None:
        """Update one copy. Raises ContractInvalid, Rejected, CannotFollowOrigin, NotProcessed, apsw errors."""
        definition = record.filtered_copy
        assert definition is not None
        if self._catalog.projects.get_any(definition.origin) is None:
            raise CannotFollowOrigin("the origin was deleted")
        async with self._catalog.hold(definition.origin) as origin, self._catalog.hold(record.id) as copy:
            self._replaced.discard(record.id)
            copied = self._copied.pop(record.id, None)
            contract = origin.contract
            only = current_filters(contract, definition.only)
            since = (
                copied.version
                if copied is not None and copied.epoch == origin.epoch
                else await copied_version(copy, origin)
            )
            if copied is None or copied.contract != contract.hash:
                target = await asyncio.to_thread(_contract, contract, only)
                if target.hash != copy.contract.hash:
                    await change_contract(copy, target, record.by)
                    since = None
            version = await update_copy(origin, copy, only, record.by, since)
            self._copied[record.id] = CopiedVersion(version, origin.epoch, contract.hash)


def _contract(origin: Contract, only: TableFilters) -> Contract:
    """The contract of a filtered copy. Raises ContractInvalid, Rejected."""
    contract = filtered_contract(origin, only)
    check_filters(origin, only)
    return contract
