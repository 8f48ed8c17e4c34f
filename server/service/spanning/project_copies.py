"""Copies a project into a workspace, also from another shard (SPEC H8, K28).

The origin's shard checks the caller's access and prepares the base of the copy, as for a local fork. The target's shard
fetches the chunks that it lacks, and copies the assets within the store that all shards share. The origin keeps no
state for this: its chunk store spares chunks for an hour after they were last used.
"""

from __future__ import annotations

import json
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import ClassVar, NamedTuple

import msgspec
from msgspec import Struct

from ...access.auth import Identity
from ...catalog.catalog_records import ProjectRecord, ProjectSettings
from ...common.cancellation import uncancelled
from ...common.errors import Damaged, Unavailable
from ...common.model import Base
from ...common.names import is_project_id
from ...common.slots import slot_of_id
from ...processes.budget import Reservation
from ...processes.request_threads import offload
from ...project.history.project_history import ForkSource
from ...shards.shard_client import ShardMessage
from ...storage.assets.asset_store import Pin
from ...storage.snapshots.manifest import CHUNK, Manifest
from ..permissions import ProjectAction
from ..project_access import ProjectAccess
from ..services import Services
from .remote_callers import acting_for

logger = logging.getLogger(__name__)
CHUNKS_PER_REQUEST = 32


class ForkOrigin(NamedTuple):
    """The project to copy. `version`: a number, the name of a version, or None for the current one."""

    project: str
    version: int | str | None


class PreparedCopy(Struct, frozen=True):
    """`base`, `document`: JSON. `contract_versions`: how many versions of the origin's contract its shard has."""

    shard: int
    origin: ProjectRecord
    version: int
    base: bytes
    manifest: Manifest
    document: str
    contract_versions: int
    pins: list[Pin]


class PrepareCopy(ShardMessage[PreparedCopy], frozen=True):
    """To the origin's shard. `meta`: of the new project, because it can refer to assets."""

    needs_leader: ClassVar[bool] = True
    #: It may have to rebuild an old version.
    seconds: ClassVar[float] = 3600.0
    identity: Identity
    origin: ForkOrigin
    meta: str


class FetchCopyChunks(ShardMessage[list[bytes]], frozen=True):
    """The content of chunks of a prepared copy, which only the leader has."""

    needs_leader: ClassVar[bool] = True
    seconds: ClassVar[float] = 60.0
    identity: Identity
    hashes: list[bytes]


async def copy_project(
    services: Services, identity: Identity, origin: ForkOrigin, settings: ProjectSettings
) -> ProjectRecord:
    """Raises as `ProjectAccess.find` and `Catalog.fork`."""
    if is_project_id(origin.project) and not services.catalog.slots.owns(slot_of_id(origin.project)):
        return await _copy_from_shard(services, PrepareCopy(identity, origin, settings.meta), settings)
    async with _copying(services, identity, origin) as (source, version):
        return await services.catalog.fork(source.id, version, settings, identity.user)


@asynccontextmanager
async def _copying(
    services: Services, identity: Identity, origin: ForkOrigin
) -> AsyncIterator[tuple[ProjectAccess, int | None]]:
    """Check the caller's access, resolve the version, and keep its assets."""
    source = await ProjectAccess.find(services, identity, origin.project, ProjectAction.COPY)
    version = origin.version
    async with source.hold(ProjectAction.COPY) as project:
        if version is None:
            await services.texts.flush(project)
        else:
            version = await project.history.resolve_version(version)
        source.require(ProjectAction.COPY)  # this node may have caught up with new rules
    with services.asset_copies.copying(source.id, project.version if version is None else version):
        yield source, version


@uncancelled
async def _copy_from_shard(services: Services, message: PrepareCopy, settings: ProjectSettings) -> ProjectRecord:
    catalog = services.catalog
    identity = message.identity
    found = await services.shards.request_owner(slot_of_id(message.origin.project), message)
    contract = found.origin.contract
    if len(catalog.contracts.versions.get(contract or "", ())) < found.contract_versions:
        await services.contracts.catch_up(found.shard)  # or opening the copy would take it back to an older version
    hashes = _hashes(found.manifest)
    chunks = catalog.snapshot_stores.chunks

    async def fetch(target: ProjectRecord) -> None:
        """Runs once the name and the quotas have been checked."""
        missing = await offload(chunks.missing, hashes)
        with Reservation(catalog.memory.of(target.workspace), f"user {identity.user}") as memory:
            memory.add(2 * CHUNK * min(len(missing), CHUNKS_PER_REQUEST))
            for start in range(0, len(missing), CHUNKS_PER_REQUEST):
                wanted = missing[start : start + CHUNKS_PER_REQUEST]
                contents = await services.shards.request(found.shard, FetchCopyChunks(identity, wanted))
                if await offload(list, map(batch.put, contents)) != wanted:
                    raise Unavailable(f"shard {found.shard} has sent other data than the project's")
        await offload(batch.finish)
        await services.asset_copies.copy_bytes(found.origin, target, found.pins)

    base = msgspec.json.decode(found.base, type=Base)
    source = ForkSource(found.version, base, found.manifest, json.loads(found.document))
    with chunks.batch(everything=True) as batch:
        try:
            return await catalog.create_from_copy(source, settings, contract, identity.user, fetch)
        except BaseException:
            catalog.snapshot_stores.has_garbage = True
            raise


async def prepare_copy(services: Services, message: PrepareCopy) -> PreparedCopy:
    catalog = services.catalog
    catalog.slots.require(slot_of_id(message.origin.project))
    async with (
        acting_for(services, message.identity),
        _copying(services, message.identity, message.origin) as (source, version),
        catalog.hold(source.id) as project,
        project.history.fork(version) as found,
    ):
        catalog.snapshot_stores.has_garbage = True  # no project here refers to the chunks of the base
        pins = await services.asset_copies.pins_to_copy(project, found.version, message.meta)
        await offload(catalog.snapshot_stores.chunks.missing, _hashes(found.manifest))  # spares them for an hour
    versions = len(catalog.contracts.versions.get(source.record.contract or "", ()))
    base = msgspec.json.encode(found.base)
    document = json.dumps(found.document)
    return PreparedCopy(
        services.shards.me, source.record, found.version, base, found.manifest, document, versions, pins
    )


async def read_copy_chunks(services: Services, message: FetchCopyChunks) -> list[bytes]:
    async with acting_for(services, message.identity):
        try:
            return await offload(list, map(services.catalog.snapshot_stores.chunks.read, message.hashes))
        except Damaged as problem:  # usually they are on a former leader
            logger.warning("a copy to another shard was interrupted: %s", problem)
            raise Unavailable("a part of the project to copy is no longer available") from None


def _hashes(manifest: Manifest) -> list[bytes]:
    return [manifest.chunk(index) for index in range(manifest.count())]
