"""An in-memory index of a node's projects, by id and by name."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Literal

import apsw

from ..common.errors import NotFound
from ..common.model import Operation
from ..common.names import folded
from .catalog_records import ProjectRecord, record_fields

PROJECTS = "SELECT * FROM project ORDER BY created, id"


def read_projects(catalog: apsw.Connection) -> list[ProjectRecord]:
    """Read all projects from the catalog's database. Columns are matched by name."""
    found = []
    cursor = catalog.execute(PROJECTS)
    for row in cursor:
        names = [name for name, _ in cursor.get_description()]
        found.append(ProjectRecord(**record_fields(dict(zip(names, row, strict=True)))))
    return found


class ProjectIndex:
    """The records of all projects. `on_change` gets the id of each record that is added, changed or removed."""

    def __init__(self, on_change: Callable[[str], None]) -> None:
        self._on_change = on_change
        self._records: dict[str, ProjectRecord] = {}
        self._names: dict[str, str] = {}

    def load(self, records: Iterable[ProjectRecord]) -> None:
        """Replace all records."""
        former = self._records
        self._records = {record.id: record for record in records}
        self._names = {folded(record.name): record.id for record in self._records.values()}
        for project in former.keys() | self._records.keys():
            if former.get(project) != self._records.get(project):
                self._on_change(project)

    def put(self, record: ProjectRecord) -> None:
        """Add or update a record."""
        self._drop_name(record.id)
        self._records[record.id] = record
        self._names[folded(record.name)] = record.id
        self._on_change(record.id)

    def drop(self, project: str) -> None:
        self._drop_name(project)
        self._records.pop(project, None)
        self._on_change(project)

    def ready(self) -> Sequence[ProjectRecord]:
        return [record for record in self._records.values() if record.state == "ready"]

    def unfinished(self) -> Sequence[ProjectRecord]:
        """Projects that are being created or deleted."""
        return [record for record in self._records.values() if record.state != "ready"]

    def all(self) -> Sequence[ProjectRecord]:
        """All projects, including those that are being created or deleted."""
        return list(self._records.values())

    def get_any(self, project: str) -> ProjectRecord | None:
        """Find a project, including those that are being created or deleted."""
        return self._records.get(project)

    def get(self, project: str) -> ProjectRecord:
        """Raises NotFound, also for projects that are being created or deleted."""
        record = self._records.get(project)
        if record is None or record.state != "ready":
            raise NotFound("project", project)
        return record

    def by_name(self, name: str) -> ProjectRecord | None:
        record = self._records.get(self._names.get(folded(name), ""))
        return record if record is not None and record.state == "ready" else None

    def by_request(self, by: str, request: str) -> ProjectRecord | None:
        """Find the project that a request created, or is creating."""
        return next((record for record in self._records.values() if (record.request, record.by) == (request, by)), None)

    def _drop_name(self, project: str) -> None:
        record = self._records.get(project)
        if record is not None and self._names.get(folded(record.name)) == project:
            del self._names[folded(record.name)]


def project_operation(op: Literal["i", "u"], project: str, fields: Mapping[str, Any]) -> Operation:
    """The operation that inserts (`i`) or updates (`u`) a catalog row, from fields of its ProjectRecord."""
    values = {name: value for name, value in fields.items() if name != "id"}
    if "name" in values:
        values["fold"] = folded(values["name"])
    return Operation(op, "project", (project,), values)
