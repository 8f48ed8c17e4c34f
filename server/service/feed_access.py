"""One caller's access to the changefeed of a project."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack
from functools import partial
from typing import NamedTuple

from ..common.errors import BadRequest, CursorGone, Restoring, Unavailable
from ..common.model import EncodedCommit, MutationId, Outcome
from ..processes.budget import Reservation
from ..project.project import Project
from ..schema.roles.narrowed_contract import narrow_contract
from ..sync.log.project_log import find_outcome
from ..sync.mutations.write_rights import FORBIDDEN
from ..sync.sessions.session_actions import SessionRights
from .permissions import ProjectAction
from .project_access import ProjectAccess
from .scope_access import ScopeAccess

PAGE_COMMITS = 100


class PreparedScope(NamedTuple):
    """`contract`: the narrowed one as JSON. It holds as long as the session has these `rights`."""

    rights: SessionRights
    contract: str


class FeedAccess:
    """Denied actions raise as `ProjectAccess.require`."""

    def __init__(self, access: ProjectAccess) -> None:
        self._access = access
        self._services = access.services

    async def open(
        self, after: int, epoch: str | None, digest: str | None, memory: Reservation, stack: AsyncExitStack
    ) -> CommitReader:
        """Read the log after a cursor. The project stays open until `stack` is closed. Raises CursorGone if the cursor
        belongs to another log."""
        project = await stack.enter_async_context(self._access.hold(ProjectAction.FOLLOW))
        if epoch not in (None, project.epoch):
            raise CursorGone(f"the project was restored, and version {after} belongs to its earlier log")
        await project.catch_up_to(after)  # the client may have this version from another node
        await project.check_cursor(after, digest)
        self._access.require(ProjectAction.FOLLOW)  # the new commits may have changed the rules of the role
        return CommitReader(self._access, project, after, memory)

    async def resume(self, project: Project, after: int, digest: str | None) -> CursorGone | None:
        """Prepare the held project for a live session. Returns why the feed cannot continue from its cursor, if so."""
        await self._services.catalog.upgrade_contract(project)
        await project.catch_up_to(after)
        try:
            await project.check_cursor(after, digest)
        except CursorGone as gone:
            return gone
        return None

    async def refuse(self, project: Project, id: MutationId) -> Outcome:
        """Answer a push of a user who cannot write. If they sent it while they could, it keeps its outcome (M3)."""
        earlier = await project.readers.log(partial(find_outcome, id, self._access.identity.user))
        return earlier or Outcome("rejected", project.version, FORBIDDEN)

    async def prepare_scope(self, project: Project, only: str | None) -> PreparedScope | None:
        """Narrow the contract for a session that starts, on a thread, because a large one takes a second. None if the
        session has no scope, or cannot use its selection. Raises as `session_rights` and `narrow_contract`."""
        rights, gone = self.session_rights(project, only)
        if rights.scope is None:
            return None
        narrowed = await project.readers.run_cleanup(narrow_contract, rights.scope)
        return PreparedScope(rights, narrowed.text) if gone is None else None

    def admit(
        self, project: Project, only: str | None, loaded: str | None, cursor: int | None, known: SessionRights | None
    ) -> tuple[SessionRights, CursorGone | None]:
        """Like `session_rights`, for a session that starts. It also needs the scope that its client has `loaded`, and
        a cursor that is not before that (SPEC P35). Also raises as `Catalog.require_available`."""
        self._services.catalog.require_available(project)
        rights, gone = self.session_rights(project, only, known)
        if gone is not None:
            return rights, gone
        if rights.scope is None:
            return rights, None if loaded is None else CursorGone("the client has only a part of the project")
        first = ScopeAccess(self._access, only).loaded_version(loaded, project.epoch, rights.scope)
        if first is None:
            return rights, CursorGone("`loaded` is missing, or is for another user, role or selection")
        is_early = first > (project.version if cursor is None else cursor)
        return rights, CursorGone(f"the scope was loaded at version {first}, after the cursor") if is_early else None

    def session_rights(
        self, project: Project, only: str | None, known: SessionRights | None = None
    ) -> tuple[SessionRights, CursorGone | None]:
        """The current rights of a live session, which applies them to its mutations with `authorize_mutation`.

        A selection that does not fit the contract or the role, perhaps since they have changed, is left out. The
        second result then says why the client must load again. `known`: an earlier result for this user and selection.
        """
        granted = self._access.require(ProjectAction.LISTEN)
        if known and known.scope and known.scope.contract is project.contract and known.role == granted.role:
            return known, None
        try:
            for_client, scope = ScopeAccess(self._access, only).current(project, ProjectAction.LISTEN)
        except BadRequest as invalid:
            return self.session_rights(project, None)[0], CursorGone(str(invalid))
        part = None if scope is None or scope.is_whole else scope
        return SessionRights(granted.role, granted.writes, for_client, part, for_client.write_limits()), None

    async def follow(self, after: int | None) -> AsyncGenerator[EncodedCommit]:
        """Yield every commit after a version (None: from now on) once and in order, and reopen the project if it stops.

        A slow consumer only keeps its cursor, no queue. Raises CursorGone if the version is newer than the project or
        the project was restored, NotFound once it is deleted, Unavailable when the server shuts down.
        """
        services = self._services
        cursor = after
        epoch = None
        while True:
            async with self._access.hold(ProjectAction.FOLLOW) as project, services.watch(project) as changed:
                if epoch not in (None, project.epoch):
                    raise CursorGone("the project was restored")
                epoch = project.epoch
                cursor = project.version if cursor is None else cursor
                while project.failure is None:
                    self._access.require(ProjectAction.FOLLOW)
                    if isinstance(services.catalog.withdrawn.get(project.id), Restoring):
                        raise CursorGone("the project is being restored")
                    if services.stopping:
                        raise Unavailable("the server is shutting down")
                    changed.clear()
                    page = await project.commits(cursor, PAGE_COMMITS)
                    for commit in page:
                        yield commit
                        cursor = commit.version
                    if not page:
                        await changed.wait()


class CommitReader:
    """Reads the commits of an open project in pages, for a client. `memory` is for the last page and its copy in the
    response; without enough of it, reading raises Unavailable."""

    def __init__(self, access: ProjectAccess, project: Project, after: int, memory: Reservation) -> None:
        self.epoch = project.epoch
        self._access = access
        self._project = project
        self._cursor = after
        self._memory = memory

    @property
    def version(self) -> int:
        """The project's current version."""
        return self._project.version

    @property
    def digest(self) -> str:
        """Of the log at `version`."""
        return self._project.feed.digest

    async def page(self, limit: int) -> list[EncodedCommit]:
        self._memory.release()
        page = await self._project.commits(self._cursor, limit)
        self._memory.add(2 * sum([len(commit.json) for commit in page]))
        if page:
            self._cursor = page[-1].version
        return page

    async def lines(self, until: int) -> AsyncGenerator[bytes]:
        """The commits up to a version, one per line."""
        while self._cursor < until:
            page = await self.page(min(1000, until - self._cursor))
            yield b"".join(commit.json + b"\n" for commit in page)

    async def follow(self, limit: int, idle_seconds: float) -> AsyncGenerator[list[EncodedCommit]]:
        """Yield pages as commits arrive, and an empty one after `idle_seconds` without any. Ends when the identity
        expires or the server shuts down. Raises as `Catalog.require_available` and `ProjectAccess.require`."""
        services = self._access.services
        async with services.watch(self._project) as changed:
            while not services.stopping and not self._access.identity.is_expired:
                services.catalog.require_available(self._project)
                self._access.require(ProjectAction.FOLLOW)
                changed.clear()
                if page := await self.page(limit):
                    yield page
                    continue
                try:
                    await asyncio.wait_for(changed.wait(), idle_seconds)
                except TimeoutError:
                    yield []
