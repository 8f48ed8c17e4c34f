"""Finds projects in the catalog. Every query uses an index, so its cost does not depend on other workspaces."""

from __future__ import annotations

import base64
from collections.abc import Iterator, Sequence
from typing import Any, Literal, NamedTuple

import apsw
import msgspec
from msgspec import Struct
from msgspec.structs import replace

from ..common.errors import BadRequest, NotFound
from ..common.model import Operation
from ..common.names import folded, is_project_id, split_project_name
from ..common.slots import SLOTS, slot_of_id
from .catalog_records import ProjectRecord
from .catalog_rows import CachedTable, CatalogRows, select, to_record
from .slot_registry import SlotRegistry

#: A leading minus reverses the order.
ProjectOrder = Literal["created", "-created", "title", "-title"]
#: What a project is sorted by, and its id.
PageKey = tuple[int | str, str]
#: Records that `scan` reads at once.
SCAN_ROWS = 200
#: The unary plus keeps SQLite from using the index of the state, which nearly all projects share.
IS_READY = "+state='ready'"
#: A deleted project returns if another shard is restored to an earlier time, and then moves it here.
WAS_DELETED = "SELECT 1 FROM tombstone WHERE id=?1 AND NOT EXISTS (SELECT 1 FROM project WHERE id=?1)"


class ProjectSelection(Struct, frozen=True):
    """The projects that a list includes: all, or those of some workspaces, with some ids, and of which a user is a
    member. `within` restricts all of these to one workspace, and `slots` to some slots."""

    everything: bool = False
    workspaces: Sequence[str] = ()
    ids: Sequence[str] = ()
    member: str | None = None
    within: str | None = None
    slots: Sequence[str] | None = None


class PageRequest(Struct, frozen=True):
    """`after`: the `next` of the previous page. `text`: a part of the title, in any case."""

    limit: int = 100
    after: str | None = None
    text: str = ""
    order: ProjectOrder = "created"

    @property
    def is_descending(self) -> bool:
        return self.order.startswith("-")


class ProjectPage(NamedTuple):
    """`next` is None on the last page."""

    records: list[ProjectRecord]
    next: str | None


class ProjectIndex:
    """The records of all projects. Methods raise Unavailable if the catalog cannot be read. On a shard, those that get
    a project or a workspace of another shard raise WrongShard, and lists leave them out."""

    def __init__(self, rows: CatalogRows, slots: SlotRegistry) -> None:
        self._rows = rows
        self._slots = slots
        self._table = CachedTable(rows, "project", ("id",), ProjectRecord)

    def get_any(self, project: str) -> ProjectRecord | None:
        """Find a project, including those that are being created or deleted."""
        record = self.get_row(project)
        self._slots.require_project(project)  # afterwards, because the rows of a slot are removed after it is given up
        return record

    def get_stored(self, project: str) -> ProjectRecord | None:
        """For replication: like `get_any`, for the projects whose files belong on this node. That includes those that
        another shard is still fetching."""
        return self.get_row(project) if self._slots.stores(slot_of_id(project)) else None

    def get_row(self, project: str) -> ProjectRecord | None:
        """The row of a project, whichever shard owns it."""
        return self._table.get(project) if project.isascii() and len(project) <= 32 else None

    def get(self, project: str) -> ProjectRecord:
        """Raises NotFound, also for projects that are being created or deleted."""
        record = self.get_any(project)
        if record is None or record.state != "ready":
            raise NotFound("project", project)
        return record

    def resolve(self, project: str) -> ProjectRecord:
        """Find a project by its id, by `workspace/name`, or by its name in the default workspace. Raises NotFound."""
        record = None if is_project_id(project) else self.by_name(*split_project_name(project))
        return record or self.get(project)

    def by_name(self, workspace: str, name: str) -> ProjectRecord | None:
        record = self.with_name(workspace, name)
        return record if record is not None and record.state == "ready" else None

    def with_name(self, workspace: str, name: str) -> ProjectRecord | None:
        """The project that occupies a name, even while it is being created or deleted."""
        self._slots.require_workspace(workspace)
        fold = folded(name)
        found = self._candidates("workspace=? AND fold=?", workspace, fold)
        return next(
            (each for each in found if each.workspace == workspace and each.name and folded(each.name) == fold), None
        )

    def by_request(self, workspace: str, by: str, request: str) -> ProjectRecord | None:
        """Find the project that a request created, or is creating."""
        self._slots.require_workspace(workspace)
        found = self._candidates("workspace=? AND by=? AND request=?", workspace, by, request)
        return next(
            (each for each in found if (each.workspace, each.by, each.request) == (workspace, by, request)), None
        )

    def was_deleted(self, project: str) -> bool:
        """Whether this catalog has deleted a project, as opposed to not knowing it yet. Ids are never reused."""
        return bool(self._rows.select(WAS_DELETED, project))

    def unfinished(self) -> list[ProjectRecord]:
        """Projects that are being created or deleted."""
        return [
            each for each in self._candidates("state IN ('creating', 'restoring', 'deleting')") if each.state != "ready"
        ]

    def scan(
        self, *, workspace: str | None = None, contract: str | None = None, slot: str | None = None
    ) -> Iterator[ProjectRecord]:
        """All projects in any state, or those of a workspace, a contract or a slot. They are read in pages, so you can
        await between them. This is for background work and operators, never for a tenant's request."""
        return (each for each in self._scan(workspace, contract, slot) if self._slots.owns(slot_of_id(each.id)))

    def scan_stored(self, slot: str | None = None) -> Iterator[ProjectRecord]:
        """Like `scan`, for the projects that `get_stored` finds."""
        return (each for each in self._scan(None, None, slot) if self._slots.stores(slot_of_id(each.id)))

    def _scan(self, workspace: str | None, contract: str | None, slot: str | None) -> Iterator[ProjectRecord]:
        conditions = {"workspace=?": workspace, "contract=?": contract, "id<?": slot and slot + "g"}
        where = "".join(f"{condition} AND " for condition, value in conditions.items() if value is not None)
        values = [value for value in conditions.values() if value is not None]
        order = "created, id" if workspace is not None else "id"
        after: tuple[Any, ...] = (0, "") if workspace is not None else (slot or "",)
        sql = f"SELECT * FROM project WHERE {where}({order}) > ({', '.join('?' * len(after))}) ORDER BY {order} LIMIT ?"
        while rows := self._rows.select(sql, *values, *after, SCAN_ROWS):
            for row in rows:
                record = self.get_row(row["id"]) if self._rows.unapplied else to_record(row, ProjectRecord)
                if record is not None:
                    yield record
            after = tuple([rows[-1][column] for column in order.split(", ")])

    async def count(self, workspace: str) -> int:
        """The number of projects in a workspace, in any state."""
        self._slots.require_workspace(workspace)
        sql = "SELECT count(*) FROM project WHERE workspace=?"
        return int(await self._rows.read(lambda connection: connection.execute(sql, (workspace,)).get))

    async def page(self, selection: ProjectSelection, request: PageRequest) -> ProjectPage:
        """One page of the projects that are ready. Raises BadRequest for an invalid `after`."""
        after = None if request.after is None else _decode_cursor(request.after, request.order)
        if self._slots.is_shard:
            wanted = SLOTS if selection.slots is None else selection.slots
            selection = replace(selection, slots=list(filter(self._slots.owns, wanted)))
            if selection.within is not None:
                self._slots.require_workspace(selection.within)
        page = await self._rows.read(lambda connection: _read_page(connection, selection, request, after))
        if selection.within is not None:
            self._slots.require_workspace(selection.within)
        return page

    def _candidates(self, condition: str, *parameters: str) -> list[ProjectRecord]:
        """The projects that meet a condition in data.db, and those whose changes a full disk has kept out of it."""
        ids = [row["id"] for row in self._rows.select(f"SELECT id FROM project WHERE {condition}", *parameters)]
        ids += [change.key[0] for change in self._rows.unapplied if change.table == "project"]
        owned = [id for id in dict.fromkeys(ids) if self._slots.owns(slot_of_id(id))]
        return [record for id in owned if (record := self.get_row(id)) is not None]


def _read_page(
    connection: apsw.Connection, selection: ProjectSelection, request: PageRequest, after: tuple[Any, str] | None
) -> ProjectPage:
    """Read the first keys of each source, and merge them."""
    column = "sort_title" if request.order.endswith("title") else "created"
    is_descending = request.is_descending
    direction = " DESC" if is_descending else ""
    conditions = [IS_READY]
    values: list[Any] = []
    if selection.slots is not None:
        conditions.append("instr(?, substr(project.id, 1, 2))")
        values.append(" ".join(selection.slots))
    if request.text:
        conditions.append("instr(sort_title, ?)")
        values.append(folded(request.text))
    if after is not None:
        conditions.append(f"(project.{column}, project.id) {'<' if is_descending else '>'} (?, ?)")
        values += after
    rest = f"{' AND '.join(conditions)} ORDER BY 1{direction}, 2{direction} LIMIT ?"
    keys: set[Any] = set()
    with connection:
        for source, parameters in _sources(selection):
            sql = f"SELECT project.{column}, project.id FROM {source} AND {rest}"
            keys.update(connection.execute(sql, (*parameters, *values, request.limit + 1)))
        page = sorted(keys, reverse=is_descending)[: request.limit]
        rows = [row for _, id in page for row in select(connection, "SELECT * FROM project WHERE id=?", (id,))]
    cursor = encode_cursor(page[-1]) if len(keys) > len(page) else None
    return ProjectPage([to_record(row, ProjectRecord) for row in rows], cursor)


def _sources(selection: ProjectSelection) -> Iterator[tuple[str, Sequence[str]]]:
    """Tables and conditions, with their parameters. CROSS JOIN fixes the order of the tables."""
    within = () if selection.within is None else (selection.within,)
    if selection.everything and not within:
        yield "project WHERE true", ()
        return
    workspaces = [each for each in selection.workspaces if selection.within in (None, each)]
    for workspace in within if selection.everything else workspaces:
        yield "project WHERE workspace=?", (workspace,)
    if selection.ids:
        source = "json_each(?) AS ids CROSS JOIN project WHERE project.id=ids.value"
        yield source + " AND workspace=?" * len(within), (msgspec.json.encode(selection.ids).decode(), *within)
    if selection.member is not None:
        source = "member CROSS JOIN project WHERE project.id=member.project AND user=?"
        yield source + " AND member.workspace=?" * len(within), (selection.member, *within)


def page_key(record: ProjectRecord, order: ProjectOrder) -> PageKey:
    return folded(record.shown_title) if order.endswith("title") else record.created, record.id


def encode_cursor(last: PageKey) -> str:
    return base64.urlsafe_b64encode(msgspec.json.encode(last)).decode()


def _decode_cursor(cursor: str, order: ProjectOrder) -> tuple[Any, str]:
    try:
        text = base64.urlsafe_b64decode(cursor)
        if order.endswith("title"):
            return msgspec.json.decode(text, type=tuple[str, str])
        created, id = msgspec.json.decode(text, type=tuple[float, str])
    except (ValueError, msgspec.DecodeError):
        raise BadRequest("after: use `next` of the previous page, with the same sort order") from None
    return created, id


def project_operation(op: Literal["i", "u"], record: ProjectRecord, fields: Sequence[str]) -> Operation:
    """The operation that inserts (`i`) or updates (`u`) these fields of a record, and the columns derived from them."""
    values = {field: getattr(record, field) for field in fields if field != "id"}
    if "name" in values:
        values["fold"] = None if record.name is None else folded(record.name)
    if "name" in values or "title" in values:
        values["sort_title"] = folded(record.shown_title)
    return Operation(op, "project", (record.id,), values)
