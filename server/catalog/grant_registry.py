"""The members and links of projects."""

from __future__ import annotations

import hashlib

from msgspec.structs import replace

from ..common.model import Operation
from .catalog_records import LinkRecord, MemberRecord, ProjectRecord, now
from .catalog_rows import CachedTable, CatalogRows, WriteCatalog, row_operation, select, to_record

KEY = ("project", "id")
#: Rows that one mutation deletes.
REMOVALS = 1000
GRANTS_IN_WORKSPACE = """
SELECT 'member' AS kind, project, id FROM member WHERE user=?1 AND workspace=?2
UNION ALL SELECT 'link', project, id FROM link WHERE by=?1 AND workspace=?2 LIMIT ?3
"""


class GrantRegistry:
    """Hold the lock of the workspace around changes. Event loop's thread."""

    def __init__(self, rows: CatalogRows, write: WriteCatalog) -> None:
        self._rows = rows
        self._write = write
        self._members = CachedTable(rows, "member", KEY, MemberRecord)
        self._links = CachedTable(rows, "link", KEY, LinkRecord)

    def member(self, project: str, id: str) -> MemberRecord | None:
        """`id`: see `member_id`."""
        return self._members.get(project, id)

    def link(self, project: str, id: str) -> LinkRecord | None:
        """Finds expired links too."""
        return self._links.get(project, id)

    async def members(self, project: str) -> list[MemberRecord]:
        sql = "SELECT * FROM member WHERE project=? ORDER BY user"
        return await self._rows.read(lambda db: [to_record(row, MemberRecord) for row in select(db, sql, (project,))])

    async def links(self, project: str) -> list[LinkRecord]:
        """The links of a project, oldest first, including expired ones."""
        sql = "SELECT * FROM link WHERE project=? ORDER BY created, id"
        return await self._rows.read(lambda db: [to_record(row, LinkRecord) for row in select(db, sql, (project,))])

    async def put_member(self, project: ProjectRecord, user: str, role: str, name: str | None, by: str) -> MemberRecord:
        """Add a member, or change their role. Without a `name`, the former one stays. A member who gets another
        role loses the links that they created, unless they can still edit everything or have the role of the link.
        `role`: see `role_text`."""
        member = new_member(project, user, role, name, by)
        removals: list[Operation] = []
        if (former := self.member(project.id, member.id)) is not None:
            created = former.created if former.role == role else max(member.created, former.created + 1)
            member = replace(member, created=created, name=name or former.name)
            if role not in ("editor", "owner", former.role):
                removals = [_link_removal(link) for link in await self._links_of(former, by) if link.role != role]
        await self._write(by, member_operation(member), *removals)
        return member

    async def remove_member(self, member: MemberRecord, by: str) -> None:
        """Remove a member, and revoke the links that they created, whose secrets they may still know."""
        removals = map(_link_removal, await self._links_of(member, by))
        await self._write(by, Operation("d", "member", (member.project, member.id), {}), *removals)

    async def remove_from_workspace(self, workspace: str, user: str, by: str) -> None:
        """Like `remove_member`, for all projects of a workspace. If this is interrupted, call it again."""
        await self._catch_up(by)
        while found := await self._rows.read(lambda db: select(db, GRANTS_IN_WORKSPACE, (user, workspace, REMOVALS))):
            await self._write(by, *[Operation("d", row["kind"], (row["project"], row["id"]), {}) for row in found])
            await self._catch_up(by)

    async def _links_of(self, member: MemberRecord, by: str) -> list[LinkRecord]:
        await self._catch_up(by)
        return [link for link in await self.links(member.project) if link.by == member.user]

    async def _catch_up(self, by: str) -> None:
        """Make queries see the grants that a full disk has kept out of data.db. Raises DiskFull."""
        if self._rows.unapplied:
            await self._write(by)  # its dry run needs the current rows

    async def add_link(self, link: LinkRecord) -> None:
        await self._write(link.by, row_operation("link", KEY, link))

    async def remove_link(self, link: LinkRecord, by: str) -> None:
        await self._write(by, _link_removal(link))


def _link_removal(link: LinkRecord) -> Operation:
    return Operation("d", "link", (link.project, link.id), {})


def member_id(user: str) -> str:
    """Names a member in signed URLs, where the user would reach the logs of a CDN."""
    return hashlib.sha256(user.encode()).hexdigest()[:32]


def new_member(project: ProjectRecord, user: str, role: str, name: str | None, by: str) -> MemberRecord:
    return MemberRecord(project.id, member_id(user), project.workspace, user, role, now(), by, name)


def member_operation(member: MemberRecord) -> Operation:
    return row_operation("member", KEY, member)
