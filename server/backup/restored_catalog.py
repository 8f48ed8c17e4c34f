"""Keeps revoked access from returning with a restore, before any server can use it (SPEC A12). Blocking."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterable, Iterator
from contextlib import closing
from itertools import islice
from pathlib import Path
from typing import Any

import apsw

from ..catalog.catalog_rows import select
from ..cluster.single_node import SingleNode
from ..common.errors import NotProcessed
from ..common.model import Edit, Mutation, Operation
from ..common.names import CATALOG_ID
from ..project.open_pipeline import open_pipeline
from ..schema.contract import Contract
from ..schema.roles.looser_roles import looser_roles
from ..storage.files import Files
from ..storage.project_databases import ProjectDatabases
from .project_restorer import Unrestorable

#: The tables that give access to a project.
GRANT_TABLES = ("member", "link")
#: Operations in one mutation.
BATCH = 500
NEWEST_CONTRACT = (
    "SELECT document FROM contract WHERE name=(SELECT contract FROM project WHERE id=?) ORDER BY version DESC LIMIT 1"
)


def newest_access(restored: apsw.Connection, newest: apsw.Connection, project: str) -> Iterator[Operation]:
    """The operations that give a restored project the members, links and `public` that it has in the newest catalog. A
    project that was deleted since has none."""
    is_public = "SELECT coalesce(public, 0) FROM project WHERE id=? AND state='ready'"
    public = newest.execute(is_public, (project,)).get
    if (public or 0) != (restored.execute(is_public, (project,)).get or 0):
        yield Operation("u", "project", (project,), {"public": public if isinstance(public, str) else bool(public)})
    for table in GRANT_TABLES:
        sql = f"SELECT * FROM {table} WHERE project=?"
        former = {row["id"]: row for row in select(restored, sql, (project,))}
        current = {} if public is None else {row["id"]: row for row in select(newest, sql, (project,))}
        for id in former.keys() - current.keys():
            yield Operation("d", table, (project, id), {})
        for id, row in current.items():
            if row != former.get(id):
                values = {name: value for name, value in row.items() if name not in ("project", "id")}
                yield Operation("s", table, (project, id), values)


def looser_restored_roles(files: Files, folder: Path, newest: dict[str, Any]) -> tuple[str, ...]:
    """The roles that may allow more in the restored project in `folder` than in the newest contract."""
    restored = ProjectDatabases(files, folder, folder.name).contract()
    if restored == newest or "x-access" not in restored:
        return ()
    return tuple(looser_roles(Contract.parse(restored), Contract.parse(newest)))


def newest_contract(newest: apsw.Connection, project: str) -> dict[str, Any] | None:
    """None unless the project is in the newest catalog and has a named contract."""
    document = newest.execute(NEWEST_CONTRACT, (project,)).get
    return None if document is None else dict(json.loads(document))


def has_webhook(catalog: apsw.Connection, webhook: str) -> bool:
    return bool(select(catalog, "SELECT id FROM webhook WHERE id=?", (webhook,)))


def change_catalog(files: Files, folder: Path, operations: Iterable[Operation]) -> None:
    """Commit operations to the catalog in a folder. Raises Unrestorable, NotProcessed."""
    databases = ProjectDatabases(files, folder, CATALOG_ID)
    remaining = iter(operations)
    with closing(open_pipeline(databases, SingleNode(), {}, "")) as pipeline:
        pipeline.set_contract(Contract.parse(databases.contract()))
        while batch := tuple(islice(remaining, BATCH)):
            (answer,) = asyncio.run(pipeline.run([Mutation("restore", Edit(batch))], _call)).answers
            if isinstance(answer, NotProcessed):
                raise answer
            if answer.rejection is not None:
                raise Unrestorable(f"the restored catalog cannot be updated: {answer.rejection.message}")


async def _call(function: Any, /, *args: object) -> Any:
    """This thread is the pipeline's worker."""
    return function(*args)
