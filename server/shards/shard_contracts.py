"""Keeps the named contracts the same on all shards (SPEC K27).

Only shard 0 gives a document its version number. The other shards copy its versions in order: during a push, before
they take over a slot, and every few seconds. So the versions of each shard are a prefix of those of shard 0.
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, ClassVar, NamedTuple

import msgspec
from msgspec import Struct

from ..catalog.catalog import Catalog
from ..catalog.catalog_records import ContractRecord
from ..catalog.contract_registry import ProjectUpgrade, parse_named
from ..common.cancellation import uncancelled
from ..common.errors import Conflict, NotLeading, ShareliteError
from ..common.slots import slot_of_id
from ..replication.node import Node
from ..schema.contract import Contract
from .shard_client import ShardClient, ShardMessage, ShardUnavailable
from .shard_links import InShard, ShardLinks
from .slot_coverage import Missing, ShardProblem, SlotCoverage, find_missing

logger = logging.getLogger(__name__)
#: How often a shard asks shard 0 for new versions.
POLL_SECONDS = 3.0
FIRST_RETRY_SECONDS = 0.1
#: How long the start of a shard waits for shard 0, and how long shard 0 waits for the others before it uses a number.
START_SECONDS = 2.0
RECOVER_SECONDS = 10.0


class FetchContracts(ShardMessage[list[str]], frozen=True):
    """The versions that the sender lacks or has with another hash, in order. `known`: its hashes, by name."""

    needs_leader: ClassVar[bool] = True
    known: dict[str, list[str]]


class NumberedContract(Struct, frozen=True):
    """`record`: see `_encode`. `is_new`: it was stored now."""

    record: str
    is_new: bool


class NumberContract(ShardMessage[NumberedContract], frozen=True):
    """To shard 0: store a JSON document as the next version, unless it is the newest one."""

    needs_leader: ClassVar[bool] = True
    seconds: ClassVar[float] = 30.0
    name: str
    document: str
    by: str
    dry_run: bool


class UpgradedProjects(Struct, frozen=True):
    upgrades: list[ProjectUpgrade]
    coverage: SlotCoverage


class UpgradeProjects(ShardMessage[UpgradedProjects], frozen=True):
    """Upgrade the shard's projects to a version that shard 0 has numbered."""

    needs_leader: ClassVar[bool] = True
    seconds: ClassVar[float] = 24 * 3600.0
    record: str
    by: str
    dry_run: bool
    lose_data: bool


class StoredContract(NamedTuple):
    """`is_new`: a new version was stored. `missing`: whose projects `upgrades` lacks."""

    record: ContractRecord
    upgrades: Sequence[ProjectUpgrade]
    is_new: bool
    missing: Missing | None


Fetch = Callable[[FetchContracts], Awaitable[list[str]]]


class ShardContracts:
    """Event loop's thread."""

    def __init__(self, node: Node, shards: ShardLinks) -> None:
        self._node = node
        self._catalog = node.catalog
        self._contracts = node.catalog.contracts
        self._shards = shards
        self._polling: asyncio.Task[None] | None = None
        shards.handle(FetchContracts, self._handle_fetch)
        shards.handle(NumberContract, self._number)
        shards.handle(UpgradeProjects, self._upgrade)

    async def start(self) -> None:
        """Follow shard 0. A shard with projects first tries briefly to catch up, because access rules may have changed
        while it was down."""
        if self._shards.me == 0:
            return
        has_caught_up = asyncio.Event()
        self._polling = asyncio.create_task(self._poll(has_caught_up))
        if self._catalog.slots.records:
            with suppress(TimeoutError):
                await asyncio.wait_for(has_caught_up.wait(), START_SECONDS)

    async def close(self) -> None:
        if self._polling is not None:
            self._polling.cancel()
            await asyncio.wait([self._polling])

    async def _poll(self, has_caught_up: asyncio.Event) -> None:
        """At first it retries quickly and quietly, because shards often start together."""
        pause = FIRST_RETRY_SECONDS
        reported = ""
        while True:
            try:
                if self._node.leading:
                    await self.catch_up()
            except ShareliteError as problem:
                why = problem.details if isinstance(problem, ShardUnavailable) else str(problem)
                if why != reported and pause == POLL_SECONDS:
                    logger.warning("cannot copy new versions of contracts from shard 0: %s", why)
                    reported = why
            except Exception:
                logger.exception("cannot copy new versions of contracts from shard 0")
            else:
                has_caught_up.set()
                pause = POLL_SECONDS
                reported = ""
            await asyncio.sleep(pause)
            pause = min(1.5 * pause, POLL_SECONDS)

    async def fetch_if_unknown(self, name: str) -> None:
        """Ask shard 0 before a contract is reported as missing. Raises as `catch_up`."""
        if self._shards.me != 0 and name not in self._contracts.versions:
            await self.catch_up()

    async def catch_up(self, source: int = 0) -> None:
        """Copy the versions that another shard has and this one lacks, and upgrade the open projects that use them.

        Call it on the leader. Raises ShardUnavailable, NotProcessed, and Conflict if the two shards disagree.
        """
        await _copy_versions(self._catalog, source, partial(self._shards.request, source))

    @uncancelled
    async def push(
        self, name: str, document: dict[str, Any], by: str, *, dry_run: bool, lose_data: bool
    ) -> StoredContract:
        """Store the next version of a contract, and upgrade its projects on all shards. `lose_data`: also where values
        are lost. A dry run changes nothing. Raises ContractInvalid, NotProcessed."""
        shards = self._shards
        await parse_named(name, document)  # an error of shard 0 would lack its details
        numbering = NumberContract(name, json.dumps(document), by, dry_run)
        numbered = await (self._number(numbering) if shards.me == 0 else shards.request(0, numbering))
        message = UpgradeProjects(numbered.record, by, dry_run, lose_data)
        problems: list[ShardProblem] = []

        async def upgrade(shard: int) -> UpgradedProjects | None:
            if shard == shards.me:
                return await self._upgrade(message)
            try:
                return await shards.request_while_alive(shard, message)
            except ShareliteError as problem:
                problems.append(ShardProblem.of(shard, problem))
                return None

        answers = [each for each in await asyncio.gather(*map(upgrade, shards.numbers())) if each is not None]
        upgrades = {each.record.id: each for answer in answers for each in answer.upgrades}
        missing = find_missing([answer.coverage for answer in answers], problems)
        in_order = [upgrades[id] for id in sorted(upgrades)]
        return StoredContract(_decode(numbered.record), in_order, numbered.is_new, missing)

    async def _handle_fetch(self, message: FetchContracts) -> list[str]:
        await self._node.wait_for_catalog(strict=False)  # a new leader may not have read all versions yet
        return [
            _encode(record)
            for name, versions in self._contracts.versions.items()
            for record in versions
            if message.known.get(name, [])[record.version - 1 : record.version] != [record.hash]
        ]

    async def _number(self, message: NumberContract) -> NumberedContract:
        await self._node.wait_for_catalog(strict=False)
        contract = await parse_named(message.name, json.loads(message.document))
        await _recover_versions(self._catalog, self._shards.others(), self._shards.request)
        if message.dry_run:
            return NumberedContract(_encode(self._contracts.next_version(contract, message.by)), False)
        before = len(self._contracts.versions.get(contract.name, ()))
        record = await self._contracts.store(contract, message.by)
        return NumberedContract(_encode(record), record.version > before)

    async def _upgrade(self, message: UpgradeProjects) -> UpgradedProjects:
        if message.lose_data and not self._node.leading:
            raise NotLeading
        record = _decode(message.record)
        if self._shards.me != 0:
            await _copy_versions(self._catalog, 0, partial(self._shards.request, 0), pushed=record.name)
        slots = self._catalog.slots
        before = slots.records
        upgrades = await self._contracts.upgrade_all(
            record, message.by, lambda id: slots.owns(slot_of_id(id)), message.dry_run, message.lose_data
        )
        return UpgradedProjects(upgrades, SlotCoverage.between(before, slots.records))


async def load_contracts(catalog: Catalog, contracts: Sequence[Contract], shard: InShard | None) -> None:
    """Store the contracts of the folder `--contracts` as the newest versions of their names.

    Only shard 0 does. Otherwise each shard that restarts with an older folder would bring former versions back.
    """
    if shard is not None and shard.number != 0:
        return
    newest = {record.name: record.hash for record in catalog.contracts.newest()}
    if shard is not None and any(newest.get(contract.name) != contract.hash for contract in contracts):
        client = ShardClient(shard.table)
        try:
            await _recover_versions(catalog, [number for number in shard.table.addresses if number], client.request)
        finally:
            await client.close()
    for contract in contracts:
        record = await catalog.contracts.put(contract.name, contract.document, "contracts")
        logger.info("contract", extra={"contract": record.name, "version": record.version})


async def _recover_versions(
    catalog: Catalog, others: Sequence[int], request: Callable[[int, FetchContracts], Awaitable[list[str]]]
) -> None:
    """On shard 0, before it gives out a number: after a restore from its backup, it may lack versions that others have.
    Shards that do not answer are left out. If one of them then disagrees, its own attempts to catch up report that."""

    async def recover(shard: int) -> None:
        with suppress(TimeoutError, ShardUnavailable, Conflict):
            await _copy_versions(catalog, shard, lambda ask: asyncio.wait_for(request(shard, ask), RECOVER_SECONDS))

    await asyncio.gather(*map(recover, others))


async def _copy_versions(catalog: Catalog, source: int, fetch: Fetch, pushed: str | None = None) -> None:
    """`pushed`: a contract whose projects the caller upgrades."""
    contracts = catalog.contracts
    known = {name: [record.hash for record in versions] for name, versions in contracts.versions.items()}
    differing: dict[str, int] = {}
    copied = set[str]()
    try:
        for record in map(_decode, await fetch(FetchContracts(known))):
            if record.name not in differing and await contracts.copy(record):
                copied.add(record.name)
            else:
                differing.setdefault(record.name, record.version)
    finally:
        for name in copied - {pushed}:
            await contracts.upgrade_open(name)
    for name, version in differing.items():
        raise Conflict(
            f"version {version} of the contract {name} differs from that of shard {source}; "
            "one of the two shards has the wrong data directory, or was restored from an old backup"
        )


def _encode(record: ContractRecord) -> str:
    """As JSON, because a document can have numbers that MessagePack lacks."""
    return json.dumps(msgspec.structs.asdict(record))


def _decode(text: str) -> ContractRecord:
    return ContractRecord(**json.loads(text))
