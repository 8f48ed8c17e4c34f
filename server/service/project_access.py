"""One caller's access to one project: the check that every action passes, and the actions on the project as a whole.

`sql_access.py`, `feed_access.py`, `history_access.py` and `download_access.py` have the other actions.
"""

from __future__ import annotations

import json
import logging
import secrets
from collections.abc import AsyncIterator
from contextlib import (
    AbstractAsyncContextManager,
    AbstractContextManager,
    AsyncExitStack,
    asynccontextmanager,
    nullcontext,
)
from functools import cached_property, partial
from typing import Any, Literal, NamedTuple

import apsw

from ..access.auth import Identity
from ..catalog.catalog_records import MemberRecord, ProjectRecord
from ..catalog.grant_registry import member_id
from ..common.errors import Forbidden, NotFound, RoleNotUsable, ShareliteError, Unauthenticated, Unavailable
from ..common.model import ContractChange, GrantedRole, Mutation, Outcome
from ..common.names import DEFAULT_WORKSPACE
from ..processes.budget import ByteBudget
from ..project.project import Project
from ..project.project_interfaces import CheckAccess
from ..project.search.project_search import Hits, SearchQuery, find
from ..project.sql.project_sql import wait_for_version
from ..schema.contract import Contract
from ..schema.roles.role_rules import RoleOutline
from ..schema.roles.scope import Scope, bind_scope, check_granted_role
from ..storage.project_summaries import ProjectSummary
from ..sync.mutations.write_rights import authorize_mutation
from ..transfer.csv.csv_import import CsvImported, CsvOptions
from ..transfer.new_keys import autoincrement_numbers
from .authorizer import Grant
from .fair_share import FairShare
from .permissions import BUILT_IN_OUTLINES, ProjectAction, ProjectRights, WorkspaceAction, hidden_project, require_in
from .services import Services

logger = logging.getLogger(__name__)
#: How recent this node must be for a read.
ReadLevel = Literal["any", "session", "linearizable", "strict"]


class MutationForbidden(Forbidden):
    """With a version, the answer is about the mutation: the client does not send it again."""

    def __init__(self, forbidden: Forbidden, version: int) -> None:
        self.message = forbidden.message
        self.version = version


class ProjectStatus(NamedTuple):
    """`outdated`: the project uses an older version of its contract."""

    summary: ProjectSummary
    outdated: bool


class ProjectAccess:
    """Each action checks the rights that the caller has at that moment, because a member can be removed while a
    request arrives or a connection is open (SPEC P9). Denied actions raise as `require`.

    A connection replaces `identity` when its client sends a new token.
    """

    def __init__(self, services: Services, identity: Identity, record: ProjectRecord) -> None:
        self.services = services
        self.identity = identity
        self.id = record.id
        #: As of the last check.
        self.record = record
        self._kept_open: Project | None = None
        #: A request checks its rights about six times. The grant stays until the catalog or the identity changes.
        self._granted: tuple[tuple[int, Identity, ProjectRecord], Grant | None] | None = None
        #: The last role of the contract that was looked up, for checks while the project is closed.
        self._known_role: tuple[GrantedRole, RoleOutline] | None = None

    @staticmethod
    async def find(
        services: Services,
        identity: Identity,
        project: str,
        action: ProjectAction,
        *,
        by_name: bool = False,
        level: ReadLevel = "any",
    ) -> ProjectAccess:
        """Find a project by its id, or by its name in the default workspace, if the caller may perform an action.
        Raises as `require`, and Unavailable if this node cannot reach or prove the consistency level."""
        node = services.node
        index = None
        if level in ("linearizable", "strict"):
            index = await node.wait_for_catalog(level == "strict")  # the catalog is current, too

        def find_visible() -> ProjectAccess:
            projects = services.catalog.projects
            record = projects.by_name(DEFAULT_WORKSPACE, project) if by_name else projects.get_any(project)
            access = None if record is None or record.state != "ready" else ProjectAccess(services, identity, record)
            if access is None or not (access.is_listed if by_name else access.grant):
                raise hidden_project(identity, f"name:{project}" if by_name else project)
            return access

        access = await services.catalog.look_up(find_visible)
        try:
            if access._has_contract_role:
                async with access._open() as opened:  # only its contract tells what the role allows
                    await services.catalog.upgrade_contract(opened)
                    access.require(action)
            access.require(action)
        except Forbidden as forbidden:
            if action is ProjectAction.MUTATE and not isinstance(forbidden, RoleNotUsable) and not identity.anonymous:
                raise MutationForbidden(forbidden, (await services.catalog.summary(access.id)).version) from None
            raise
        if index is not None:
            await node.wait_for_index(access.id, index)
        return access

    def can(self, action: ProjectAction) -> bool:
        """Whether `require` accepts an action now."""
        try:
            self.require(action)
        except (Forbidden, NotFound, Unauthenticated):
            return False
        return True

    def require(self, action: ProjectAction) -> ProjectRights:
        """The caller's current rights. Raises Forbidden if they do not allow the action, and NotFound or
        Unauthenticated if the project is hidden or deleted."""
        try:
            self.record = self.services.catalog.projects.get(self.id)
        except NotFound:
            raise hidden_project(self.identity, self.id) from None
        grant = self.grant
        if grant is None:
            raise hidden_project(self.identity, self.id)
        outline = BUILT_IN_OUTLINES.get(grant.role.name) or self._outline(grant.role)
        rights = ProjectRights(grant.role, outline.reads_everything, outline.writes and not self.identity.anonymous)
        rights.require(action)
        return rights

    @property
    def _has_contract_role(self) -> bool:
        grant = self.grant
        return grant is not None and not grant.role.is_built_in

    def _outline(self, role: GrantedRole) -> RoleOutline:
        """Raises RoleNotUsable, and Unavailable if the role has changed while the project is closed."""
        if (project := self.services.catalog.opened(self.id)) is not None:
            self._known_role = (role, project.contract.rules_of(role).outline)
        if self._known_role is None or self._known_role[0] != role:
            raise Unavailable("your role has just changed", 0.1)
        return self._known_role[1]

    async def has_usable_role(self) -> bool:
        """Whether the caller's role exists in the project. For lists: it rarely opens a closed project."""
        grant = self.grant
        if grant is None or grant.role.is_built_in:
            return grant is not None
        try:
            summary, outdated = await self.status()
            if summary.roles is None or outdated or grant.role.rules is not None:
                async with self._open():
                    self._outline(grant.role)
            elif (outline := json.loads(summary.roles).get(grant.role.name)) is None:
                return False
            else:
                self._known_role = (grant.role, RoleOutline(*outline))
        except (ShareliteError, apsw.Error, OSError) as problem:  # one project must not break a list
            logger.info("project is not listed: %s", problem, extra=self.log_fields())
            return False
        return True

    def scope(self, project: Project, action: ProjectAction, only: str | None = None) -> Scope:
        """The caller's scope under the current contract of the held project. `only`: their selection as JSON. Raises
        as `require` and `bind_scope`."""
        user = None if self.identity.anonymous else self.identity.user
        return bind_scope(project.contract, self.require(action).role, user, only)

    def checker(self, action: ProjectAction) -> CheckAccess:
        """For work that may wait so long that the caller loses access meanwhile."""
        return partial(self.require, action)

    def hold(self, action: ProjectAction) -> AbstractAsyncContextManager[Project]:
        """Check an action, and open the project for it. Raises as `require` and `Catalog.hold`."""
        return self._open() if self.require(action).role.is_built_in else self._open_and_check(action)

    @asynccontextmanager
    async def _open_and_check(self, action: ProjectAction) -> AsyncIterator[Project]:
        """Opening a project can upgrade its contract, and so change the rules of a role."""
        async with self._open() as project:
            self.require(action)
            yield project

    def _open(self) -> AbstractAsyncContextManager[Project]:
        if self._kept_open is not None and self._kept_open.ended is None:
            return nullcontext(self._kept_open)
        catalog = self.services.catalog
        return catalog.hold(self.id, catalog.quotas.open_quota(self.record.workspace, self.is_guest))

    @cached_property
    def is_guest(self) -> bool:
        """Whether the caller comes through a link or `public`. Guests get only a part of what the workspace may use."""
        return not self.is_listed

    @cached_property
    def share(self) -> FairShare:
        return FairShare(self.services.catalog, self.record.workspace, self.id, self.is_guest)

    @property
    def memory(self) -> ByteBudget:
        """The budget for the caller's requests and responses."""
        return self.share.memory

    def connection(self) -> AbstractContextManager[None]:
        """Count a socket or an event stream towards the quota of the workspace. Raises OverQuota."""
        return self.services.catalog.quotas.connection(self.record.workspace, self.is_guest)

    async def keep_open(self, action: ProjectAction, stack: AsyncExitStack) -> Project:
        """Like `hold`, but for all actions of a connection. The connection closes `stack` when it ends, and puts
        nothing else on it. A project that has stopped is opened again."""
        if self._kept_open is None or self._kept_open.ended is not None:
            await stack.aclose()
            self._kept_open = await stack.enter_async_context(self.hold(action))
        return self._kept_open

    async def wait_for_version(self, version: int) -> None:
        """Wait until this node has a version that the caller has seen. Raises Unavailable."""
        async with self._open() as project:
            await wait_for_version(project, version)

    async def mutate(self, mutation: Mutation) -> Outcome:
        """Commit a mutation, or record why it is rejected. Raises NotProcessed."""
        mutation = authorize_mutation(mutation, self.require(ProjectAction.MUTATE).role, self.record.workspace)
        counter = self.services.metrics.mutations
        try:
            async with self._open() as project:
                outcome = await project.mutate(mutation)
        except ShareliteError as problem:
            counter.labels(problem.code).inc()
            raise
        result = outcome.rejection.code if outcome.rejection else outcome.kind
        counter.labels(result).inc()
        name = f"{mutation.id[0]}/{mutation.id[1]}" if mutation.id else secrets.token_hex(4)
        logger.info("mutation %s", result, extra=self.log_fields(mutation=name, version=outcome.version))
        return outcome

    async def import_csv(self, content: bytes, options: CsvOptions) -> CsvImported:
        self.require(ProjectAction.WRITE)
        identity = self.identity
        check = self.checker(ProjectAction.WRITE)
        return await self.services.imports.import_csv(self.id, content, options, identity.user, identity.name, check)

    async def search(self, query: SearchQuery) -> Hits:
        async with self.hold(ProjectAction.QUERY) as project:
            hits = await find(project, query)
        self.require(ProjectAction.QUERY)  # it may have waited for its index
        return hits

    async def contract(self, version: int | None) -> tuple[Contract, list[ContractChange]]:
        """The whole contract of a version (None: the current one), and the changes that led to it."""
        async with self.hold(ProjectAction.LIST_TABLES) as project:
            contract = await project.history.contract(version)
            changes = await project.history.contract_changes()
            self.require(ProjectAction.LIST_TABLES)  # the new contract may hide something from the caller's role
        return contract, [change for change in changes if version is None or change.version <= version]

    async def tables(self, version: int | None) -> tuple[Contract, dict[str, int]]:
        """The contract of a version, and the largest key until now of each table with `autoincrement`."""
        async with self.hold(ProjectAction.LIST_TABLES) as project:
            contract = await project.history.contract(version)
            self.require(ProjectAction.LIST_TABLES)  # this node may have caught up with new rules
            counts = any(table.autoincrement for table in contract.tables.values())
            return contract, await project.read(autoincrement_numbers) if counts else {}

    async def status(self) -> ProjectStatus:
        """Version, size and last commit. Raises any error if the files are unreadable.

        Not checked again: it completes the answer to an action, which may have ended the caller's access.
        """
        catalog = self.services.catalog
        summary = await catalog.summary(self.id)
        newest = None if self.record.contract is None else catalog.contracts.get(self.record.contract).hash
        return ProjectStatus(summary, newest is not None and summary.contract not in (None, newest))

    @property
    def grant(self) -> Grant | None:
        """For `record`. None if the caller's own change has ended their access."""
        state = (self.services.catalog.rows.generation, self.identity, self.record)
        if self._granted is None or self._granted[0] != state or self.identity.link is not None:  # links expire
            self._granted = (state, self.services.authorizer.grant(self.identity, self.record))
        return self._granted[1]

    @property
    def is_listed(self) -> bool:
        """Whether the caller finds the project in lists and by name, and sees its users. `public` and links give access
        to its content only."""
        grant = self.grant
        return grant is not None and grant.source in ("token", "member")

    @property
    def sees_everything(self) -> bool:
        """Whether the caller may know the project's size and metadata, which can reveal what a role hides."""
        return not self._has_contract_role or self.can(ProjectAction.QUERY)

    @property
    def is_member(self) -> bool:
        """Whether the caller has a role that is stored on the project, even if their token grants more."""
        return self.identity.is_signed_in and self._member(self.identity.user) is not None

    @property
    def creator_name(self) -> str | None:
        """The display name of the user who created the project, as long as they are a member."""
        member = self._member(self.record.by)
        return None if member is None else member.name

    def _member(self, user: str) -> MemberRecord | None:
        return self.services.catalog.grants.member(self.id, member_id(user))

    async def update(self, **changed: Any) -> None:
        """See `Catalog.update`. A name also needs the right to create projects in the workspace; otherwise an invited
        owner could take a name that the workspace is about to open."""
        catalog = self.services.catalog
        async with catalog.workspaces.lock(self.record.workspace):
            self.require(ProjectAction.UPDATE)
            if changed.get("name") not in (None, self.record.name):
                require_in(self.identity, self.record.workspace, WorkspaceAction.CREATE)
            if isinstance(changed.get("public"), str):
                await self.check_grantable(GrantedRole(changed["public"]))
            catalog.quotas.count_change(self.record.workspace, len(changed.get("meta", "")))
            self.record = await catalog.update(self.id, self.identity.user, **changed)
        logger.info("project updated", extra=self.log_fields())

    async def check_grantable(self, role: GrantedRole) -> None:
        """Check a role that an owner is about to grant. Raises BadRequest if it cannot work in this project."""
        if not role.is_built_in:
            async with self.hold(ProjectAction.SHARE) as project:
                check_granted_role(project.contract, role)

    async def delete(self) -> None:
        self.require(ProjectAction.DELETE)
        await self.services.catalog.delete(self.id, self.identity.user)
        logger.info("project deleted", extra=self.log_fields())

    def log_fields(self, **more: object) -> dict[str, object]:
        return {"project": self.id, "user": self.identity.user, **more}
